/** Under BFT a producer opens a view once, even if it has lost the block that made it the leader [S7]. */
import { expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { openBftCluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";

/** A change of the producers has ended, and the first leader of the new order is about to open its view. */
function withNewLeader() {
  const latency = { ...NO_FAULTS.latency, lowMs: 20, highMs: 20, jitter: 0 };
  const faults = { ...NO_FAULTS, latency, disk: { typicalMs: 5, capMs: 10 } };
  const cluster = openBftCluster(4, { changes: "proposed", faults });
  cluster.awaitConvergence();
  const { leader, simulation } = cluster;
  const next = cluster.node((leader + 2) % 4);
  const from = cluster.node(leader).key;
  simulation.oracles.markFaulty(from);
  const relay = (source: number, payload: Uint8Array): void => {
    const envelope = { source: cluster.node(source).key, destinations: [next.key], ttl: 1, broadcast: false };
    next.step({ kind: "received", from, lane: "urgent", frame: concatBytes(...encodeEnvelope(envelope, payload)) });
  };
  const isViewChange = (parts: readonly Uint8Array[]): boolean => {
    const payload = decodeEnvelope(concatBytes(...parts))?.payload;
    const decoded = payload && decodePayload(simulation.genesis.chainId, payload);
    return decoded?.ok === true && decoded.value.kind === "signed" && decoded.value.message.kind === "viewChange";
  };

  // The last leader of the old order makes the first one of the new order ask for its own view.
  cluster.propose(leader, [1, 2, 3, 0]);
  cluster.runUntil("the change ends", () => cluster.head(leader).block.header.closing, 1_000);
  const closing = cluster.head(leader);
  const view = closing.view + 1;
  const { highQc, highQcBytes } = bftRecordMessage.decode(next.disk.record).value;
  relay(
    leader,
    createByzantineToolkit(cluster, leader).signMessage({ kind: "viewChange", content: { view, highQc } }, highQcBytes),
  );
  const hasOpened = (): boolean => cluster.head(next.index).view === view;
  return { cluster, next, closing, relay, isViewChange, hasOpened };
}

it("A leader of new producers that restarts without the end of the change does not open its view again", () => {
  const { cluster, next, closing, relay, isViewChange, hasOpened } = withNewLeader();
  cluster.interceptFrames(next.index, (lane, parts) => (lane === "chain" && hasOpened() ? [] : [parts]));
  cluster.runUntil("the view is opened", hasOpened, 1_000);

  let isWaiting = true;
  for (const index of cluster.listOtherNodes())
    cluster.interceptFrames(index, (lane, parts) =>
      isWaiting && lane === "urgent" && isViewChange(parts) ? [] : [parts],
    );
  cluster.crash(next.index);
  cluster.damageDisk(next.index, "block");
  cluster.start(next.index);
  cluster.runUntil("the lost block is back", () => cluster.head(next.index).id === closing.id, 1_000);
  for (const index of cluster.listOtherNodes(next.index)) {
    const toolkit = createByzantineToolkit(cluster, index);
    relay(index, toolkit.encodeVotes([toolkit.signVote(false, closing)]));
  }
  cluster.advance(400);
  expect(cluster.head(next.index).id).toBe(closing.id);
  isWaiting = false;
  cluster.commit(next.index);
});

it("A leader that restarts without the end of the change does not continue its view when the others return its first block", () => {
  const { cluster, next, hasOpened } = withNewLeader();
  cluster.runUntil("the view is opened", hasOpened, 1_000);
  const opener = cluster.head(next.index);
  // The leader hears no more votes, so nothing is irreversible on its disk.
  for (const index of cluster.listOtherNodes(next.index)) cluster.block(index, next.index);
  cluster.advance(200);
  let isLost = true;
  cluster.interceptFrames(next.index, (_, parts) => (isLost ? [] : [parts]));
  cluster.write(next.index, "lost");
  cluster.runUntil("a second block is made", () => cluster.head(next.index) !== opener, 1_000);
  cluster.crash(next.index);
  cluster.damageDisk(next.index, "block");
  isLost = false;
  cluster.heal();
  cluster.start(next.index);
  cluster.commit(next.index);
  expect(cluster.head(next.index).view).toBeGreaterThan(opener.view);
});
