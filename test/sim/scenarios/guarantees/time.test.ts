/** Under BFT a leader cannot date a block back. Deadlines of proposals, approvals and applications rest on that time. */
import { describe, expect, it } from "vitest";
import { toHex } from "../../../../base/bytes.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { computeApprovalDigest, encodeProducerChange } from "../../../../chain/producers/producerChange.ts";
import { BLOCK_TIME_SKEW_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { encodeSigned } from "../../../../consensus/messages/engineMessages.ts";
import { Attacker } from "../../../../tools/sim/attack/attacker.ts";
import { runAttackProgram } from "../../../../tools/sim/attack/interpreter.ts";
import { parseProgramText } from "../../../../tools/sim/attack/attackProgram.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

describe("time under BFT", () => {
  it.each([
    ["off", 0],
    ["on", 60_000],
  ])("A block that is dated 20 minutes back revives no expired proposal, with idle blocks %s", (_, idleBlockMs) => {
    const { cluster, byzantine, honest, timeMs, show } = withFaultyLeader({ settings: { idleBlockMs } });
    const { keys, genesis, oracles } = cluster.simulation;
    const [witness, , removed] = honest;
    const { block: parent, setsAfter } = cluster.head(witness);
    const { hash, producers } = setsAfter.current;
    const staying = producers.filter((key) => key !== cluster.node(removed).key);
    const proposal = {
      base: hash,
      changesBefore: 0,
      producers: staying.map((key) => ({ key, name: "", address: "" })),
      expiresAt: timeMs() + 60_000,
    };
    const digest = computeApprovalDigest(genesis.chainId, proposal);
    const approvals = producers.map((producer) => ({ producer, signature: keys.sign(producer, digest) }));
    cluster.advance(20 * 60_000);

    const payload = encodeProducerChange({ proposal, approvals });
    const expiresAt = parent.header.time + 1_000;
    const transaction = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt });
    oracles.transactions.onSubmit(toHex(computeTransactionId(transaction)));
    const block = cluster.blockMaker.makeBlock(parent, parent.header.view, byzantine, [transaction]);
    expect(block.nextConfiguration, "the block accepts the proposal").toBeDefined();
    show(block);
    cluster.advance(10_000);
    cluster.commit(witness);
    expect(oracles.finality.getBlockId(block.header.height)).not.toBe(block.id);
    expect(cluster.head(witness).setsAfter.hash).toBe(setsAfter.hash);
  });

  it("A leader that has made the voters' timeouts grow before its turn commits no older block for that", () => {
    const faults = { ...NO_FAULTS, latency: { ...NO_FAULTS.latency, lowMs: 15, highMs: 35 } };
    const cluster = openBftCluster(4, { faults });
    cluster.advance(10_000);
    const { leader, simulation } = cluster;
    const byzantine = (leader + 1) % 4;
    const ages: number[] = [];
    simulation.listeners.push({ onCommit: ({ header }) => ages.push(cluster.node(leader).timeMs - header.time) });
    const attacker = new Attacker(simulation, cluster.node(byzantine));
    runAttackProgram(
      attacker,
      parseProgramText("producer,holdAll:0,dated:-2420,wait:1300,vote:0,wait:10000").value.steps,
    );
    // Only the voters hear the request for the next view, so they wait in vain for the leader to close this one.
    const view = cluster.status(leader).engine.view + 1;
    const content = { view, irreversibleHeight: cluster.height(leader), question: 0 };
    attacker.sendPayload(
      attacker.toolkit.signMessage({ kind: "summary", content }),
      cluster.listOtherNodes(leader, byzantine),
    );
    cluster.advance(8_000);
    expect(ages).not.toEqual([]);
    expect(Math.max(...ages)).toBeLessThanOrEqual(BLOCK_TIME_SKEW_MAX_MS);
  });

  it("A replayed summary from a time when an honest clock was wrong does not move the common time", () => {
    const { cluster, honest, peer, timeMs } = withFaultyLeader();
    const [witness, , corrected] = honest;
    const { keys, genesis } = cluster.simulation;
    const wrong = timeMs() + 86_400_000;
    const summary = {
      kind: "summary",
      content: { view: 0, irreversibleHeight: 0, clock: { clock: wrong, time: wrong } },
    } as const;
    const { key } = cluster.node(corrected);
    peer.sendSpoofed(
      corrected,
      witness,
      "urgent",
      encodeSigned(genesis.chainId, key, summary, (digest) => keys.sign(key, digest)),
    );
    peer.sendSignedMessage(witness, summary);
    cluster.advance(10);
    expect(timeMs()).toBeLessThan(wrong - 3_600_000);
  });
});
