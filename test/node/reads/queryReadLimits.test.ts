import { expect, test } from "vitest";
import { StoredCollection } from "../../../src/application/collection.ts";
import { withQueryReadLimits } from "../../../src/node/reads/queryReadLimits.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";

const KEPT = { indexes: { parity: (value: number) => value % 2 }, isCounted: false };
const stored = new MemoryState();
const writing = Object.assign(Object.create(stored), {
  get: () => undefined,
  put: (key: string, value: Uint8Array) => stored.apply([{ key, value }]),
});
const written = new StoredCollection<number, number>("numbers", writing, KEPT);
for (let number = 0; number <= 10_000; number++) written.set(number, number);

const numbers = () =>
  new StoredCollection<number, number, { parity: number }>("numbers", withQueryReadLimits(stored), KEPT);
const TOO_LARGE = expect.objectContaining({ code: "QUERY_TOO_LARGE" });

test.each<[string, (limit: number) => readonly unknown[]]>([
  ["in order", (limit) => [...numbers().values({ limit })]],
  ["up to a key", (before) => [...numbers().values({ before })]],
  ["through an index", (limit) => [...(numbers().by("parity") as StoredCollection<number, number>).values({ limit })]],
  ["one by one", (length) => Array.from({ length }, numbers().has.bind(numbers(), 1))],
  ["that do not exist", (length) => Array.from({ length }, numbers().has.bind(numbers(), -1))],
])("A query may read 10,000 entries %s, and no more", (_, read) => {
  expect(read(10_000)).toHaveLength(10_000);
  expect(() => read(10_001)).toThrow(TOO_LARGE);
});

test("A query may read 64 MiB, and nothing is read after that", () => {
  const value = new Uint8Array(1024 * 1024);
  let reads = 0;
  const state = withQueryReadLimits({ get: () => (reads++, value), range: () => [] });
  for (let read = 0; read < 64; read++) state.get("a\0");
  for (let attempt = 0; attempt < 3; attempt++) expect(() => state.get("a\0")).toThrow(TOO_LARGE);
  expect(reads).toBe(65);
});
