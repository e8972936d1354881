import { describe, expect, it, vi } from "vitest";
import { decodeFailure, type TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { encodeChangeReceipt } from "../../../chain/producers/producerChange.ts";
import { BlockExecution, type ExecutionEnvironment } from "../../../chain/execution/execution.ts";
import { BLOCK_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import type { ChainLimits } from "../../../chain/genesis.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { State } from "../../../chain/state/state.ts";
import { StateReadError } from "../../../chain/state/tree/leafCache.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { fromUtf8, toHex, utf8 } from "../../../base/bytes.ts";
import { RULES_VERSION, SHARE_RULES } from "../../../chain/versions.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import {
  failureReceipt,
  fakeSignature,
  idOf,
  KEYS,
  makeTransaction,
  naiveChild,
  naiveGenesis,
  START_TIME,
  testGenesis,
} from "../../fixtures/naiveChain.ts";
import { metered, toyApplication } from "../../fixtures/toyApplication.ts";

const throwing = (error: Error) => (): never => {
  throw error;
};
const SETS = makeSingleSet(testGenesis().configuration);
const TIME = START_TIME + 10;
const AHEAD = 60_000;

function open(
  limits: Partial<ChainLimits> = {},
  rules = RULES_VERSION,
): { execution: BlockExecution; setting: ExecutionEnvironment } {
  const genesis = testGenesis({ expiryAheadMs: AHEAD, ...limits });
  const { setting } = makeSetting({ ...genesis, versions: { rules, application: 1 } });
  return {
    setting,
    execution: new BlockExecution(setting, { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS }),
  };
}
/** Failure in the receipt of a transaction that the block contains. */
function failureOf(execution: BlockExecution, bytes: Uint8Array): TransactionFailure | undefined {
  const applied = execution.apply(bytes, computeTransactionId(bytes), 0);
  if (!applied.ok) throw new Error(applied.error.code);
  return decodeFailure(applied.value);
}
/** Code with which a transaction is refused or fails, or "ok". */
function codeOf(execution: BlockExecution, bytes: Uint8Array): string {
  const applied = execution.apply(bytes, computeTransactionId(bytes), 0);
  if (!applied.ok) return applied.error.code;
  return decodeFailure(applied.value)?.code ?? "ok";
}

describe("a transaction in a block", () => {
  it("A transaction is valid up to its expiry, which may be at most expiryAheadMs ahead", () => {
    const { execution } = open();
    const at = (expiresAt: number): string => codeOf(execution, makeTransaction("put k 1", expiresAt, expiresAt));
    expect([at(TIME - 1), at(TIME), at(TIME + AHEAD), at(TIME + AHEAD + 1)]).toEqual([
      "TRANSACTION_EXPIRED",
      "ok",
      "ok",
      "EXPIRES_TOO_LATE",
    ]);
  });

  it("A transaction can be in its chain only once", () => {
    const { execution, setting } = open();
    const bytes = makeTransaction("put k 1", 1);
    expect([codeOf(execution, bytes), codeOf(execution, bytes)]).toEqual(["ok", "DUPLICATE"]);
    execution.finish(KEYS[0] as string);
    const next = new BlockExecution(setting, { height: 2, time: TIME + 1, view: 1, sets: SETS, setsBefore: SETS });
    expect(codeOf(next, bytes)).toBe("DUPLICATE");
  });

  it("A trial does not read the whole state for a tree over it", () => {
    const covers = (isTrial: boolean): boolean => {
      const { setting } = makeSetting({ ...testGenesis(), versions: { rules: TREE_RULES, application: 1 } });
      const place = { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS };
      new BlockExecution({ ...setting, isTrial }, place).finish(KEYS[0] as string);
      return setting.state.tree.isComplete;
    };
    expect([covers(false), covers(true)]).toEqual([true, false]);
  });

  it("Applications see heights that count on from the continued chain", () => {
    const { setting } = makeSetting(testGenesis({ expiryAheadMs: AHEAD }));
    const place = { height: 7, time: TIME, view: 1, sets: SETS, setsBefore: SETS };
    const execution = new BlockExecution({ ...setting, applicationHeight: 100 }, place);
    const bytes = makeTransaction("put k 1", 1);
    const applied = execution.apply(bytes, computeTransactionId(bytes), 0);
    expect(applied.ok && fromUtf8(applied.value)).toBe("put k 1 at 107");
  });

  it("Transactions that differ only in their nonces are different", () => {
    const { execution } = open();
    expect([1, 2].map((n) => codeOf(execution, makeTransaction("put k 1", n)))).toEqual(["ok", "ok"]);
  });

  it("A transaction needs an author if the genesis requires signatures", () => {
    const { execution } = open({ signaturesRequired: true });
    const signed = encodeTransaction({
      payload: utf8("put k 1"),
      nonce: new Uint8Array(16),
      expiresAt: TIME,
      author: KEYS[0] as string,
      signature: fakeSignature("author"),
    });
    expect([codeOf(execution, makeTransaction("put k 1", 1)), codeOf(execution, signed)]).toEqual([
      "AUTHOR_MISSING",
      "ok",
    ]);
  });

  it("A transaction can be as long as the genesis allows", () => {
    const longest = makeTransaction("put k 1", 1);
    const { execution } = open({ transactionBytes: longest.length });
    expect([codeOf(execution, makeTransaction("put k 12", 2)), codeOf(execution, longest)]).toEqual([
      "TRANSACTION_TOO_LARGE",
      "ok",
    ]);
  });

  it("Bytes that are not a transaction are refused", () => {
    expect(codeOf(open().execution, utf8("nonsense"))).toBe("TRANSACTION_UNDECODABLE");
  });
});

describe("the limit of the duplicate window", () => {
  it("The limit counts the transactions of the last expiryAheadMs, including those of the same block", () => {
    const { execution, setting } = open({ duplicateWindowCount: 3 }, SHARE_RULES - 1);
    const next = (n: number): Uint8Array => makeTransaction("put k 1", n, TIME + AHEAD);
    expect([1, 2].map((n) => codeOf(execution, next(n)))).toEqual(["ok", "ok"]);
    execution.finish(KEYS[0] as string);
    const second = new BlockExecution(setting, {
      height: 2,
      time: TIME + AHEAD,
      view: 1,
      sets: SETS,
      setsBefore: SETS,
    });
    expect([3, 4].map((n) => codeOf(second, next(n)))).toEqual(["ok", "DUPLICATE_WINDOW_FULL"]);
    second.finish(KEYS[0] as string);
    // The first block is outside the window at this time.
    const third = new BlockExecution(setting, {
      height: 3,
      time: TIME + AHEAD + 1,
      view: 1,
      sets: SETS,
      setsBefore: SETS,
    });
    const late = (n: number): Uint8Array => makeTransaction("put k 1", n, TIME + 2 * AHEAD);
    expect([5, 6, 7].map((n) => codeOf(third, late(n)))).toEqual(["ok", "ok", "DUPLICATE_WINDOW_FULL"]);
  });
});

describe("the limit of steps in a block", () => {
  /** Codes of four transactions, each of which takes a little more than a third of the limit. */
  function codesUnder(named: string | undefined): string[] {
    const { setting } = makeSetting(testGenesis());
    const application = { ...metered(setting.application, () => BLOCK_STEPS_MAX / 3 + 1), code: "a".repeat(64) };
    const place = { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS };
    const execution = new BlockExecution({ ...setting, application, terms: { code: named } }, place);
    return [1, 2, 3, 4].map((n) => codeOf(execution, makeTransaction("put k 1", n)));
  }

  it("No transaction begins after isolated code has reached the limit", () => {
    expect(codesUnder("a".repeat(64))).toEqual(["ok", "ok", "ok", "BLOCK_FULL"]);
  });

  it("A transaction that the leader stops leaves no trace, and one below that limit counts as usual", () => {
    const [slow, quick] = [makeTransaction("put slow 1", 1), makeTransaction("put k 1", 2)];
    const execute = (transactions: Uint8Array[], stepsMax?: number) => {
      const { setting } = makeSetting(testGenesis());
      const application = metered(setting.application, (payload) => payload.length);
      const place = { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS };
      const execution = new BlockExecution({ ...setting, application }, place);
      const codes = transactions.map(
        (each) => execution.apply(each, computeTransactionId(each), 0, stepsMax).error?.code,
      );
      return { codes, outcome: execution.finish(KEYS[0]), ids: setting.duplicates.size };
    };
    const codes = ["stopped", undefined, "DUPLICATE"];
    expect(execute([slow, quick, quick], 8)).toEqual({ ...execute([quick]), codes });
  });

  it("Isolated code prepares only the first block of a chain or a version", () => {
    const prepared = ([height, before]: readonly number[]): boolean => {
      const { setting } = makeSetting(testGenesis());
      const prepare = vi.fn();
      const application = { ...metered(setting.application, () => 0), prepare };
      const setsWith = (version: number) => makeSingleSet(makeConfiguration(KEYS, { application: version }));
      const place = { height, time: TIME, view: 1, sets: setsWith(2), setsBefore: setsWith(before) };
      new BlockExecution({ ...setting, application }, place).finish(KEYS[0]);
      return prepare.mock.calls.length > 0;
    };
    expect(
      [
        [1, 2],
        [5, 1],
        [5, 2],
      ].map(prepared),
    ).toEqual([true, true, false]);
  });

  it("The limit does not hold for code that stands in for other code", () => {
    for (const named of ["b".repeat(64), undefined]) expect(codesUnder(named)).toEqual(["ok", "ok", "ok", "ok"]);
  });
});

describe("the execution budget of a transaction", () => {
  it("The budget counts operations, range entries and bytes, anew for each transaction", () => {
    const { execution, setting } = open({ executionOperations: 4, executionBytes: 60 });
    let n = 0;
    const code = (payload: string): string => codeOf(execution, makeTransaction(payload, n++));
    expect(code("put k1 1;put k2 2;delete k3;reads k1 1")).toBe("ok");
    expect(code("put k1 1;put k2 2;delete k3;reads k1 2")).toBe("BUDGET_EXCEEDED");
    // `count` costs one for the range, one for each of two entries and one for its write. A third entry exceeds the
    // budget.
    expect(code("count k to")).toBe("ok");
    expect(code("put k3 3")).toBe("ok");
    expect(code("count k to")).toBe("BUDGET_EXCEEDED");
    // Key and value have 2 + 58 bytes.
    expect(code(`put kk ${"x".repeat(58)}`)).toBe("ok");
    expect(code(`put kk ${"y".repeat(59)}`)).toBe("BUDGET_EXCEEDED");
    expect(code("reads kk 1")).toBe("ok");
    expect(code("reads kk 2")).toBe("BUDGET_EXCEEDED");
    expect(fromUtf8(setting.state.get("kk") as Uint8Array)).toBe("x".repeat(58));
  });

  it("An application that catches the error of an exceeded budget fails all the same, and changes nothing", () => {
    const { execution, setting } = open({ executionOperations: 4 });
    expect(failureOf(execution, makeTransaction("put k lost;greedy k 4", 1))).toEqual({
      code: "BUDGET_EXCEEDED",
      message: "more than 4 operations on the state",
    });
    expect([setting.state.get("k"), execution.count]).toEqual([undefined, 1]);
    expect(codeOf(execution, makeTransaction("put k kept;greedy k 3", 2))).toBe("ok");
    expect(fromUtf8(setting.state.get("k") as Uint8Array)).toBe("kept");
  });

  it("A range read beyond the budget is cut short", () => {
    const { setting } = makeSetting(testGenesis({ executionOperations: 4 }));
    const asked: number[] = [];
    const range = (start: string, _end: string | undefined, limit: number) => {
      // The state tree reads from other keys.
      if (start !== "k") return [];
      asked.push(limit);
      return Array.from({ length: Math.min(limit, 1_000) }, (_, i) => ({ key: `k${i}`, value: new Uint8Array(1) }));
    };
    const state = new State({ get: () => undefined, range }, 0);
    const execution = new BlockExecution(
      { ...setting, state },
      { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS },
    );
    expect(codeOf(execution, makeTransaction("count k to", 1))).toBe("BUDGET_EXCEEDED");
    expect(asked).toEqual([4]);
  });
});

describe("a failed transaction", () => {
  it("A failed transaction changes nothing, and stays in its block with a receipt that says why", () => {
    const { execution, setting } = open();
    const good = makeTransaction("put k kept", 1);
    const failing = makeTransaction("put k lost;put other lost;delete a;fail ODD", 2);
    expect(codeOf(execution, good)).toBe("ok");
    expect(failureOf(execution, failing)).toEqual({
      code: "TRANSACTION_FAILED",
      message: "ODD: the transaction asked for it",
    });
    expect(execution.count).toBe(2);
    expect(fromUtf8(setting.state.get("k") as Uint8Array)).toBe("kept");
    expect(setting.state.get("other")).toBeUndefined();
    expect(codeOf(execution, failing)).toBe("DUPLICATE");

    const genesis = testGenesis({ expiryAheadMs: AHEAD });
    const root = naiveGenesis(genesis);
    const expected = naiveChild(genesis, root, { time: TIME, transactions: [good, failing] }).block.header;
    const outcome = execution.finish(root.block.header.stateHash);
    expect([outcome.stateHash, outcome.receiptRoot]).toEqual([expected.stateHash, expected.receiptRoot]);
    expect(fromUtf8(getElement(outcome.receipts, 0))).toBe("put k kept at 1");
    expect(getElement(outcome.receipts, 1)).toEqual(
      failureReceipt("TRANSACTION_FAILED", "ODD: the transaction asked for it"),
    );
  });

  it("A failed transaction counts for the duplicate window", () => {
    const { execution } = open({ duplicateWindowCount: 1 });
    expect(codeOf(execution, makeTransaction("fail ODD", 1))).toBe("TRANSACTION_FAILED");
    expect(codeOf(execution, makeTransaction("put k 1", 2))).toBe("DUPLICATE_WINDOW_FULL");
  });

  it("Any exception of the application fails the transaction, and the receipt contains no text that differs between nodes", () => {
    const { execution, setting } = open();
    const failure = failureOf(execution, makeTransaction("put k lost;crash", 1));
    expect(failure).toEqual({ code: "TRANSACTION_FAILED", message: "TypeError" });
    expect(setting.state.get("k")).toBeUndefined();
  });

  it("The message of a failure has at most 200 bytes, and is cut between two characters", () => {
    for (const [code, kept] of [
      ["x".repeat(300), 200],
      [`x${"ö".repeat(150)}`, 199],
      [`xx${"\u{1f600}".repeat(80)}`, 198],
      [`${"x".repeat(199)}\ud83d\ude00`, 199],
      ["\ud83d", 33],
    ] as const) {
      const application = {
        ...toyApplication,
        execute: throwing(new TransactionFailed(code, "the transaction asked for it")),
      };
      const { setting } = makeSetting(testGenesis());
      const execution = new BlockExecution(
        { ...setting, application },
        { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS },
      );
      const message = failureOf(execution, makeTransaction("put k 1", 1))?.message ?? "";
      expect([utf8(message).length, message.isWellFormed()]).toEqual([kept, true]);
      expect(`${code}: the transaction asked for it`.toWellFormed().startsWith(message)).toBe(true);
    }
  });

  it("A transaction fails if its application returns a receipt that looks like one of the chain", () => {
    for (const receipt of [failureReceipt("TRANSACTION_FAILED", "no"), encodeChangeReceipt({ ok: true })]) {
      const { setting } = makeSetting(testGenesis());
      const application = { ...toyApplication, execute: () => receipt };
      const execution = new BlockExecution(
        { ...setting, application },
        { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS },
      );
      expect(failureOf(execution, makeTransaction("put k 1", 1))?.message).toMatch(/^RESERVED_RECEIPT: /);
    }
  });

  it("An error of the state database is thrown and does not fail the transaction", () => {
    const broken = new State(
      {
        get: () => {
          throw new Error("I/O error");
        },
        range: () => [],
      },
      0,
    );
    expect(() => broken.get("k")).toThrow(StateReadError);
    const { setting } = open();
    setting.state.abortBlock();
    setting.duplicates.pop();
    const reads = { ...toyApplication, execute: () => broken.get("k") ?? new Uint8Array(0) };
    const execution = new BlockExecution(
      { ...setting, application: reads },
      { height: 1, time: TIME, view: 1, sets: SETS, setsBefore: SETS },
    );
    const bytes = makeTransaction("put k 1", 1);
    expect(() => execution.apply(bytes, computeTransactionId(bytes), 0)).toThrow(StateReadError);
  });
});

describe("an abandoned block", () => {
  it("An abandoned block leaves state and duplicate window unchanged", () => {
    const { execution, setting } = open();
    const bytes = makeTransaction("put k 1;delete a", 1);
    expect(codeOf(execution, bytes)).toBe("ok");
    execution.abort();
    expect(setting.state.overlayKeys).toBe(0);
    expect(fromUtf8(setting.state.get("a") as Uint8Array)).toBe("first");
    expect([setting.duplicates.size, setting.duplicates.blockCount]).toEqual([0, 0]);
    expect(toHex(computeTransactionId(bytes))).toBe(idOf(bytes));
  });
});
