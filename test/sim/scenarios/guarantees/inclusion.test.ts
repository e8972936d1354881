/** Under BFT no leader keeps a valid transaction out of the chain, whether it is Byzantine or dead. */
import { describe, expect, it } from "vitest";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { type ParentBlock, forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { createByzantineToolkit, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const BEAT_MS = 500;

describe("inclusion under BFT", () => {
  it("A leader that commits empty blocks, each beside a closing block from the future, censors nobody", () => {
    const { cluster, honest, toolkit, timeMs, show, tell } = withFaultyLeader();
    const [member, witness] = honest;
    let top: ParentBlock = cluster.head(witness);
    const { view, height } = top.block.header;
    let coming: ParentBlock | undefined;
    const id = cluster.write(member, "censored");
    for (let waitedMs = 0; waitedMs < INCLUSION_MAX_MS; waitedMs += BEAT_MS) {
      if (coming !== undefined) {
        top = coming;
        show(top.block);
        const ref = { ...top.block.header, id: top.block.id };
        tell(toolkit.encodeVotes([toolkit.signVote(false, ref), toolkit.signVote(true, ref)]));
      }
      const time = Math.max(timeMs(), top.block.header.time + 1);
      coming = forgeBlock(toolkit, top, { time });
      // The closing block comes before its parent, so that it is the head as soon as the parent is there.
      show(forgeBlock(toolkit, coming, { time: time + 60_000, closing: true }).block);
      cluster.advance(BEAT_MS);
    }
    const first = cluster.simulation.oracles.listCommittedBlocks(height + 1).at(-1);
    expect(first?.header, "the Byzantine node's first empty block has committed").toMatchObject({
      view,
      producer: toolkit.key,
    });
    expect(cluster.findTransactionPosition(id)).toBeDefined();
    expect(cluster.node(witness).replica.ledger.irreversible.view).toBeGreaterThan(view);
  });

  it("A certificate that only the next leader is shown, after its view change, does not cost it its turn", () => {
    const { cluster, byzantine, peer, toolkit, timeMs } = withFaultyLeader();
    const [next, voter, absent] = [1, 2, 3].map((after) => (byzantine + after) % 4) as [number, number, number];
    const top = cluster.head(next);
    const { highQc, highQcBytes } = bftRecordMessage.decode(cluster.node(next).disk.record).value;
    peer.sendSignedMessage(absent, { kind: "viewChange", content: { view: top.view + 1, highQc } }, highQcBytes);
    let held: (() => void)[] | undefined = [];
    for (const index of [voter, absent])
      cluster.interceptFrames(index, (lane, parts, to) => {
        if (held === undefined || to !== next || lane !== "urgent") return [parts];
        held.push(() => cluster.node(index).sendFrame(to, lane, parts));
        return [];
      });
    const secret = forgeBlock(toolkit, top, { time: timeMs() });
    const { block } = secret;
    for (const to of [next, voter, absent]) peer.sendFrame(to, "chain", encodeBlockFrame(block));
    const ref = { ...block.header, id: block.id };
    const prepares = [byzantine, next, voter]
      .sort((a, b) => a - b)
      .map((signer) => ({ signer, signature: createByzantineToolkit(cluster, signer).signVote(false, ref).signature }));
    // An invalid block makes the next leader ask for its view.
    peer.sendFrame(next, "chain", encodeBlockFrame(forgeBlock(toolkit, secret, { stateHash: "f".repeat(64) }).block));
    cluster.advance(30);
    const certificate = encodeQuorumCertificate(false, block.headerBytes, prepares);
    peer.sendSignedMessage(next, { kind: "summary", content: { view: 0, irreversibleHeight: 0 } }, certificate);
    const late = held;
    held = undefined;
    for (const send of late) send();
    cluster.commit(next);
    const opener = cluster.simulation.oracles.listCommittedBlocks(ref.height + 1)[ref.height];
    expect(opener?.header).toMatchObject({ view: top.view + 1, parent: block.id });
    expect(cluster.head(next).view).toBe(top.view + 1);
  });

  it.each(["an open", "a private"])(
    "On %s chain, a transaction commits although its only way to the producers leads back through the follower that lost it",
    (kind) => {
      const [near, far] = [1, 2];
      const terms = kind === "a private" ? { private: true, changes: "proposed" } : {};
      const cluster = openBftCluster(1, { ...terms, followers: 2, wired: (a, b) => Math.abs(a - b) === 1 });
      cluster.simulation.admission?.setAdmission(0, [near, far], true);
      cluster.runUntil("the followers link", () => cluster.simulation.network.isLinked(near, far), 20_000);
      cluster.commit(far);
      cluster.block(near, 0);
      const id = cluster.write(near, "lost");
      cluster.runUntil("the far follower has it", () => cluster.status(far).mempool.count === 1, INCLUSION_MAX_MS);
      cluster.crash(near);
      cluster.advance(3_000);
      cluster.heal();
      cluster.start(near);
      expect(cluster.findTransactionPosition(id)).toBeUndefined();
      cluster.runUntil("the write commits", () => cluster.findTransactionPosition(id) !== undefined, INCLUSION_MAX_MS);
    },
  );

  it.each([
    [200, 1_000, 250_000],
    [1, 200_000, 1_100_000],
  ])(
    "A follower with %i waiting transactions of %i bytes sends less than %i bytes in a second without blocks",
    (count, bytes, most) => {
      const cluster = openBftCluster(4, { followers: 1, limits: HARD_LIMITS });
      const { workload } = cluster.simulation;
      const follower = cluster.node(4);
      cluster.commit(4);
      cluster.awaitConvergence();
      let sentBytes = 0;
      cluster.interceptFrames(4, (lane, parts) => {
        if (lane !== "bulk") return [parts];
        for (const { length } of parts) sentBytes += length;
        return [];
      });
      const waiting = Array.from({ length: count }, () => workload.makeSizedTransaction(follower, bytes));
      workload.submit(follower, waiting);
      cluster.advance(900);
      expect(sentBytes).toBeGreaterThan(100_000);
      expect(sentBytes).toBeLessThan(most);
    },
  );

  it.each(["follower", "producer"])("Reminders do not fill the slow links of a %s with many large writes", (kind) => {
    const latency = { lowMs: 5, highMs: 5, jitter: 0, tailChance: 0, tailMs: 0 };
    const faults = { ...NO_FAULTS, latency, bytesPerMs: 200, lanesShareLine: true };
    const cluster = openBftCluster(4, { followers: 1, limits: HARD_LIMITS, faults });
    const { workload } = cluster.simulation;
    cluster.advance(2_000);
    const viewChanges = countViewChanges(cluster);
    const asked = cluster.node(kind === "follower" ? 4 : (cluster.leader + 2) % 4);
    const count = 60;
    // The writes take 60 % of a link.
    for (let i = 0; i < count; i++) {
      workload.submit(asked, [workload.makeSizedTransaction(asked, 30_000)]);
      cluster.advance(250);
    }
    cluster.runUntil("all writes commit", () => workload.counts.irreversible === count, 1_500);
    expect(viewChanges()).toBe(0);
  });

  it.each([300_000, HARD_LIMITS.transactionBytes])(
    "A write of %i bytes commits after the leader of a quiet chain has died, and a small one after it",
    (largeBytes) => {
      const cluster = openBftCluster(4, { limits: HARD_LIMITS });
      const { workload } = cluster.simulation;
      const asked = cluster.node((cluster.leader + 2) % 4);
      const write = (bytes: number): void => {
        const [id] = workload.submit(asked, [workload.makeSizedTransaction(asked, bytes)]) as [string];
        cluster.runUntil(
          `a write of ${bytes} bytes commits`,
          () => cluster.findTransactionPosition(id) !== undefined,
          INCLUSION_MAX_MS,
        );
      };
      write(largeBytes);
      cluster.advance(1_000);
      cluster.crash(cluster.leader);
      write(largeBytes);
      write(10);
      cluster.awaitConvergence();
      expect(workload.counts).toMatchObject({ irreversible: 3, expired: 0, refused: 0 });
    },
  );
});
