/**
 * Promises that only a Byzantine producer remembers [S13]. Four BFT producers: one has lost its record after it asked
 * for another view or voted, which only the Byzantine producer has heard. The operator has confirmed the loss, and the
 * Byzantine producer answers with a low view.
 */
import { expect, it } from "vitest";
import { encodeHandoffJustification } from "../../../../consensus/bft/certificates.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { type Cluster, createByzantineToolkit, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** The Byzantine producer shows its blocks long after it has made them, so these chains tolerate any time. */
function open(): Cluster {
  const cluster = openBftCluster(4);
  Object.assign(cluster.simulation.genesis.limits, { clockToleranceMs: 3_600_000 });
  return cluster;
}

const [LOSER, FIRST, BYZANTINE, THIRD] = [0, 1, 2, 3] as const;

function recordOf(cluster: Cluster, index: number) {
  const record = bftRecordMessage.decode(cluster.node(index).disk.record as Uint8Array);
  if (!record.ok) throw new Error(record.error.detail);
  return record.value;
}

it.each([
  ["is not contradicted by a commit", true],
  ["does not lead to two chains (the oracles for promises and views are off)", false],
])("A view change that only a Byzantine producer remembers %s", (_, watches) => {
  const cluster = open();
  if (!watches) {
    const { bftPromises, views } = cluster.simulation.oracles;
    Object.assign(bftPromises, { onSend: () => {}, onRecordDurable: () => {}, onRecordWriteRequested: () => {} });
    Object.assign(views, {
      onBlockSeen: (_node: number, block: Parameters<typeof views.addUncheckedBlock>[0]) =>
        views.addUncheckedBlock(block),
    });
  }
  const { chainId } = cluster.simulation.genesis;
  expect(cluster.leader).toBe(FIRST);
  cluster.commit(FIRST, 3);
  cluster.awaitConvergence();
  const byzantine = cluster.replaceWithScriptedPeer(BYZANTINE);
  const toolkit = createByzantineToolkit(cluster, BYZANTINE);
  for (const to of [LOSER, FIRST, THIRD]) byzantine.connect(to);

  // The first leader closes its view. The Byzantine producer leads the next one.
  cluster.node(FIRST).step({ kind: "handOver" });
  const closed = () =>
    [LOSER, FIRST, THIRD].every(
      (i) => cluster.head(i).block.header.closing && cluster.height(i) === cluster.head(i).height,
    );
  cluster.runUntil("the view is closed", closed, 5_000);
  const closing = cluster.head(LOSER);
  const certificate = recordOf(cluster, FIRST).highQcBytes;
  expect(recordOf(cluster, FIRST).highQc.id).toBe(closing.id);

  // The Byzantine producer opens its view for one producer only, and asks that producer for the view after it.
  cluster.part([LOSER], [FIRST, THIRD]);
  cluster.advance(10_000);
  const entry = encodeHandoffJustification(certificate);
  const view = closing.view + 1;
  const opening = toolkit.makeEmptyChild(closing, view, { time: closing.block.header.time + 1 }, { entry });
  byzantine.sendFrame(LOSER, "chain", encodeBlockFrame(opening));
  cluster.advance(100);
  const report = { view: closing.view, height: closing.height, id: closing.id };
  const ask = { kind: "viewChange", content: { view: view + 1, highQc: report } } as const;
  byzantine.sendSignedMessage(LOSER, ask, certificate);
  cluster.advance(200);
  const payloads = (from: number) =>
    byzantine.heard.flatMap(({ from: by, lane, frame }) => {
      const payload = by === from && lane === "urgent" ? decodeEnvelope(frame)?.payload : undefined;
      return payload === undefined ? [] : [payload];
    });
  const asked = payloads(LOSER).findLast((payload) => {
    const decoded = decodePayload(chainId, payload);
    if (decoded.ok !== true || decoded.value.kind !== "signed") return false;
    const { message } = decoded.value;
    return message.kind === "viewChange" && message.content.view === view + 1;
  }) as Uint8Array;
  expect(asked).toBeDefined();

  // The producer loses its disk. It fetches the chain again, and the operator confirms that its record is lost.
  byzantine.disconnect(LOSER);
  cluster.crash(LOSER);
  cluster.loseDisk(LOSER);
  cluster.heal();
  cluster.start(LOSER);
  cluster.runUntil("it has the chain again", () => cluster.height(LOSER) === closing.height, 20_000);
  cluster.crash(LOSER);
  cluster.damageDisk(LOSER, "confirmed");
  (byzantine.heard as unknown[]).length = 0;
  cluster.start(LOSER);
  byzantine.connect(LOSER);
  cluster.advance(500);
  byzantine.answerVoteRecoveryRequest(LOSER);
  cluster.advance(500);

  // The Byzantine producer opens its view for all, between two questions of the recovering producer.
  const questions = () =>
    payloads(LOSER).filter((payload) => {
      const decoded = decodePayload(chainId, payload);
      return decoded.ok && decoded.value.kind === "signed" && decoded.value.message.kind === "summary";
    }).length;
  const before = questions();
  cluster.runUntil("it asks again", () => questions() > before, 5_000);
  cluster.advance(20);
  const ref = { view, height: opening.header.height, id: opening.id };
  const votes = (to: number, of: typeof ref, commit = true) =>
    byzantine.unicast(
      to,
      "urgent",
      toolkit.encodeVotes([toolkit.signVote(false, of), ...(commit ? [toolkit.signVote(true, of)] : [])]),
    );
  for (const to of [FIRST, THIRD, LOSER]) byzantine.sendFrame(to, "chain", encodeBlockFrame(opening));
  for (const to of [FIRST, THIRD, LOSER]) votes(to, ref);
  cluster.runUntil("it is open", () => [LOSER, FIRST, THIRD].every((i) => cluster.height(i) === ref.height), 5_000);
  cluster.runUntil("it takes part", () => cluster.status(LOSER).engine.status !== "recovering", 5_000);

  // A vote of the producer that lost its record is missing here, and nothing can go wrong.
  cluster.isolate(THIRD);
  cluster.advance(5_000);
  const parent = cluster.head(LOSER);
  const committed = toolkit.makeEmptyChild(parent, view, { time: parent.block.header.time + 1 });
  const committedRef = { view, height: parent.height + 1, id: committed.id };
  for (const to of [FIRST, LOSER]) byzantine.sendFrame(to, "chain", encodeBlockFrame(committed));
  votes(LOSER, committedRef, false);
  votes(FIRST, committedRef);
  for (let ms = 0; ms < 500 && cluster.height(FIRST) < committedRef.height; ms += 10) cluster.advance(10);
  if (cluster.height(FIRST) < committedRef.height) return; // the one that lost its record gave no vote: nothing can go wrong
  cluster.isolate(FIRST);

  // The third producer hears the old view change, and opens the view after it.
  const openRef = recordOf(cluster, THIRD).highQc;
  byzantine.sendSignedMessage(
    THIRD,
    { kind: "viewChange", content: { view: view + 1, highQc: openRef } },
    recordOf(cluster, THIRD).highQcBytes,
  );
  // Evidence against the one that lost its disk is another consequence. The oracles go on without it.
  if (!watches) cluster.simulation.oracles.markFaulty(cluster.node(LOSER).key);
  byzantine.sendSpoofed(LOSER, THIRD, "urgent", asked);
  cluster.runUntil("the third one leads", () => cluster.head(THIRD).view === view + 1, 5_000);
  const second = cluster.head(THIRD);
  byzantine.sendFrame(LOSER, "chain", encodeBlockFrame(second.block));
  const secondRef = { view: second.view, height: second.height, id: second.id };
  for (const to of [THIRD, LOSER]) votes(to, secondRef);
  for (let i = 0; i < 50; i++) {
    cluster.advance(20);
    for (const [from, to] of [
      [LOSER, THIRD],
      [THIRD, LOSER],
    ] as const)
      for (const payload of payloads(from)) {
        const decoded = decodePayload(chainId, payload);
        if (decoded.ok && decoded.value.kind === "votes") byzantine.sendSpoofed(from, to, "urgent", payload);
      }
  }
  expect(cluster.height(THIRD)).toBeLessThan(committedRef.height);
});

/**
 * Here the producer that loses its disk had sent prepares, in a view that only the Byzantine producer has shown to it.
 */
it("A prepare that only a Byzantine producer remembers is not contradicted [B4]", () => {
  const cluster = open();
  cluster.commit(FIRST, 3);
  cluster.awaitConvergence();
  const byzantine = cluster.replaceWithScriptedPeer(BYZANTINE);
  const toolkit = createByzantineToolkit(cluster, BYZANTINE);
  for (const to of [LOSER, FIRST, THIRD]) byzantine.connect(to);
  cluster.node(FIRST).step({ kind: "handOver" });
  const closed = () =>
    [LOSER, FIRST, THIRD].every(
      (i) => cluster.head(i).block.header.closing && cluster.height(i) === cluster.head(i).height,
    );
  cluster.runUntil("the view is closed", closed, 5_000);
  const closing = cluster.head(LOSER);
  const certificate = recordOf(cluster, FIRST).highQcBytes;
  cluster.part([LOSER], [FIRST, THIRD]);
  cluster.advance(10_000);
  const view = closing.view + 1;
  const opening = toolkit.makeEmptyChild(closing, view, {}, { entry: encodeHandoffJustification(certificate) });
  byzantine.sendFrame(LOSER, "chain", encodeBlockFrame(opening));
  cluster.advance(100);
  const opener = cluster.head(LOSER);
  expect(opener.id).toBe(opening.id);
  const one = toolkit.makeEmptyChild(opener, view);
  const other = toolkit.makeEmptyChild(opener, view, { time: one.header.time + 1 });
  byzantine.sendFrame(LOSER, "chain", encodeBlockFrame(one));
  cluster.advance(100);
  expect(recordOf(cluster, LOSER).lastPrepared?.id).toBe(one.id);

  byzantine.disconnect(LOSER);
  cluster.crash(LOSER);
  cluster.loseDisk(LOSER);
  cluster.heal();
  cluster.start(LOSER);
  cluster.runUntil("it has the chain again", () => cluster.height(LOSER) === closing.height, 20_000);
  cluster.crash(LOSER);
  cluster.damageDisk(LOSER, "confirmed");
  (byzantine.heard as unknown[]).length = 0;
  cluster.start(LOSER);
  byzantine.connect(LOSER);
  cluster.advance(500);
  byzantine.answerVoteRecoveryRequest(LOSER);
  // Between two questions of the producer that recovers, the Byzantine producer opens its view for all.
  const asks = () => byzantine.heard.filter(({ from, lane }) => from === LOSER && lane === "urgent").length;
  const before = asks();
  cluster.runUntil("it asks again", () => asks() > before, 5_000);
  cluster.advance(20);
  const vote = (to: number, { id, header: { height } }: typeof opening) =>
    byzantine.unicast(
      to,
      "urgent",
      toolkit.encodeVotes([false, true].map((commit) => toolkit.signVote(commit, { view, height, id }))),
    );
  for (const to of [FIRST, THIRD, LOSER]) byzantine.sendFrame(to, "chain", encodeBlockFrame(opening));
  for (const to of [FIRST, THIRD, LOSER]) vote(to, opening);
  cluster.advance(2_000);
  for (const to of [FIRST, LOSER]) byzantine.sendFrame(to, "chain", encodeBlockFrame(other));
  for (const to of [FIRST, LOSER]) vote(to, other);
  cluster.advance(2_000);
  expect(recordOf(cluster, LOSER).lastPrepared?.id).not.toBe(other.id);
});
