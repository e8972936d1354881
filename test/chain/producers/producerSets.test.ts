import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { assembleBlock, encodeBody } from "../../../chain/block/block.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import {
  decodeProducerSets,
  encodeProducerSets,
  hasMajority,
  isMember,
  makeJointSets,
  computeMajorityWatermark,
  type ProducerSets,
  makeSingleSet,
} from "../../../chain/producers/producerSets.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { NEWCOMER_RULES } from "../../../chain/versions.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { fakeSignature, KEYS, makeTransaction, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

/** Under these rules, a change with newcomers begins in the block of its proposal. */
const genesis = { ...testGenesis(), versions: { rules: NEWCOMER_RULES - 1, application: 1 } };
const [A, B, C, D, E] = KEYS as [string, string, string, string, string];
const NEW = makeConfiguration([B, C, D, E]);

interface Made {
  readonly irreversibleHeight?: number;
  readonly closing?: boolean;
  readonly transactions?: readonly string[];
}

let nonce = 0;

/** Produces a block on the head. */
function produce(ledger: Ledger, { irreversibleHeight = 0, closing = false, transactions = [] }: Made = {}) {
  const { head } = ledger;
  const time = START_TIME + 10 + head.height;
  ledger.startBlock({ view: head.height + 1, time, producer: A, irreversibleHeight, closing });
  const codes = transactions.map((payload) => {
    const bytes = makeTransaction(payload, nonce++);
    const pushed = ledger.blockBuilder?.pushTransaction(bytes, computeTransactionId(bytes));
    return (pushed?.ok && decodeFailure(pushed.value)?.message.split(":")[0]) || "ok";
  });
  const node = ledger.finishBlock(fakeSignature);
  settle(ledger);
  return { node, codes };
}

const PROPOSE = `propose ${NEW.producers.join(",")}`;
const namesOf = ({ current, next }: ProducerSets): string[] =>
  [current, next?.configuration].flatMap((set) => (set === undefined ? [] : [set.producers.join()]));

describe("producer sets along a chain (docs/design/protocol.md, section 4)", () => {
  it("Both sets vote between the proposing block and the first that declares it irreversible [S10]", () => {
    const { ledger } = makeLedger(genesis);
    const old = genesis.configuration;
    const before = produce(ledger).node;
    const proposing = produce(ledger, { transactions: [PROPOSE] }).node;
    const joint = produce(ledger, { irreversibleHeight: proposing.height - 1 }).node;
    const ending = produce(ledger, { irreversibleHeight: proposing.height }).node;
    const after = produce(ledger).node;
    const [single, both] = [[old.producers.join()], [old.producers.join(), NEW.producers.join()]];
    expect([before, proposing, joint, ending, after].map(({ sets }) => namesOf(sets))).toEqual([
      single,
      single,
      both,
      both,
      [NEW.producers.join()],
    ]);
    expect(proposing.block.header.nextConfiguration).toBe(NEW.hash);
    expect(proposing.block.nextConfiguration).toEqual(NEW);
    // The block that ends the change is the last one of its view.
    expect([joint, ending, after].map(({ block }) => block.header.closing)).toEqual([false, true, false]);
    const hashes = [proposing, joint, ending, after].map(({ block }) => block.header.configuration);
    expect(hashes).toEqual([old.hash, makeJointSets(old, NEW, 0).hash, makeJointSets(old, NEW, 0).hash, NEW.hash]);
    expect(proposing.sets).toBe(before.sets);
    expect(ending.sets).toBe(joint.sets);
  });

  it("Only one change is possible at a time, and only to another set", () => {
    const { ledger } = makeLedger(genesis);
    const refused = produce(ledger, {
      transactions: [`propose ${A},${B},${C}`, `propose ${A},${A}`, "propose ", PROPOSE, `propose ${A}`],
    });
    expect(refused.codes.slice(0, 2)).toEqual(["NO_CHANGE", "NO_PRODUCER_SET"]);
    expect(refused.codes.slice(3)).toEqual(["ok", "CHANGE_UNDER_WAY"]);
    expect(refused.node.block.nextConfiguration).toEqual(NEW);
    expect(produce(ledger, { transactions: [`propose ${A}`] }).codes).toEqual(["CHANGE_UNDER_WAY"]);
    const ending = produce(ledger, { irreversibleHeight: 1, transactions: [`propose ${A}`] });
    expect(ending.codes).toEqual(["CHANGE_UNDER_WAY"]);
    expect(produce(ledger, { transactions: [`propose ${A}`] }).codes).toEqual(["ok"]);
  });

  it("The proposal of a failed transaction does not count", () => {
    const { ledger } = makeLedger(genesis);
    const { node, codes } = produce(ledger, { transactions: [`${PROPOSE};fail NO`, "put a 1"] });
    expect(codes).toEqual(["NO", "ok"]);
    expect([node.block.header.nextConfiguration, node.setsAfter.next]).toEqual([undefined, undefined]);
  });

  it("A header must name the sets that follow from its parent, and the proposal that execution gives", () => {
    const { ledger } = makeLedger(genesis);
    const proposing = produce(ledger, { transactions: [PROPOSE] }).node;
    const ending = produce(ledger, { irreversibleHeight: 1 }).node;
    const second = makeConfiguration([A]);
    const judged = (fields: Partial<Header>, body = ending.block.body): string => {
      const other = makeLedger(genesis).ledger;
      expect(other.add(proposing.block).kind).toBe("added");
      settle(other);
      const headerBytes = headerMessage.encode({ ...ending.block.header, ...fields });
      const block = assembleBlock(headerBytes, fakeSignature(sha256Hex(headerBytes)), body);
      if (!block.ok) return "field" in block.error ? block.error.field : block.error.code;
      const outcome = other.add(block.value);
      if (outcome.kind === "rejected") return outcome.reason.code;
      settle(other);
      return other.get(block.value.id)?.invalid?.code ?? "valid";
    };
    const withSet = encodeBody(ending.block.body, { nextConfiguration: second });
    expect(judged({})).toBe("valid");
    expect(judged({ configuration: genesis.configuration.hash })).toBe("WRONG_CONFIGURATION");
    expect(judged({ configuration: NEW.hash })).toBe("WRONG_CONFIGURATION");
    expect(judged({ closing: false })).toBe("CHANGE_NOT_CLOSED");
    expect(judged({ closing: false, irreversibleHeight: 0 })).toBe("valid");
    expect(judged({ nextConfiguration: second.hash }, withSet)).toBe("CHANGE_UNDER_WAY");
    expect(judged({ nextConfiguration: second.hash })).toBe("nextConfiguration");
    expect(judged({}, withSet)).toBe("nextConfiguration");
    const { ledger: fresh } = makeLedger(genesis);
    const plain = produce(fresh).node;
    const claims = headerMessage.encode({ ...plain.block.header, nextConfiguration: second.hash });
    const unproposed = assembleBlock(
      claims,
      fakeSignature(sha256Hex(claims)),
      encodeBody(plain.block.body, { nextConfiguration: second }),
    );
    if (!unproposed.ok) throw new Error(unproposed.error.code);
    const { ledger: judge } = makeLedger(genesis);
    judge.add(unproposed.value);
    settle(judge);
    expect(judge.get(unproposed.value.id)?.invalid).toMatchObject({ code: "EXECUTION_DIFFERS" });
  });

  it("Sets are found by hash: those of known blocks, former ones up to their last height, and proposed ones", () => {
    const { ledger } = makeLedger(genesis);
    const old = genesis.configuration;
    const proposing = produce(ledger, { transactions: [PROPOSE] }).node;
    const both = makeJointSets(old, NEW, 1);
    expect(ledger.producerSets.findProducerSets(both.hash, 9)).toBe(proposing.setsAfter);
    expect(ledger.producerSets.findProducerSets(NEW.hash, 9)).toBeUndefined();
    expect(ledger.isProducer(E)).toBe(true);
    ledger.commit(proposing);
    expect(ledger.producerSets.findProducerSets(NEW.hash, 9)?.current).toEqual(NEW);
    const ending = produce(ledger, { irreversibleHeight: 1 }).node;
    const after = produce(ledger, { irreversibleHeight: 1 }).node;
    ledger.commit(after);
    // Blocks that the former sets certified are still in memory.
    for (const { hash } of [old, both]) {
      expect(ledger.producerSets.findProducerSets(hash, 9)).toBeUndefined();
      expect(ledger.isFormerProducerSet(hash)).toBe(true);
    }
    expect(ledger.isFormerProducerSet(NEW.hash)).toBe(false);
    settle(ledger);
    ledger.pruneBelow(after);
    expect(ledger.producerSets.findProducerSets(NEW.hash, 9)).toBe(after.sets);
    expect(ledger.producerSets.findProducerSets(both.hash, ending.height)).toBe(ending.sets);
    expect(ledger.producerSets.findProducerSets(both.hash, ending.height + 1)).toBeUndefined();
    expect(ledger.producerSets.findProducerSets(old.hash, proposing.height)?.current).toEqual(old);
    expect(ledger.producerSets.findProducerSets(old.hash, proposing.height + 1)).toBeUndefined();
    expect(ledger.isProducer(A)).toBe(true);
  });
});

describe("counting votes", () => {
  it("During a change a majority of each set is needed, and other keys do not count [S10] [S11]", () => {
    const sets = makeJointSets(makeConfiguration([A, B, C]), makeConfiguration([C, D]), 1);
    const majority = (...keys: string[]): boolean => hasMajority(sets, (key) => keys.includes(key));
    expect([majority(A, B), majority(C, D), majority(A, C, D), majority(A, B, D), majority(A, B, E)]).toEqual([
      false,
      false,
      true,
      false,
      false,
    ]);
    expect(computeMajorityWatermark(sets, (key) => ({ [A]: 5, [B]: 4, [C]: 3, [D]: 9 })[key] ?? 0)).toBe(3);
    expect(sets.members).toEqual([A, B, C, D]);
    expect(isMember(sets, E)).toBe(false);
  });

  it("Stored producer sets are read back unchanged", async () => {
    const set = fc.uniqueArray(fc.constantFrom(...KEYS), { minLength: 1, maxLength: 5 }).map(makeConfiguration);
    await fc.assert(
      fc.property(set, fc.option(set), fc.nat(), (current, next, height) => {
        const sets = next === null ? makeSingleSet(current) : makeJointSets(current, next, height);
        expect(decodeProducerSets(encodeProducerSets(sets))).toEqual(sets);
      }),
      { numRuns: 50 },
    );
    expect(decodeProducerSets(new Uint8Array([1]))).toBeUndefined();
  });
});
