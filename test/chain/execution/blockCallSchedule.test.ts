/** The bounds of scheduled calls in one block, and the keys and payloads that stay the chain's own. */
import { expect, it } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { encodeScheduledNonce } from "../../../chain/block/scheduledCall.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import { areCallResultsDeterministic } from "../../../chain/execution/codeSelection.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { addCall, SCHEDULE_PREFIX } from "../../../chain/execution/schedule.ts";
import { consumeCapacity, reserveCapacity } from "../../../chain/execution/calls/scheduleCapacity.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { ChainLimits } from "../../../chain/genesis.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";
import { metered } from "../../fixtures/toyApplication.ts";

const CODE = "a".repeat(64);
const sets = makeSingleSet(testGenesis().configuration);

interface Given {
  /** Credits of the calls that are due. */
  readonly credits?: readonly number[];
  /** Whether the calls without priority have no room left. */
  readonly isFull?: boolean;
  readonly rules?: number;
  readonly steps?: number;
  readonly payload?: string;
  readonly limits?: Partial<ChainLimits>;
  readonly applicationHeight?: number;
  readonly application?: Partial<Application>;
}

function open({ credits = [], steps = 1, payload = "{}", limits = {}, application: given, ...rest }: Given) {
  const { applicationHeight, isFull = false, rules = RULES_VERSION } = rest;
  const { setting } = makeSetting(testGenesis());
  const { state } = setting;
  state.beginBlock(1);
  for (const [ordinal, credit] of credits.entries()) {
    const nonce = encodeScheduledNonce(START_TIME, { height: 1, index: 0, ordinal });
    addCall(state, { key: `${ordinal}`, payload, credit, nonce, steps, booked: steps, party: "" });
  }
  if (isFull) state.put(`${SCHEDULE_PREFIX}w`, utf8(`${SCHEDULE_LIMITS.creditlessCalls}`));
  state.commitTransaction();
  state.endBlock();
  const plain = { ...setting.application, execute: () => utf8("done"), ...given };
  const block = new BlockExecution(
    {
      ...setting,
      application: { ...metered(plain, () => steps), code: CODE },
      applicationHeight,
      terms: { code: CODE },
      limits: {
        ...setting.limits,
        blockTransactions: 1_000,
        blockBytes: 4_000_000,
        transactionBytes: 100_000,
        ...limits,
      },
      versions: { rules, application: 1 },
    },
    { height: 2, time: START_TIME + 10, view: 1, sets, setsBefore: sets },
  );
  const apply = (bytes: Uint8Array): string => {
    const applied = block.apply(bytes, computeTransactionId(bytes), 0);
    return applied.ok ? (decodeFailure(applied.value)?.message ?? fromUtf8(applied.value) ?? "") : applied.error.code;
  };
  return {
    /** Runs all calls that the block takes. @returns their number */
    runCalls: (): number => {
      for (
        let call = block.findNextCall();
        call !== undefined && apply(call.bytes) === "done";
        call = block.findNextCall()
      );
      return block.count;
    },
    placesTaken: () => Number(fromUtf8(state.get(`${SCHEDULE_PREFIX}w`) ?? utf8("0"))),
    submit: () => apply(makeTransaction("put k 1", 1)),
  };
}

const many = (credit: number): number[] => Array.from({ length: 50 }, () => credit);

it.each([
  ["light calls", { credits: many(0) }, SCHEDULE_LIMITS.blockCalls],
  ["calls that each take all steps", { credits: many(0), steps: CALL_STEPS_MAX }, 1],
  ["a small block", { credits: many(0), limits: { blockTransactions: 10 } }, 5],
  ["a small duplicate window", { credits: many(0), limits: { duplicateWindowCount: 56 } }, 3],
  ["a small duplicate window under rules 6", { credits: many(0), limits: { duplicateWindowCount: 7 }, rules: 6 }, 3],
  ["blocks of one transaction", { credits: many(0), limits: { blockTransactions: 1 } }, 0],
  ["a chain that requires signatures", { credits: [0, 8], limits: { signaturesRequired: true } }, 2],
])("Calls without priority leave room for submitted transactions: %s", (_, given: Given, count) => {
  const { runCalls, submit } = open(given);
  expect(runCalls()).toBe(count);
  expect(submit()).toBe(given.limits?.signaturesRequired ? "AUTHOR_MISSING" : "done");
});

it("A submitted transaction may pass a due call without priority from rules 7 on", () => {
  expect([6, 7].map((rules) => open({ credits: [0], rules }).submit())).toEqual(["CALL_LEFT_OUT", "done"]);
});

it("Calls without priority get every second block if a block holds one transaction", () => {
  expect(open({ credits: many(0), limits: { blockTransactions: 1 }, applicationHeight: 1 }).runCalls()).toBe(1);
});

it("Calls with priority end at the block's limit of steps, and no submitted transaction follows them", () => {
  const { runCalls, submit } = open({ credits: many(1), steps: CALL_STEPS_MAX / 4 });
  expect([runCalls(), submit()]).toEqual([2, "CALL_LEFT_OUT"]);
});

it("A call that lowered limits no longer admit runs without its payload", () => {
  const execute: Application["execute"] = (payload) => utf8(payload.length === 2 ? "done" : "whole");
  const given = { credits: [8], payload: "{".repeat(500), limits: { blockBytes: 400 }, application: { execute } };
  const { runCalls, submit } = open(given);
  expect(runCalls()).toBe(1);
  expect(submit()).toBe("whole");
});

it.each([1, 0])(
  "Under rules 6, a call with credit %i schedules its successor without any room, and no further call",
  (credit) => {
    const codes: unknown[] = [];
    const execute: Application["execute"] = (_payload, _state, { scheduler }) => {
      codes.push(...["next", "more"].map((key) => scheduler?.schedule(key, START_TIME + 60_000, "{}")?.code));
      return utf8("done");
    };
    const { runCalls, placesTaken } = open({ credits: [credit], isFull: true, rules: 6, application: { execute } });
    runCalls();
    // The successor takes no place from other parties, and the call without priority has freed its own.
    expect(placesTaken()).toBe(SCHEDULE_LIMITS.creditlessCalls - 1 + credit);
    expect(codes).toEqual([undefined, "TOO_MANY_SCHEDULED"]);
  },
);

it.each([
  ["large limits", {}, 50],
  ["blocks of ten transactions", { blockTransactions: 10 }, 10],
  ["blocks with the bytes of five calls", { blockBytes: 5_200 }, 5],
  ["a duplicate window of 40 transactions a second", { duplicateWindowCount: 2_400 }, 10],
  ["the smallest limits", { blockTransactions: 1 }, 2],
])("A party books no more calls in a second than the chain can run: %s", (_, given, count) => {
  const execute: Application["execute"] = (_payload, _state, { scheduler }) => {
    let booked = 0;
    while (scheduler?.schedule(`${booked}`, START_TIME + 60_000, "{".repeat(1_000)) === undefined) booked++;
    return utf8(`${booked}`);
  };
  const large = { executionOperations: 100_000, executionBytes: 1e6, duplicateWindowCount: 1e6, expiryAheadMs: 60_000 };
  expect(open({ application: { execute }, limits: { ...large, ...given } }).submit()).toBe(`${count}`);
});

const TWO = makeSingleSet(makeConfiguration(["1".repeat(64), "2".repeat(64)]));

it.each([
  ["the named code, if it is isolated", CODE, () => 0, CODE, true],
  ["the named code, if it is trusted", CODE, undefined, CODE, false],
  ["code that stands in for the named code", "b".repeat(64), undefined, CODE, true],
  ["any code, if the chain names none", CODE, () => 0, undefined, false],
])("Whether several producers run calls follows from the chain: %s", (_, code, usedSteps, named, agrees) => {
  const { application, versions } = makeSetting(testGenesis()).setting;
  const first = { versions, terms: named === undefined ? undefined : { code: named } };
  expect(areCallResultsDeterministic({ ...application, code, usedSteps }, TWO, first)).toBe(agrees);
});

it("The records of a second's room are deleted when that second is over", () => {
  const { state } = makeSetting(testGenesis()).setting;
  const nonce = encodeScheduledNonce(5_000, { height: 1, index: 0, ordinal: 0 });
  const call = { key: "a", payload: "{}", credit: 1, nonce, steps: 1, booked: 1, party: "ann" };
  const records = () => state.range(SCHEDULE_PREFIX, `${SCHEDULE_PREFIX}\xff`, 9).length;
  state.beginBlock(1);
  reserveCapacity(state, call);
  expect([5_999, 6_000].map((time) => (consumeCapacity(state, call, time), records()))).toEqual([2, 0]);
});

it("An application cannot write the keys of the schedule, unless it has all keys and no schedule", () => {
  const execute: Application["execute"] = (_, state) => (state.put(`${SCHEDULE_PREFIX}n`, utf8("[]")), utf8("done"));
  expect(open({ application: { execute } }).submit()).toMatch(/^RESERVED_KEY/);
  expect(open({ credits: [8], application: { execute, usesAllKeys: true } }).submit()).toBe("done");
});

it.each([
  ["a payload of the chain itself", 1, "\0cairn/producers", "INVALID_SCHEDULE"],
  ["the largest payload", 1, "{".repeat(SCHEDULE_LIMITS.payloadBytes), "done"],
  ["a larger payload", 1, "{".repeat(SCHEDULE_LIMITS.payloadBytes + 1), "INVALID_SCHEDULE"],
  ["the most calls", SCHEDULE_LIMITS.transactionCalls, "{}", "done"],
  ["too many calls", SCHEDULE_LIMITS.transactionCalls + 1, "{}", "TOO_MANY_SCHEDULED"],
])("The scheduler judges %s", (_, count, payload, code) => {
  const execute: Application["execute"] = (_payload, _state, { scheduler }) => {
    const refusals = Array.from({ length: count }, (__, key) =>
      scheduler?.schedule(`${key}`, START_TIME + 1_000 * key, payload),
    );
    return utf8(refusals.at(-1)?.code ?? "done");
  };
  const limits = { executionOperations: 100_000, executionBytes: 1_000_000 };
  expect(open({ application: { execute }, limits }).submit()).toBe(code);
});
