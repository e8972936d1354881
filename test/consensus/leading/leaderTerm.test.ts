/** Conditions under which a leader steps down (docs/design/protocol.md, section 4). */
import { expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { isMember } from "../../../chain/producers/producerSets.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { CONSENSUS_DEFAULTS, LEADER_STALL_TIMEOUTS } from "../../../consensus/constants.ts";
import type { EngineHost } from "../../../consensus/engine.ts";
import { createLeaderTimeouts, LeaderTerm } from "../../../consensus/leading/leaderTerm.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { fakeSignature, KEYS, makeTransaction, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

const [SELF] = KEYS as [string];

const { electionTimeoutMs } = CONSENSUS_DEFAULTS;
const patience = () => createLeaderTimeouts(electionTimeoutMs);

/**
 * Chain in which SELF has replaced a set of three producers. The head ends the change and was certified by both sets.
 */
function chainOfOneLeft() {
  return chainOf([0, 0, 1]);
}

const OWN = { self: SELF, isSelf: (key) => key === SELF, getRotationKey: () => undefined };

/** Chain whose first block proposes SELF as the only producer. */
function chainOf(irreversibleHeights) {
  const { ledger } = makeLedger(testGenesis());
  for (const irreversibleHeight of irreversibleHeights) {
    const time = START_TIME + 10 + ledger.head.height;
    ledger.startBlock({ view: 1, time, producer: SELF, irreversibleHeight, closing: false, proof: undefined });
    const proposal = makeTransaction(`propose ${makeConfiguration([SELF]).producers.join(",")}`, 1);
    if (ledger.head.height === 0) ledger.blockBuilder?.pushTransaction(proposal, computeTransactionId(proposal));
    ledger.finishBlock(fakeSignature);
    settle(ledger);
  }
  return ledger;
}

it("Until a leader has opened its view, it steps down only if those that elected it are silent", () => {
  const ledger = chainOfOneLeft();
  expect([ledger.head.sets.members.length, ledger.head.setsAfter.members]).toEqual([3, [SELF]]);
  let now = 1_000;
  const host = { ...OWN, settings: CONSENSUS_DEFAULTS, ledger, now: () => now };
  const term = new LeaderTerm(
    host as unknown as EngineHost,
    {
      view: 2,
      sendHeartbeat: () => undefined,
      isElectedBy: (sets) => isMember(sets, SELF),
      requestTakeover: () => undefined,
    },
    patience(),
  );
  expect(term.tick()).toBeUndefined();
  now += 2 * CONSENSUS_DEFAULTS.electionTimeoutMs;
  expect(term.tick()).toBeUndefined();
});

it("A leader continues when everything is committed, however long chain.db takes to record it", () => {
  const ledger = chainOf([0]);
  let now = 1_000;
  const host = { ...OWN, settings: CONSENSUS_DEFAULTS, ledger, now: () => now };
  const term = new LeaderTerm(
    host as unknown as EngineHost,
    {
      view: 1,
      sendHeartbeat: () => undefined,
      isElectedBy: () => true,
      requestTakeover: () => undefined,
    },
    patience(),
  );
  const { head } = ledger;
  const pass = (): string | undefined => {
    now += 2 * LEADER_STALL_TIMEOUTS * CONSENSUS_DEFAULTS.electionTimeoutMs;
    for (const producer of KEYS) term.onHeartbeatReply(producer, term.sendHeartbeat());
    return term.tick();
  };
  term.onBlockProduced(head);
  expect(pass()).toBe("own blocks do not become irreversible");
  expect(ledger.commit(head).ok).toBe(true);
  ledger.executeBlocks(1);
  ledger.markIrreversible(head);
  term.onIrreversible(head);
  expect(pass()).toBeUndefined();
  expect(ledger.oldest.height).toBe(0);
});

it.each(["no quorum answers", "own blocks do not become irreversible"])(
  "Each term that ends because %s lasts about twice as long as the one before",
  (why) => {
    let now = 0;
    const host = { ...OWN, settings: CONSENSUS_DEFAULTS, ledger: chainOf([0]), now: () => now };
    const timeouts = patience();
    const lengths = Array.from({ length: 5 }, () => {
      const [began, term] = [now, new LeaderTerm(host, { view: 1, sendHeartbeat: () => undefined }, timeouts)];
      for (; term.tick() === undefined; now += CONSENSUS_DEFAULTS.heartbeatMs)
        if (why !== "no quorum answers") for (const key of KEYS) term.onHeartbeatReply(key, term.sendHeartbeat());
      return now - began;
    });
    expect(lengths.slice(1).map((ms, i) => Math.round(ms / lengths[i]))).toEqual([2, 2, 2, 2]);
  },
);
