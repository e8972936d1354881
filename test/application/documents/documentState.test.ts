import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { readDocumentState, toStateKey } from "../../../src/application/documents/documentState.ts";

const HASH = "ab".repeat(32);
const ID = `north-${HASH}`;
const FILE = { root: HASH, bytes: 10, by: "north" };
const RECORD = {
  by: "north",
  about: "",
  hash: HASH,
  size: 1,
  files: [FILE, FILE],
  recipients: [{ organisation: "north", file: 1 }],
  change: 1,
};

function read(...entries) {
  const rows = entries.map(([collection, key, value]) => ({
    key: toStateKey(collection, key),
    value: utf8(JSON.stringify(value)),
  }));
  return readDocumentState({
    get: (key) => rows.find((row) => row.key === key)?.value,
    range: (start, end, limit) => rows.filter(({ key }) => key >= start && key < end).slice(0, limit),
  });
}

test("A malformed record counts as absent, so it names no path and erases nothing", () => {
  expect(read(["documentRecords", ID, RECORD]).findRecord(ID)).toEqual(RECORD);
  expect(read(["documentRecords", "../a", RECORD]).findRecord("../a")).toBeUndefined();
  const files = [
    null,
    { ...FILE, root: "../a" },
    { ...FILE, bytes: 0 },
    { ...FILE, bytes: 2 ** 31 },
    { ...FILE, by: "/" },
  ];
  const changes = [
    ...files.map((file) => ({ files: [file, FILE] })),
    { files: [FILE] },
    { recipients: [null] },
    { erased: true },
  ];
  for (const value of [null, 1, [], ...changes.map((change) => ({ ...RECORD, ...change }))])
    expect(read(["documentRecords", ID, value]).findRecord(ID), JSON.stringify(value)).toBeUndefined();
});

test("A feed has one organisation's rows after the cursor, and a malformed row does not stop it", () => {
  const state = read(
    ["documentChanges", ["north", 1], { id: ID }],
    ["documentChanges", ["north", 2], null],
    ["documentChanges", ["north", 10], { id: ID }],
    ["documentChanges", ["north-east", 3], { id: ID }],
  );
  expect(state.listChanges("north", 1, 9)).toEqual([
    { change: 2, id: "" },
    { change: 10, id: ID },
  ]);
});

test("A replaced key has no organisation, and a removed organisation has no accounts and no nodes", () => {
  const replaced = "cd".repeat(32);
  const entries = [
    ...[HASH, replaced].map((key) => ["authorNames", key, { name: "north/ann" }]),
    ["namedAccounts", "north/ann", { organisation: "north", keys: [HASH] }],
    ["documentNodes", "north", { nodes: [HASH] }],
  ];
  const ask = (state) => [state.findOrganisation(HASH), state.findOrganisation(replaced), state.listNodes("north")];
  expect(ask(read(...entries, ["organisations", "north", {}]))).toEqual(["north", undefined, [HASH]]);
  expect(ask(read(...entries))).toEqual([undefined, undefined, []]);
});
