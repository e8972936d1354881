/** Execution of producer set changes in blocks. */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../chain/block/block.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import {
  decodeChangeReceipt,
  CONFIRMATION_TTL_MS,
  decodeProducerChange,
  encodeJoinConfirmation,
  encodeProducerChange,
  PRODUCER_SET_KEY,
  type ProducerEntry,
  readProducerSetRecord,
} from "../../../chain/producers/producerChange.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { NEWCOMER_RULES, RULES_VERSION } from "../../../chain/versions.ts";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { fakeSignature, KEYS, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const [A, B, C, D] = KEYS as [string, string, string, string];
const entry = (key: string, name = ""): ProducerEntry => ({ key, name, address: "" });
let nonce = 0;

/** Payload that replaces the current producer set, approved by `approvers`. */
function change(ledger: Ledger, producers: readonly ProducerEntry[], approvers = [A, B], force?: true): Uint8Array {
  const { changes } = recordOf(ledger);
  return encodeProducerChange({
    proposal: { base: ledger.head.setsAfter.current.hash, changesBefore: changes, producers, ...(force && { force }) },
    approvals: approvers.map((producer) => ({ producer, signature: fakeSignature(producer) })),
  });
}

/** Produces a block on the head. @returns the results in its receipts */
function produce(
  ledger: Ledger,
  payloads: readonly Uint8Array[],
  irreversibleHeight = 0,
  author?: string,
  laterMs = 0,
): string[] {
  const { head } = ledger;
  const view = head.view + (head.block.header.closing ? 1 : 0);
  ledger.startBlock({
    view,
    time: START_TIME + laterMs + 10 + head.height,
    producer: A,
    irreversibleHeight,
    closing: false,
  });
  const receipts = payloads.map((payload) => {
    const bytes = encodeTransaction({
      payload,
      nonce: new Uint8Array(16).fill(nonce++),
      expiresAt: START_TIME + laterMs + 1_000,
      ...(author !== undefined && { author, signature: fakeSignature(author) }),
    });
    const pushed = ledger.blockBuilder?.pushTransaction(bytes, computeTransactionId(bytes));
    if (pushed?.ok !== true) throw new Error("not taken into the block");
    return pushed.value;
  });
  ledger.finishBlock(fakeSignature);
  settle(ledger);
  return receipts.map((receipt) => {
    const change = decodeChangeReceipt(receipt);
    if (change === undefined) return decodeFailure(receipt)?.message ?? "of the application";
    return change.ok ? "made" : change.code;
  });
}

const blockAt = (ledger: Ledger, height: number): Block => (ledger.getOnHeadBranch(height) as BlockNode).block;
const recordOf = (ledger: Ledger) => readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "head"));
const namesOf = (ledger: Ledger): string[] => recordOf(ledger).producers.map(({ name }) => name);

describe("a block with a change of the producers", () => {
  it("A change makes the block propose the set, and a refused change leaves only a receipt", () => {
    const { ledger } = makeLedger(genesis);
    const turned = [B, C, A].map((key) => entry(key));
    expect(produce(ledger, [change(ledger, turned, [A]), change(ledger, turned, [A, A, D])])).toEqual([
      "TOO_FEW_APPROVALS",
      "TOO_FEW_APPROVALS",
    ]);
    expect(ledger.head.block.nextConfiguration).toBeUndefined();
    expect(recordOf(ledger).changes).toBe(0);
    expect(produce(ledger, [change(ledger, turned), change(ledger, [entry(A)])])).toEqual(["made", "BASE_REPLACED"]);
    expect(ledger.head.block.nextConfiguration?.producers).toEqual([B, C, A]);
    expect(produce(ledger, [change(ledger, [entry(A)])])).toEqual(["CHANGE_UNDER_WAY"]);
    // Another node computes the same block.
    const other = makeLedger(genesis).ledger;
    for (let height = 1; height <= ledger.head.height; height++) other.add(blockAt(ledger, height));
    settle(other);
    expect(other.head.id).toBe(ledger.head.id);
  });

  it("An approval cannot be used again when the chain returns to the same set", () => {
    const { ledger } = makeLedger(genesis);
    const first = change(
      ledger,
      [B, C, A].map((key) => entry(key)),
    );
    expect(produce(ledger, [first])).toEqual(["made"]);
    expect(produce(ledger, [], 1)).toEqual([]);
    expect(
      produce(
        ledger,
        [
          change(
            ledger,
            [A, B, C].map((key) => entry(key)),
          ),
        ],
        1,
      ),
    ).toEqual(["made"]);
    expect(produce(ledger, [], 3)).toEqual([]);
    expect(ledger.head.setsAfter.current.producers).toEqual([A, B, C]);
    expect(recordOf(ledger).changes).toBe(2);
    expect(produce(ledger, [first], 3)).toEqual(["BASE_REPLACED"]);
  });

  it("Names and addresses are kept, also of removed producers and if the application proposes keys", () => {
    // Under these rules, newcomers need not confirm.
    const { ledger } = makeLedger({ ...genesis, versions: { rules: NEWCOMER_RULES - 1, application: 1 } });
    produce(ledger, [change(ledger, [entry(A, "one"), entry(B, "two"), entry(D, "four")])]);
    expect(namesOf(ledger)).toEqual(["one", "two", "four"]);
    produce(ledger, [], 1);
    expect(produce(ledger, [utf8(`propose ${D},${C}`)], 1)).toEqual(["of the application"]);
    expect(namesOf(ledger)).toEqual(["four", ""]);
    expect(recordOf(ledger).left.map(({ name }) => name)).toEqual(["one", "two"]);
    expect(recordOf(ledger).changes).toBe(2);
  });

  it("A fork without the change does not know it", () => {
    const { ledger } = makeLedger(genesis);
    const { ledger: other } = makeLedger(genesis);
    produce(ledger, [change(ledger, [entry(A), entry(B)])]);
    const mine = ledger.head;
    produce(other, [utf8("put x 1")]);
    produce(other, [utf8("put x 2")]);
    for (const height of [1, 2]) ledger.add(blockAt(other, height));
    settle(ledger);
    expect([ledger.head.id === mine.id, recordOf(ledger).changes]).toEqual([false, 0]);
  });
});

describe("versions that producers decide on", () => {
  /** Ledger whose application supports versions up to `version` and records which version executed a transaction. */
  function ledgerWith(version, rules = RULES_VERSION) {
    const { ledger, setting } = makeLedger({ ...genesis, versions: { rules, application: 1 } });
    const execute = (_payload, state, context) => {
      state.put("judged by", utf8(`${context.version}`));
      return utf8("");
    };
    Object.assign(setting, { application: { ...setting.application, version, execute } });
    return Object.assign(ledger, { setting });
  }
  const judgedBy = (ledger) => fromUtf8(ledger.state.read("judged by", "head") ?? utf8("-"));

  function upgrade(ledger, applicationVersion, rulesVersion?) {
    const proposal = {
      base: ledger.head.setsAfter.current.hash,
      changesBefore: recordOf(ledger).changes,
      producers: [A, B, C].map((key) => entry(key)),
      applicationVersion,
      rulesVersion,
    };
    const approvals = [A, B].map((producer) => ({ producer, signature: fakeSignature(producer) }));
    return encodeProducerChange({ proposal, approvals });
  }

  it("A new version applies to blocks above the one that ends the change", () => {
    const ledger = ledgerWith(2);
    expect(produce(ledger, [upgrade(ledger, 2), utf8("x")])).toEqual(["made", "of the application"]);
    expect(judgedBy(ledger)).toBe("1");
    produce(ledger, [utf8("x")]);
    expect(judgedBy(ledger)).toBe("1");
    produce(ledger, [utf8("x")], 1);
    expect([judgedBy(ledger), ledger.head.block.header.closing]).toEqual(["1", true]);
    produce(ledger, [utf8("x")], 1);
    expect(judgedBy(ledger)).toBe("2");
  });

  it("The version stays when producers change, also if the application proposes them", () => {
    const { ledger, setting } = makeLedger(genesis);
    Object.assign(setting, { application: { ...setting.application, version: 2 } });
    produce(ledger, [upgrade(ledger, 2)]);
    produce(ledger, [], 1);
    produce(ledger, [change(ledger, [entry(A), entry(B)])], 1);
    produce(ledger, [], 3);
    expect(produce(ledger, [utf8(`propose ${B}`)], 3)).toEqual(["of the application"]);
    const { current, next } = ledger.head.setsAfter;
    expect([current, next?.configuration].map((each) => each?.versions)).toEqual([
      { application: 2 },
      { application: 2 },
    ]);
  });

  /** Ledger whose application migrates the state in two steps, and throws in the second one for these versions. */
  function migrating(version, faulty, rules?) {
    const ledger = ledgerWith(version, rules);
    const told = [];
    const prepare = function* (state, inForce) {
      if (fromUtf8(state.get("form") ?? utf8("1")) === `${inForce}`) return;
      state.put("form", utf8(`${inForce}`));
      state.delete("a");
      yield;
      if (faulty.includes(inForce)) throw new TypeError(`no version ${inForce}`);
    };
    const { setting } = ledger;
    Object.assign(setting, {
      application: { ...setting.application, prepare },
      unprepared: (error, { height, version: skipped, kept }) => told.push([error.message, height, skipped, kept]),
    });
    return { ledger, told };
  }
  const stateOf = (ledger) => [
    judgedBy(ledger),
    ...["form", "a"].map((key) => fromUtf8(ledger.state.read(key, "head") ?? utf8("-"))),
  ];

  it("A version whose migration throws is skipped, and the chain goes on with the one before [U2]", () => {
    const { ledger, told } = migrating(4, [2, 3]);
    const versionsAfter = (version) => {
      const irreversible = ledger.head.height + 1;
      expect(produce(ledger, [upgrade(ledger, version)], irreversible - 1)).toEqual(["made"]);
      produce(ledger, [], irreversible);
      produce(ledger, [utf8("x")], irreversible);
      return [ledger.state.getVersionsAt("head").application, ledger.nextVersions.application];
    };
    expect(versionsAfter(2)).toEqual([1, 1]);
    expect(stateOf(ledger)).toEqual(["1", "-", "first"]);
    expect(versionsAfter(3)).toEqual([1, 1]);
    expect(stateOf(ledger)).toEqual(["1", "-", "first"]);
    expect(recordOf(ledger)).toMatchObject({ changes: 2, skipped: { version: 3, kept: 1 } });
    expect(produce(ledger, [upgrade(ledger, 3)], 6)).toEqual(["NO_CHANGE"]);
    expect(versionsAfter(4)).toEqual([4, 4]);
    expect(stateOf(ledger)).toEqual(["4", "4", "-"]);
    expect(told.slice(0, 2)).toEqual([
      ["no version 2", 3, 2, 1],
      ["no version 3", 6, 3, 1],
    ]);

    const other = migrating(4, [2, 3]).ledger;
    for (let height = 1; height <= ledger.head.height; height++) other.add(blockAt(ledger, height));
    settle(other);
    expect(other.head.id).toBe(ledger.head.id);
  });

  it.each([
    ["A working", []],
    ["A faulty", [2]],
  ])("%s migration goes on where it stopped when its block is given up", (_, faulty) => {
    const upgraded = () => {
      const { ledger, told } = migrating(2, faulty);
      produce(ledger, [upgrade(ledger, 2)]);
      produce(ledger, [], 1);
      const { application } = ledger.setting;
      let steps = 0;
      const prepare = function* (state, version) {
        if (version === 1) return;
        state.put("a", utf8("changed"));
        state.delete("z");
        for (let i = 0; i < 100; i++, steps++) {
          state.put(`entry ${i}`, utf8(fromUtf8(state.get(`entry ${i - 1}`) ?? utf8("")) + i));
          yield;
        }
        yield* application.prepare(state, version);
      };
      Object.assign(ledger.setting, { application: { ...application, prepare } });
      return { ledger, told, steps: () => steps };
    };
    const whole = upgraded();
    produce(whole.ledger, [utf8("x")], 1);
    const { ledger, told, steps } = upgraded();
    const { head } = ledger;
    for (let attempt = 0; attempt < 9; attempt++) {
      const template = {
        view: head.view + 1,
        time: START_TIME + 20,
        producer: A,
        irreversibleHeight: 1,
        closing: false,
      };
      ledger.startBlock(template);
      ledger.blockBuilder.runPreBlockStep();
      ledger.abortBlock();
      expect(stateOf(ledger)).toEqual(["-", "-", "first"]);
    }
    produce(ledger, [utf8("x")], 1);
    expect(steps()).toBe(100);
    expect(ledger.head.block.header.stateHash).toBe(whole.ledger.head.block.header.stateHash);
    expect(new Set(told.map(([error]) => error))).toEqual(new Set(faulty.map((version) => `no version ${version}`)));
  });

  it.each([
    ["writes", "operations on the state"],
    ["does nothing", "steps"],
  ])("From version 2 of the rules on, a migration that %s for ever is skipped, too", (what, unit) => {
    const { ledger, told } = migrating(2, [], 1);
    ledger.setting.application.prepare = function* (state, version) {
      if (version === 1) return;
      for (let i = 0; ; i++) {
        if (what === "writes") state.put(`entry ${i % 10}`, utf8(`${i}`));
        yield;
      }
    };
    expect(produce(ledger, [upgrade(ledger, 2, 2)])).toEqual(["made"]);
    produce(ledger, [], 1);
    produce(ledger, [utf8("x")], 1);
    expect(stateOf(ledger)).toEqual(["1", "-", "first"]);
    expect(told).toEqual([[`more than 200000 ${unit}`, 3, 2, 1]]);
  });

  it("A block goes on without the application's preparation that throws, also when no version is new", () => {
    const { ledger, told } = migrating(1, [1]);
    ledger.setting.application.prepare = function* (state) {
      state.put("a", utf8("half"));
      yield;
      throw new Error("always");
    };
    produce(ledger, [utf8("x")]);
    expect([...stateOf(ledger), recordOf(ledger).skipped]).toEqual(["1", "-", "first", undefined]);
    expect(told).toEqual([["always", 1, 1, 1]]);
  });

  it("A program without the version stops before the first such block, and says what it lacks", () => {
    const ledger = ledgerWith(2);
    produce(ledger, [upgrade(ledger, 2)]);
    for (const irreversible of [1, 1, 1]) produce(ledger, [utf8("x")], irreversible);
    expect(ledger.head.height).toBe(4);
    const old = ledgerWith(1);
    for (let height = 1; height <= 4; height++) old.add(blockAt(ledger, height));
    settle(old);
    expect([old.head.height, old.findCodeMissingForChildren(old.head)]).toEqual([
      2,
      { code: "VERSION_MISSING", of: "application", version: 2 },
    ]);
  });
});

describe("the chain's own key of the state", () => {
  it("Applications cannot read or write the chain's own key", () => {
    const { ledger } = makeLedger(genesis);
    produce(ledger, [change(ledger, [entry(A), entry(B)])]);
    expect(produce(ledger, [utf8("put  x")])).toEqual(["RESERVED_KEY: the empty key is the chain's own"]);
    expect(produce(ledger, [utf8("delete ")])).toEqual(["RESERVED_KEY: the empty key is the chain's own"]);
    expect(produce(ledger, [utf8("copy  seen")])).toEqual(["of the application"]);
    expect(ledger.state.read("seen", "head")).toEqual(utf8("nothing"));
    expect(ledger.state.readRange("", undefined, 10, "head").map(({ key }) => key)).toEqual(["a", "seen", "z"]);
    expect(produce(ledger, [utf8("count  counted")])).toEqual(["of the application"]);
    expect(ledger.state.read("counted", "head")).toEqual(utf8("3"));
  });
});

describe("a change with newcomers [N1]", () => {
  const E = "e".repeat(64);
  const begin = (rules = NEWCOMER_RULES): Ledger =>
    makeLedger({ ...genesis, versions: { rules, application: 1 } }).ledger;
  const propose = (ledger: Ledger, keys: readonly string[], force?: true): string[] =>
    produce(ledger, [
      change(
        ledger,
        keys.map((key) => entry(key)),
        [A, B],
        force,
      ),
    ]);
  const confirmation = (ledger: Ledger): Uint8Array =>
    encodeJoinConfirmation(ledger.head.setsAfter.current, recordOf(ledger));
  const confirm = (ledger: Ledger, author?: string, payload = confirmation(ledger)): string[] =>
    produce(ledger, [payload], 0, author);
  const begun = (ledger: Ledger): readonly string[] | undefined => ledger.head.block.nextConfiguration?.producers;

  it("It begins with the block in which the last of them confirms it, and nobody else can do that", () => {
    const ledger = begin();
    expect([propose(ledger, [A, B, C, D, E]), begun(ledger)]).toEqual([["made"], undefined]);
    expect([undefined, A, D, D].flatMap((author) => confirm(ledger, author))).toEqual([
      "NOT_AWAITED",
      "NOT_AWAITED",
      "made",
      "NOT_AWAITED",
    ]);
    expect([recordOf(ledger).waiting?.awaited, ledger.head.setsAfter.next]).toEqual([[E], undefined]);
    expect([confirm(ledger, E), begun(ledger)]).toEqual([["made"], [A, B, C, D, E]]);
    expect(recordOf(ledger)).toEqual({ changes: 1, producers: [A, B, C, D, E].map((key) => entry(key)), left: [] });
  });

  it("A newcomer has to confirm again if the last confirmation comes much later than its own", () => {
    const ledger = begin();
    const confirmLater = (author: string): string[] =>
      produce(ledger, [confirmation(ledger)], 0, author, CONFIRMATION_TTL_MS);
    propose(ledger, [A, B, C, D, E]);
    confirm(ledger, D);
    expect([confirmLater(E), begun(ledger), recordOf(ledger).waiting?.awaited]).toEqual([["made"], undefined, [D]]);
    expect([confirmLater(D), begun(ledger)]).toEqual([["made"], [A, B, C, D, E]]);
  });

  it("A block whose time is past the expiry of a proposal refuses the proposal", () => {
    const ledger = begin();
    const { proposal, approvals } = decodeProducerChange(change(ledger, [entry(A), entry(B)]));
    const expiring = (expiresAt: number) => encodeProducerChange({ proposal: { ...proposal, expiresAt }, approvals });
    expect(produce(ledger, [expiring(START_TIME + 9), expiring(START_TIME + 10)])).toEqual([
      "PROPOSAL_EXPIRED",
      "made",
    ]);
    expect(produce(begin(NEWCOMER_RULES - 1), [expiring(START_TIME + 10)])).toEqual(["CHANGE_UNDECODABLE"]);
  });

  it("With force it waits only for a quorum of the new set", () => {
    const ledger = begin();
    expect([propose(ledger, [A, D, E], true), begun(ledger)]).toEqual([["made"], undefined]);
    expect([confirm(ledger, E), begun(ledger)]).toEqual([["made"], [A, D, E]]);
  });

  it("Another proposal replaces it and its confirmations, and the set in force withdraws it", () => {
    const ledger = begin();
    propose(ledger, [A, B, D]);
    const earlier = confirmation(ledger);
    propose(ledger, [A, D]);
    expect(confirm(ledger, D, earlier)).toEqual(["NOT_AWAITED"]);
    expect([...propose(ledger, [A, B, C]), ...propose(ledger, [A, B, C])]).toEqual(["made", "NO_CHANGE"]);
    expect([confirm(ledger, D), ledger.head.setsAfter.next]).toEqual([["NOT_AWAITED"], undefined]);
  });

  it("The proposal of an application waits, too, and keeps its confirmations when it is repeated", () => {
    const ledger = begin();
    const proposal = utf8(`propose ${[A, D, E].join()}`);
    expect([produce(ledger, [proposal]), begun(ledger)]).toEqual([["of the application"], undefined]);
    confirm(ledger, D);
    expect(produce(ledger, [proposal])).toEqual([expect.stringContaining("CHANGE_UNDER_WAY")]);
    expect([confirm(ledger, E), begun(ledger)]).toEqual([["made"], [A, D, E]]);
  });

  it("By earlier rules it begins at once, and the later fields do not decode, as in earlier releases", () => {
    const ledger = begin(NEWCOMER_RULES - 1);
    expect([...propose(ledger, [A, D], true), ...confirm(ledger, D)]).toEqual([
      "CHANGE_UNDECODABLE",
      "CHANGE_UNDECODABLE",
    ]);
    expect([propose(ledger, [A, D]), begun(ledger)]).toEqual([["made"], [A, D]]);
  });
});
