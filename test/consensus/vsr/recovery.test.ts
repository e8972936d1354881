/** View changes and recovery of replicas that lost their records (docs/design/protocol.md, section 6). */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { makeJointSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { Incarnations } from "../../../consensus/vsr/incarnations.ts";
import type { Incarnation, RecoveryResponse } from "../../../consensus/messages/vsr.ts";
import { Recovery, RecoveryExchange } from "../../../consensus/vsr/recovery.ts";
import { getPrimary } from "../../../consensus/leading/headerRules.ts";
import { StartViewChanges, DoViewChanges } from "../../../consensus/vsr/viewChange.ts";
import { KEYS, testGenesis } from "../../fixtures/naiveChain.ts";

const { configuration } = testGenesis();
const [A, B, C] = configuration.producers as [string, string, string];
const [D, E] = KEYS.slice(3) as [string, string];
const SETS = makeSingleSet(configuration);
const ref = (view: number, height: number) => ({ view, height, id: "00".repeat(32) });
/** Ledger that knows every block, with one producer set. */
const LEDGER = {
  get: () => ({ sets: SETS, setsAfter: SETS }),
  head: { ...ref(2, 7), sets: SETS, setsAfter: SETS },
  isVoter: () => true,
} as unknown as Pick<Ledger, "get" | "head" | "isVoter">;
const NEVER = new Incarnations([]);

describe("requests for another view (StartViewChange)", () => {
  it("The agreed view is the highest one that a majority has recently requested", () => {
    const requests = new StartViewChanges();
    requests.record(A, 5, 100);
    expect(requests.findAgreedView(SETS, 0)).toBe(-1);
    requests.record(B, 7, 200);
    expect(requests.findAgreedView(SETS, 0)).toBe(5);
    expect(requests.findAgreedView(SETS, 150)).toBe(-1);
    requests.record(C, 6, 210);
    expect(requests.findAgreedView(SETS, 150)).toBe(6);
    requests.withdraw(C);
    expect(requests.findAgreedView(SETS, 150)).toBe(-1);
  });

  it("A request for a lower view replaces one for a higher view", () => {
    const requests = new StartViewChanges();
    requests.record(A, 9, 100);
    requests.record(A, 5, 200);
    requests.record(B, 5, 200);
    expect(requests.findAgreedView(SETS, 150)).toBe(5);
  });
});

describe("messages of a view change (DoViewChange) [V1] [V2]", () => {
  const doViewChange = (head: BlockRef, incarnations = NEVER, sets = SETS) => ({
    head,
    config: sets.hash,
    incarnations,
  });
  const AGAIN = new Incarnations([{ replica: B, number: 77 }]);

  it("The new head is the best one of a majority that includes the primary", () => {
    const messages = new DoViewChanges();
    messages.record(B, doViewChange(ref(2, 9)));
    messages.record(C, doViewChange(ref(3, 4)));
    expect(messages.findBestHead(A, SETS)).toBeUndefined();
    messages.record(A, doViewChange(ref(1, 20)));
    // A majority knows the committed blocks, whatever the third replica holds.
    expect(messages.findBestHead(A, SETS)).toMatchObject(ref(2, 9));
  });

  it("Majorities of all voting sets are needed", () => {
    const five = makeSingleSet(makeConfiguration([A, B, C, D, E]));
    const joint = makeJointSets(configuration, makeConfiguration([D, E]), 1);
    for (const [sets, best] of [
      [five, 3],
      [joint, undefined],
    ] as const) {
      const messages = new DoViewChanges();
      messages.record(A, doViewChange(ref(1, 20), NEVER, sets));
      messages.record(B, doViewChange(ref(2, 9), NEVER, sets));
      messages.record(C, doViewChange(ref(3, 4), NEVER, sets));
      expect(messages.findBestHead(A, sets)?.view).toBe(best);
    }
  });

  it("A message from other producer sets counts when its sender's head has reached the same sets", () => {
    const joint = makeJointSets(configuration, makeConfiguration([A, B, C, D]), 1);
    const messages = new DoViewChanges();
    messages.record(A, doViewChange(ref(1, 5)));
    messages.record(B, doViewChange(ref(1, 5)));
    messages.record(C, doViewChange(ref(1, 7), NEVER, joint));
    expect(messages.findBestHead(A, SETS)).toMatchObject(ref(1, 5));
    expect(messages.findBestHead(A, joint)).toBeUndefined();
    messages.record(B, doViewChange(ref(1, 6), NEVER, joint));
    expect(messages.findBestHead(A, joint)).toMatchObject(ref(1, 7));
  });

  it("A message does not count if its sender has lost its record since, and somebody knows it", () => {
    const messages = new DoViewChanges();
    messages.record(A, doViewChange(ref(1, 1)));
    messages.record(B, doViewChange(ref(1, 1)));
    expect(messages.findBestHead(A, SETS)).toBeDefined();
    // A has answered a recovery of B.
    messages.record(A, doViewChange(ref(1, 1), AGAIN));
    expect(messages.findBestHead(A, SETS)).toBeUndefined();
    messages.record(B, doViewChange(ref(1, 8), AGAIN));
    expect(messages.findBestHead(A, SETS)).toMatchObject(ref(1, 8));
    // An old message of B arrives late.
    messages.record(B, doViewChange(ref(1, 9)));
    expect(messages.findBestHead(A, SETS)).toMatchObject(ref(1, 8));
  });
});

describe("recovery of a replica [V2]", () => {
  const answer = (view: number, head?: number, nonce = 5, replica = A, incarnations: Incarnation[] = []) => ({
    replica,
    nonce,
    view,
    ...(head === undefined ? {} : { head: ref(view, head) }),
    incarnations,
  });
  // First view from 3 on in which a replica is the primary.
  const viewOf = (key: string): number => [3, 4, 5].find((view) => getPrimary(SETS, view) === key) as number;

  /** Recovery of A that has heard of no earlier nonce, and asks with 5. */
  function recovery(withOthers = false): RecoveryExchange {
    const exchange = new RecoveryExchange(LEDGER, A, 5, withOthers);
    exchange.onResponse(C, answer(viewOf(B), undefined, 0));
    exchange.onResponse(B, answer(viewOf(B), 9, 0));
    return exchange;
  }

  it("The recovery needs a majority of the others, including the primary of the highest view", () => {
    const exchange = recovery();
    expect(exchange.onResponse(C, answer(viewOf(B)))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9))).toEqual({ view: viewOf(B), head: ref(viewOf(B), 9) });
  });

  it("The primary of an earlier view is not enough", () => {
    const exchange = recovery();
    expect(exchange.onResponse(C, answer(viewOf(B) + 3))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B) + 3, 12))).toMatchObject({ view: viewOf(B) + 3 });
  });

  it("Own answers, and answers for other replicas or earlier nonces, do not count", () => {
    const exchange = recovery();
    expect(exchange.onResponse(A, answer(viewOf(A), 9))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 4))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 5, C))).toBeUndefined();
    expect(exchange.onResponse(C, answer(viewOf(B)))).toBeUndefined();
  });

  it("If others have lost their records too, all remaining replicas must answer", () => {
    const alone = recovery();
    alone.onPeerRecovering(C);
    expect(alone.onResponse(B, answer(viewOf(C)))).toBeUndefined();
    const confirmed = recovery(true);
    expect(confirmed.onResponse(B, answer(viewOf(C)))).toBeUndefined();
    confirmed.onPeerRecovering(C);
    expect(confirmed.onResponse(B, answer(viewOf(C)))).toEqual({ view: viewOf(C), head: ref(2, 7) });
    expect(confirmed.onResponse(B, answer(viewOf(B), 9))).toEqual({ view: viewOf(B), head: ref(viewOf(B), 9) });
  });

  it("A majority with its records has to open a view, whatever an earlier primary reports", () => {
    const confirmed = recovery(true);
    expect(confirmed.onResponse(B, answer(viewOf(B), 9))).toBeUndefined();
    expect(confirmed.onResponse(C, answer(viewOf(B) + 1))).toBeUndefined();
  });

  it("Without such a majority and a primary of the highest view, the report of an earlier primary counts", () => {
    const sets = makeSingleSet(makeConfiguration([A, B, C, D, E]));
    const ledger = { ...LEDGER, get: () => ({ sets, setsAfter: sets }), head: { ...ref(2, 7), sets, setsAfter: sets } };
    const confirmed = new RecoveryExchange(ledger as unknown as typeof LEDGER, A, 5, true);
    const early = [5, 6, 7, 8, 9].find((view) => getPrimary(sets, view) === B) as number;
    const round = (nonce: number) => {
      for (const lost of [D, E]) confirmed.onPeerRecovering(lost);
      confirmed.onResponse(B, answer(early, 9, nonce));
      return confirmed.onResponse(C, answer(early + 1, undefined, nonce));
    };
    round(0);
    expect(round(5)).toEqual({ view: early + 1, head: ref(early, 9) });
  });

  it("The answer of a producer counts no more when blocks show that it was removed [P3]", () => {
    const voters = new Set([A, B, C, D]);
    const exchange = new RecoveryExchange({ ...LEDGER, isVoter: (key) => voters.has(key) }, A, 5);
    const view = viewOf(B);
    exchange.onResponse(C, answer(view, undefined, 0));
    exchange.onResponse(B, answer(view, 9, 0));
    exchange.onResponse(D, answer(view, 1));
    voters.delete(D);
    exchange.onResponse(C, answer(view));
    expect(exchange.onResponse(B, answer(view, 9))).toEqual({ view, head: ref(view, 9) });
  });

  it("The nonce is greater than all that a majority has heard, whatever the clock shows", () => {
    const exchange = new RecoveryExchange(LEDGER, A, 40);
    expect(exchange.nonce).toBe(0);
    expect(exchange.onResponse(C, answer(viewOf(B), undefined, 0))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 40))).toBeUndefined();
    expect(exchange.nonce).toBe(41);
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 41))).toBeUndefined();
    expect(exchange.onResponse(C, answer(viewOf(B), undefined, 41))).toBeDefined();
  });

  it("The recovery begins again if a replica that answers later knows a greater nonce", () => {
    const exchange = recovery();
    expect(exchange.onResponse(C, answer(viewOf(B)))).toBeUndefined();
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 40))).toBeUndefined();
    expect(exchange.nonce).toBe(41);
    expect(exchange.onResponse(B, answer(viewOf(B), 9, 41))).toBeUndefined();
  });
});

describe("incarnations after a recovery [V2]", () => {
  const NONCE = 50;
  interface Answered {
    readonly to: string;
    readonly answer: RecoveryResponse;
  }

  /** Replica without records of others, in a view whose block 9 is here. It adds its answers to `answers`. */
  function replica(self: string, answers: Answered[] = [], withOthers = false): Recovery {
    const host = {
      self,
      getRotationKey: () => undefined,
      now: () => NONCE,
      ledger: { ...LEDGER, isProducer: () => true },
      persistRecord: () => undefined,
      multicast: () => undefined,
      unicast: (to: string, { content }: { content: RecoveryResponse }) => void answers.push({ to, answer: content }),
    };
    return new Recovery(host as unknown as ConstructorParameters<typeof Recovery>[0], [], withOthers);
  }

  /** Answer to a recovery of A from a replica that remembers these incarnations. */
  function answerTo(nonce: number, head: BlockRef | undefined, remembered: readonly Incarnation[]): RecoveryResponse {
    const answers: Answered[] = [];
    const remembering = replica(B, answers);
    for (const { replica: other, number } of remembered) remembering.incarnations.raise(other, number);
    remembering.sendResponse(A, nonce, 3, head);
    expect(answers[0]?.to).toBe(A);
    return answers[0]?.answer as RecoveryResponse;
  }

  /** The others have heard of no earlier recovery. */
  function begin(recovering: Recovery): void {
    recovering.begin();
    recovering.onResponse(C, answerTo(0, undefined, []));
    recovering.onResponse(B, answerTo(0, ref(3, 9), []));
  }

  const OF_C = { replica: C, number: 7 };

  it("An answer contains all incarnations that its signer knows, including the asking replica's", () => {
    expect(answerTo(NONCE, undefined, [OF_C]).incarnations).toEqual([OF_C, { replica: A, number: NONCE }]);
  });

  it("The recovered replica knows the incarnations of all answers that count", () => {
    const recovering = replica(A);
    begin(recovering);
    expect(recovering.onResponse(B, answerTo(NONCE, undefined, [OF_C]))).toBeUndefined();
    expect(recovering.onResponse(C, answerTo(NONCE, ref(3, 9), [OF_C, { replica: D, number: 2 }]))).toBeDefined();
    expect([A, C, D].map((key) => recovering.incarnations.get(key))).toEqual([NONCE, 7, 2]);
  });

  it("The recovered replica knows the incarnations even if no primary is left", () => {
    const recovering = replica(A, [], true);
    begin(recovering);
    recovering.onPeerRecovering(C);
    expect(recovering.onResponse(B, answerTo(NONCE, undefined, [OF_C]))).toBeDefined();
    expect(recovering.incarnations.get(C)).toBe(7);
  });

  it("An answer does not count if its signer has lost its record since", () => {
    const recovering = replica(A);
    begin(recovering);
    expect(recovering.onResponse(B, answerTo(NONCE, undefined, []))).toBeUndefined();
    const ofB = { replica: B, number: 8 };
    expect(recovering.onResponse(C, answerTo(NONCE, ref(3, 9), [OF_C, ofB]))).toBeUndefined();
    // B answers again and includes its new incarnation.
    expect(recovering.onResponse(B, answerTo(NONCE, undefined, [ofB]))).toBeDefined();
  });
});

it("The test chain has three producers", () => expect(KEYS.length).toBeGreaterThanOrEqual(3));
