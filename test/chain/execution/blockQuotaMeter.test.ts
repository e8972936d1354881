/** Under caps each transaction has a payer, and a cap recovers with time. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { toHex, utf8 } from "../../../base/bytes.ts";
import { BILL_VOUCHERS_MAX, NO_VOUCHER, decodeUsageBill } from "../../../chain/block/usageBill.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { computeFee } from "../../../chain/execution/cost.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { findNextCallTime } from "../../../chain/execution/calls/nextCalls.ts";
import { decodeCap } from "../../../chain/producers/usageCaps.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { validateProposal } from "../../../chain/producers/producerChange.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { computeProposedCaps } from "../../../src/governance/proposedCaps.ts";
import { findEarliestCall, OVERDUE_MS, toOverdueCall } from "../../../src/node/health/overdueCall.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";
import { metered } from "../../fixtures/toyApplication.ts";

const [CAPPED, FREE, OTHER, STRANGER, CODE] = ["1", "2", "3", "4", "c"].map((digit) => digit.repeat(64));
const PRODUCERS = [CAPPED, FREE, OTHER];
const STEPS = 100_000;
const DAY_MS = 86_400_000;

const makeSets = (cap: string) =>
  makeSingleSet(makeConfiguration(PRODUCERS, {}, undefined, { clauses: cap && `cap/${CAPPED}=0,${cap}\n` }));

function openChain(cap: string, { execute, code = CODE, rules = 8 } = {}) {
  const { setting: plain } = makeSetting(testGenesis({ executionOperations: 1_000, executionBytes: 100_000 }));
  const application = { ...metered({ ...plain.application, ...(execute && { execute }) }, () => STEPS), code };
  const setting = { ...plain, application, terms: { code: CODE }, versions: { rules, application: 1 } };
  let sets = makeSets(cap);
  let parent = { header: { height: 0, time: START_TIME }, bill: undefined };
  let nonce = 0;
  /** Makes a block with the due calls, and one transaction for each signer of a voucher; undefined stands for the producer's own. */
  function makeBlock(producer, signers, { afterMs = 1, payload = "put k 1", block, newCap } = {}) {
    const setsBefore = sets;
    if (newCap !== undefined) sets = makeSets(newCap);
    const header = { height: parent.header.height + 1, time: parent.header.time + afterMs };
    const place = { ...header, parentTime: parent.header.time, view: 1, sets, setsBefore };
    const execution = new BlockExecution(setting, { ...place, billing: { producer, parent, block } });
    for (let call; (call = execution.findNextCall());) execution.apply(call.bytes, computeTransactionId(call.bytes), 0);
    const transactions = signers.map(() => makeTransaction(payload, ++nonce, header.time));
    const codes = transactions.map((bytes, index) => {
      const [id, signer] = [computeTransactionId(bytes), signers[index]];
      const voucher = typeof signer === "string" ? { signer, ids: [toHex(id)], signature: new Uint8Array(64) } : signer;
      const applied = execution.apply(bytes, id, 0, undefined, voucher);
      return applied.ok ? "ok" : applied.error.code;
    });
    parent = { header, bill: execution.finish(CODE).bill };
    return { codes, transactions, ...parent, ...decodeUsageBill(parent.bill) };
  }
  return { makeBlock, state: setting.state };
}

it.each([
  ["its own block", CAPPED, undefined],
  ["another's block", FREE, CAPPED],
])("A member's transactions in %s begin only while its cap has room", (_, producer, signer) => {
  const { codes, uses, transactions } = openChain("150000,").makeBlock(producer, [signer, signer, signer, OTHER]);
  expect(codes).toEqual(["ok", "ok", "CAP_REACHED", "ok"]);
  expect(uses).toEqual([{ account: 0, steps: 2 * (STEPS + computeFee(transactions[0])), bytes: 0 }]);
});

it("A member waits until time has paid for what its last transaction took beyond the cap", () => {
  const { makeBlock } = openChain("10000,");
  const codes = [1, 8_900, 300].flatMap((afterMs) => makeBlock(FREE, [CAPPED], { afterMs }).codes);
  expect(codes).toEqual(["ok", "CAP_REACHED", "ok"]);
});

it.each(["0,", ",0"])("The cap %s admits nothing, however long the member has waited", (cap) => {
  expect(openChain(cap).makeBlock(FREE, [CAPPED], { afterMs: 9 * DAY_MS }).codes).toEqual(["CAP_REACHED"]);
});

it("The bytes are those of transaction and receipt, and the growth of the state", () => {
  const execute = (_, state) => (
    state.put("key", new Uint8Array(9)),
    state.put("key", new Uint8Array(997)),
    utf8("done")
  );
  const { makeBlock } = openChain(",2000", { execute });
  const { uses, transactions } = makeBlock(FREE, [CAPPED, CAPPED]);
  const bytes = 2 * (transactions[0].length + 4) + 1_000;
  expect(uses).toEqual([{ account: 0, steps: 0, bytes }]);
  expect(makeBlock(FREE, [], { afterMs: DAY_MS / 4 }).uses[0].bytes).toBe(bytes - 500);
  expect(makeBlock(FREE, [], { afterMs: DAY_MS }).bill).toBeUndefined();
});

it("A forwarded transaction needs a producer's voucher, which a block keeps only if a cap depends on it", () => {
  const { codes, bill } = openChain("0,").makeBlock(FREE, [NO_VOUCHER, STRANGER, OTHER]);
  expect([codes, bill]).toEqual([["NOT_VOUCHED", "NOT_VOUCHED", "ok"], undefined]);
});

it("A block is full with the most vouchers", () => {
  const { codes } = openChain("0,").makeBlock(CAPPED, Array(BILL_VOUCHERS_MAX + 1).fill(FREE));
  expect(codes.slice(-2)).toEqual(["ok", "BLOCK_FULL"]);
});

it("Code that stands in for the named code accepts the bill of a past block", () => {
  const block = openChain("150000,").makeBlock(FREE, [CAPPED]);
  expect(openChain("150000,", { code: STRANGER }).makeBlock(FREE, [undefined], { block }).bill).toEqual(block.bill);
});

it("A call that repeats itself is charged to its member, and slows down to the cap", () => {
  const execute = (_payload, _state, { scheduler }) => (scheduler.schedule("again", 0, "{}"), utf8("done"));
  const { makeBlock, state } = openChain("10000,", { execute });
  let { time } = makeBlock(FREE, [CAPPED]).header;
  for (let calls = 0; calls < 40; calls++)
    ({ time } = makeBlock(FREE, [], { afterMs: findNextCallTime(state) - time }).header);
  // The cap pays for one call in 10 s.
  expect(time - START_TIME).toBeGreaterThan(37 * 10_000);
  expect(time - START_TIME).toBeLessThan(45 * 10_000);
});

it.each(["flexible", "background"])("A backlog of %s calls runs no faster than its member's cap", (kind) => {
  let runs = 0;
  const execute = (_payload, _state, { scheduler, isScheduled }) => {
    if (isScheduled) runs++;
    else for (let key = 0; key < 60; key++) scheduler.schedule(`${key}`, 0, "{}", { kind });
    return utf8("done");
  };
  const { makeBlock, state } = openChain("10000,", { execute });
  let { time } = makeBlock(FREE, [CAPPED]).header;
  while (findNextCallTime(state) < Infinity)
    ({ time } = makeBlock(FREE, [], { afterMs: Math.max(1, findNextCallTime(state) - time) }).header);
  expect(runs).toBe(60);
  // The cap pays for one call in 10 s, and the calls of one block can overdraw it.
  expect(time - START_TIME).toBeGreaterThan((60 - 33) * 10_000);
});

it("A changed cap begins unused, and one that a proposal leaves alone keeps its use", () => {
  const { makeBlock } = openChain("1000,");
  const codes = [undefined, "1000,", "999,"].flatMap((newCap) => makeBlock(FREE, [CAPPED], { newCap }).codes);
  expect(codes).toEqual(["ok", "CAP_REACHED", "ok"]);
});

it("A call repeats itself once a day under a cap of zero, and goes on when that is raised", () => {
  const execute = (_payload, _state, { scheduler }) => (scheduler.schedule("again", 0, "{}"), utf8("done"));
  const { makeBlock, state } = openChain("10000000,", { execute });
  let { time } = makeBlock(FREE, [CAPPED]).header;
  const findPauseMs = (newCap: string): number => {
    ({ time } = makeBlock(FREE, [], { afterMs: findNextCallTime(state) - time, newCap }).header);
    return findNextCallTime(state) - time;
  };
  expect(["0,", "0,", "10000000,"].map(findPauseMs)).toEqual([DAY_MS, DAY_MS, 1_000]);
});

it.each([
  ["is raised", ",1000000000", 8, true],
  ["is removed", "", 8, true],
  ["becomes zero", ",0", 8, false],
  ["stays", ",1", 8, false],
  ["is raised under rules 7", ",1000000000", 7, false],
])("Calls that a cap holds back are overdue until it has room: the cap %s", async (_, newCap, rules, resumes) => {
  const lanes = fc.array(fc.constantFrom("flexible", "background"), { minLength: 1, maxLength: 40, size: "max" });
  const property = fc.property(lanes, fc.integer({ min: 2_000, max: DAY_MS / 2 }), (kinds, afterMs) => {
    let runs = 0;
    const execute = (_payload, _state, { scheduler, runningCall }) => {
      if (runningCall === undefined)
        for (const [n, kind] of kinds.entries()) scheduler.schedule(`${n}`, 0, "{}", { kind, party: `${n}` });
      else if (runningCall.key.startsWith("held")) runs++;
      else scheduler.schedule(`held${runningCall.key}`, 0, "{}", { kind: kinds[runningCall.key] });
      return utf8("done");
    };
    const { makeBlock, state } = openChain(",1", { execute, rules });
    /** Runs the calls of the next minute, and returns why the first of the others is overdue. */
    const settle = ({ header: { time } }) => {
      while (findNextCallTime(state) < time + OVERDUE_MS) ({ time } = makeBlock(FREE, [], { afterMs: 1_000 }).header);
      return toOverdueCall(findEarliestCall(state, time), time + 1_000)?.cause;
    };
    expect([settle(makeBlock(FREE, [CAPPED])), runs]).toEqual(["cap", 0]);
    expect([settle(makeBlock(FREE, [], { afterMs, newCap })), runs]).toEqual(
      resumes ? [undefined, kinds.length] : ["cap", 0],
    );
  });
  await fc.assert(property, { numRuns: 10 });
});

it("A proposal that changes a cap keeps the account that waiting calls name", () => {
  const producers = [{ key: CAPPED, name: "capped" }];
  const terms = { private: true, clauses: `cap/${CAPPED}=7,1000,\n` };
  const now = { producers, terms, changes: 3, versions: { rules: 7 } };
  expect(computeProposedCaps(now, producers, { capRate: ["capped=0"] }).get(CAPPED)?.account).toBe(7);
  const swap = { capRate: ["capped=none"], capBytes: ["capped=1k"] };
  expect(computeProposedCaps(now, producers, swap).get(CAPPED)?.account).toBe(7);
});

it.each(["", "1", "1,,", ",1,1", "1,1", "1,-1,", "1,01,", "1,1e3,", "1,1.5,", "1,1,1,1", `1,${"9".repeat(16)},`])(
  "The text %j is no cap",
  (text) => expect(decodeCap(text)).toBeUndefined(),
);

it.each([
  ["on a private chain is valid", {}, true],
  ["under rules 6 is invalid, as in 0.4.0", { rules: 6 }, false],
  ["on an open chain is invalid", { isPrivate: false }, false],
  ["of a node that is no producer is invalid", { capped: [STRANGER] }, false],
  ["with the account of another is invalid", { capped: [CAPPED, FREE] }, false],
])("A proposed cap %s", (_, { rules = 7, isPrivate = true, capped = [CAPPED] }, isValid) => {
  const configuration = makeConfiguration(PRODUCERS);
  const base = { ...testGenesis(), configuration, versions: { rules, application: 1 }, changes: 0, time: 0 };
  const proposal = {
    base: configuration.hash,
    changesBefore: 0,
    producers: PRODUCERS.map((key) => ({ key, name: "", address: "" })),
    private: isPrivate,
    clauses: capped.map((key) => `cap/${key}=0,5,\n`).join(""),
  };
  expect(validateProposal(proposal, base)).toMatchObject(isValid ? { ok: true } : { error: "CLAUSE_INVALID" });
});
