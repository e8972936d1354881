/** Outcomes of transactions in earlier chains: they are written to a file once, and looked up there. */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { encodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { EMPTY_FRONTIER } from "../../../chain/history/merkle.ts";
import { encodeSnapshotParts } from "../../../chain/snapshot.ts";
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import {
  PredecessorOutcomeCollector,
  PredecessorTransactions,
} from "../../../src/node/reads/predecessorTransactions.ts";
import { FIRST_STATE_FILE } from "../../../src/directory/genesisStateFile.ts";
import { writeStoredSnapshot } from "../../../src/storage/storedSnapshot.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();

const idOf = (name: string): Uint8Array => sha256(utf8(name));
const CHAINS = ["ab".repeat(32), "cd".repeat(32)] as const;
const DONE = utf8("done");

function store(value: Uint8Array): Parameters<typeof PredecessorTransactions.open> {
  const dir = mkdtempSync(join(root, "node"));
  const anchor = {
    header: new Uint8Array(100),
    firstHeight: 1,
    deleted: { frontier: EMPTY_FRONTIER, genesisPath: [] },
    producerSets: [],
  };
  const entries = [
    { key: new Uint8Array(0), value },
    { key: utf8("of the application"), value: new Uint8Array(3_000_000) },
  ];
  const place = { height: 1, id: CHAINS[0], firstHeight: 1, time: 1 };
  const state = writeStoredSnapshot(
    join(dir, FIRST_STATE_FILE),
    place,
    encodeSnapshotParts(anchor, entries),
    () => true,
  )!;
  return [dir, { chainId: "", height: 1, id: "", applicationHeight: 1, state }];
}

const stored = (value: Uint8Array) => PredecessorTransactions.open(...store(value));

test("each of many earlier transactions is found with its place and receipt", () => {
  const collector = new PredecessorOutcomeCollector(CHAINS[0]);
  const failure = encodeFailure({ code: "TRANSACTION_FAILED", message: "NO_FUNDS: none" });
  const size = 20_000;
  for (const height of [3, 2, 1]) {
    const ids = Array.from({ length: size }, (_, index) => idOf(`${height}.${index}`));
    const receipts = ids.map((_, index) => (index === 7 ? failure : index === 8 ? new Uint8Array(5_000) : DONE));
    expect(collector.add(height, concatBytes(...ids), height === 1 ? undefined : receipts)).toBe(true);
  }
  const earlier = stored(collector.encode(77))!;
  expect([earlier.since, earlier.count]).toEqual([77, 3 * size]);
  const found = (height: number, index: number) => {
    const { chainId, place, receipt } = earlier.find(idOf(`${height}.${index}`))!;
    expect([chainId, place]).toEqual([CHAINS[0], { height, index }]);
    return receipt && Uint8Array.from(receipt);
  };
  for (const index of [0, 6, 9, 12_345, size - 1]) expect(found(3, index)).toEqual(DONE);
  expect([found(2, 7), found(2, 8), found(1, 7)]).toEqual([failure, undefined, undefined]);
  expect(earlier.find(idOf(`3.${size}`))).toBeUndefined();
});

test("a chain that continues a continued chain knows the transactions of both", () => {
  const first = new PredecessorOutcomeCollector(CHAINS[0]);
  first.add(9, idOf("first"), [DONE]);
  const second = new PredecessorOutcomeCollector(CHAINS[1]);
  second.add(4, idOf("second"), [DONE]);
  expect(second.addInheritedOutcomes(stored(first.encode(0))!)).toBe(true);
  const both = stored(second.encode(0))!;
  expect(both.find(idOf("first"))).toMatchObject({ chainId: CHAINS[0], place: { height: 9, index: 0 } });
  expect(both.find(idOf("second"))).toMatchObject({ chainId: CHAINS[1], place: { height: 4, index: 0 } });
});

test("many inherited transactions fit into a small heap", () => {
  const [first, count] = [new PredecessorOutcomeCollector(CHAINS[0]), 300_000];
  first.add(1, randomBytes(32 * count), undefined);
  const module = new URL("../../../src/node/reads/predecessorTransactions.ts", import.meta.url);
  const script = `const { PredecessorOutcomeCollector, PredecessorTransactions } = await import("${module.href}");
    const earlier = PredecessorTransactions.open(...${JSON.stringify(store(first.encode(0)))});
    console.log(new PredecessorOutcomeCollector("").addInheritedOutcomes(earlier) && String(earlier.count));`;
  const flags = ["--max-old-space-size=64", "--input-type=module", "--eval", script];
  expect(spawnSync(process.execPath, flags, { encoding: "utf8" }).stdout).toBe(`${count}\n`);
});

test("the collector takes no more transactions than fit into one entry of the state", () => {
  const collector = new PredecessorOutcomeCollector(CHAINS[0]);
  const ids = new Uint8Array(32 * 1_000_000);
  expect([collector.add(2, ids, undefined), collector.add(1, ids, undefined)]).toEqual([true, false]);
});

test("the first state of an earlier release has no earlier transactions", () => {
  expect(stored(Uint8Array.of(8, 1))).toBeUndefined();
});
