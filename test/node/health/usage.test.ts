/** The sums of who uses the chain, and the verdicts on a busy chain and its disks. */
import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { SCHEDULED_EXPIRY } from "../../../chain/block/scheduledCall.ts";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { computeFee } from "../../../chain/execution/cost.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { reportShape } from "../../../consensus/gossip/messages.ts";
import { DiskLatencyMonitor } from "../../../src/node/health/diskLatencyMonitor.ts";
import { attributeStepsToMembers, listTopPayersForReport } from "../../../src/node/usage/memberUsage.ts";
import { SaturationDetector } from "../../../src/node/usage/saturationDetector.ts";
import { AUTHORS_MAX, listTopConsumers, UsageWindow } from "../../../src/node/usage/usageWindow.ts";

const NOW = 1_000_000;
const makeKey = (n: number): string => n.toString(16).padStart(4, "0").repeat(16);
const [A, B] = [makeKey(0xaaaa), makeKey(0xbbbb)];

function makeTransaction(author?: string): Uint8Array {
  const signed = author !== undefined && { author, signature: new Uint8Array(64) };
  return encodeTransaction({ payload: utf8("x"), nonce: new Uint8Array(16), expiresAt: NOW, ...signed });
}

function makeBlock(all: readonly Uint8Array[], transactionSteps: readonly number[] = [], time = NOW): BlockNode {
  const block = { header: { time, producer: A }, transactions: encodeList(all) };
  return { block, execution: { transactionSteps } } as unknown as BlockNode;
}

test("A block counts with its fees and steps for a minute after its own time", () => {
  const window = new UsageWindow(() => ["open", "close"]);
  const [signed, plain] = [makeTransaction(B), makeTransaction()];
  const [heavy, light] = [computeFee(signed) + 1_000, computeFee(plain)];
  window.addBlock(makeBlock([signed, plain], [1_000]), [B], NOW);
  window.addBlock(makeBlock([signed], [], NOW - 61_000), [B], NOW);
  expect(Object.fromEntries(window.sum("payers", NOW))).toEqual({ [B]: heavy, unknown: light });
  expect(Object.fromEntries(window.sum("authors", NOW))).toEqual({ [B]: heavy, "": light });
  expect(window.sum("operations", NOW).get("open")).toBe((heavy + light) / 2);
  expect(window.sum("leaders", NOW + 59_000).get(A)).toBe(heavy + light);
  expect(window.sum("leaders", NOW + 61_000).size).toBe(0);
});

test("A call that the chain runs itself counts as scheduled, and neither as unknown nor as unsigned", () => {
  const window = new UsageWindow(() => ["migrate"]);
  const call = encodeTransaction({ payload: utf8("x"), nonce: new Uint8Array(16), expiresAt: SCHEDULED_EXPIRY });
  const steps = computeFee(call);
  window.addBlock(makeBlock([call]), [], NOW);
  expect(listTopConsumers(window.sum("authors", NOW), 1)).toEqual([["scheduled", steps]]);
  const report = listTopPayersForReport(window.sum("payers", NOW));
  expect([...attributeStepsToMembers(window.sum("leaders", NOW), () => report, [A])]).toEqual([["scheduled", steps]]);
});

test("The heaviest author is found among thousands, in bounded memory", () => {
  const window = new UsageWindow(() => ["put"]);
  const all = Array.from({ length: 5_000 }, (_, n) => makeTransaction(n % 20 === 0 ? B : makeKey(n)));
  window.addBlock(makeBlock(all), undefined, NOW);
  const authors = window.sum("authors", NOW);
  expect(authors.size).toBeLessThan(AUTHORS_MAX);
  expect(listTopConsumers(authors, 1)).toEqual([[B, 250 * computeFee(makeTransaction(B))]]);
});

test("Few of many plain writes are parsed, and they stand for all", () => {
  let [parsed, drawn] = [0, 0];
  const window = new UsageWindow(
    () => (parsed++, ["put"]),
    () => (drawn++ % 1_000) / 1_000,
  );
  const plain = makeTransaction();
  window.addBlock(makeBlock(Array.from({ length: 50_000 }, () => plain)), undefined, NOW);
  expect(parsed).toBeLessThan(2_000);
  expect(window.sum("operations", NOW).get("put")! / (50_000 * computeFee(plain))).toBeCloseTo(1, 1);
});

test.each([
  ["is missing", undefined, { unknown: 100 }],
  ["has only zeros", { [B]: 0 }, { unknown: 100 }],
  ["is a little old", { [A]: 18, [B]: 72 }, { [A]: 20, [B]: 80 }],
  ["accounts for a small part", { [B]: 10 }, { [B]: 10, unknown: 90 }],
  ["exaggerates", { [B]: 1e15 }, { [B]: 100 }],
  ["names strangers", { [makeKey(1)]: 50, unproven: 50 }, { unknown: 50, unproven: 50 }],
])("A leader's blocks keep their total if its report %s", (_, payers, expected) => {
  const included = payers && listTopPayersForReport(new Map(Object.entries(payers)));
  expect(Object.fromEntries(attributeStepsToMembers(new Map([[A, 100]]), () => included, [A, B]))).toEqual(expected);
});

test("The report of a leader with 200 payers is short and readable", () => {
  const payers = listTopPayersForReport(new Map(Array.from({ length: 200 }, (_, n) => [makeKey(n), 1e9])));
  const included = { payers };
  expect(payers.at(-1)).toEqual({ payer: "unknown", steps: 185e9 });
  expect(JSON.stringify(included).length).toBeLessThan(800);
  expect(reportShape.read({ at: 1, name: "", version: "", height: 1, problems: [], included })).toMatchObject({
    included,
  });
});

test("A chain is saturated while it commits and has a backlog for seconds", () => {
  const saturation = new SaturationDetector();
  const pass = (seconds: number, passedOverMs: number | undefined, isFull = false): boolean => {
    for (let left = seconds; left > 0; left--) {
      if (passedOverMs !== undefined) saturation.onCommitted(passedOverMs);
      if (isFull) saturation.onMempoolFull();
      saturation.sample();
    }
    return saturation.isSaturated;
  };
  expect([pass(10, 50), pass(10, undefined, true), pass(2, 3_000)]).toEqual([false, false, false]);
  expect([pass(1, 3_000), pass(10, 50), pass(3, 50, true)]).toEqual([true, false, true]);
});

const [CALM, BUSY, PAUSED] = [
  { idle: 900, active: 100 },
  { idle: 0, active: 1_000 },
  { idle: 1_300, active: 100 },
];

test.each([
  ["a slow write of a calm process", CALM, [2, 400], 400],
  ["only the fastest write of a busy process", BUSY, [2, 400], 2],
  ["only the fastest write of a paused process", PAUSED, [2, 400], 2],
  ["writes of a busy process that are all slow", BUSY, [300, 400], 300],
])("The disk answers for %s", (_, loop, writes, expected) => {
  const watch = new DiskLatencyMonitor(1_000);
  for (const ms of writes) watch.onStored(ms);
  watch.sample(loop, true);
  expect(watch.diskMs).toBe(expected);
  for (let left = 30; left > 0; left--) watch.sample(CALM, false);
  expect(watch.diskMs).toBe(0);
});

test("A write that hangs counts until it ends", () => {
  const watch = new DiskLatencyMonitor(1_000);
  for (let left = 5; left > 0; left--) watch.sample(CALM, true);
  expect(watch.diskMs).toBe(4_000);
  watch.onPersisted();
  expect(watch.diskMs).toBe(0);
});

test("A member at its cap does not make the chain saturated", () => {
  const saturation = new SaturationDetector();
  for (let second = 0; second < 10; second++) {
    saturation.onCommitted(2_000);
    saturation.onMempoolFull(true);
    saturation.sample();
  }
  expect(saturation.isSaturated).toBe(false);
});
