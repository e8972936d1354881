import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { HARD_LIMITS } from "../../chain/constants.ts";
import {
  DEFAULT_LIMITS,
  genesisSchema,
  parseGenesis,
  parseGenesisText,
  readGenesisFile,
  toGenesis,
} from "../../src/directory/genesisFile.ts";
import { nodeKeyFromSeed } from "../../src/directory/keys.ts";
import { listSchemaFields } from "../../src/directory/zodIssue.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();

const KEYS = [1, 2].map((fill) => nodeKeyFromSeed(new Uint8Array(32).fill(fill)).publicKey);
const producer = (index: number, changes: object = {}) => ({
  name: `node${index}`,
  key: KEYS[index],
  address: `10.0.0.${index + 1}:26600`,
  ...changes,
});

const VALUE = {
  name: "example",
  time: 1_767_225_600_000,
  engine: "raft",
  producers: [producer(0), producer(1)],
  application: { name: "kv", initialState: { a: "b" } },
  limits: { expiryAheadMs: 30_000 },
};

function parsed(value: unknown) {
  const genesis = parseGenesis(value);
  if (!genesis.ok) throw new Error(genesis.error.message);
  return genesis.value;
}

test("Limits that the file leaves out have their defaults", () => {
  const { limits } = parsed(VALUE);
  expect(limits).toEqual({ ...DEFAULT_LIMITS, expiryAheadMs: 30_000 });
  const { limits: _, ...rest } = VALUE;
  expect(parsed(rest).limits).toEqual(DEFAULT_LIMITS);
});

test("The chain id is the SHA-256 of the written value in canonical JSON", () => {
  const canonical =
    `{"application":{"initialState":{"a":"b"},"name":"kv"},"engine":"raft","limits":{"expiryAheadMs":30000},"name":"example",` +
    `"producers":[{"address":"10.0.0.1:26600","key":"${KEYS[0]}","name":"node0"},{"address":"10.0.0.2:26600","key":"${KEYS[1]}","name":"node1"}],` +
    `"time":1767225600000}`;
  const chainId = createHash("sha256").update(canonical).digest("hex");
  expect(parsed(VALUE).chainId).toBe(chainId);
  const reordered = JSON.stringify(Object.fromEntries(Object.entries(VALUE).toReversed()), null, 4);
  const again = parseGenesisText(reordered);
  expect(again.ok && again.value.chainId).toBe(chainId);
  expect(parsed({ ...VALUE, limits: { ...VALUE.limits, signaturesRequired: false } }).chainId).not.toBe(chainId);
});

test("A new kind of limit does not change the chain id of a genesis without it", () => {
  const { chainId, limits } = parsed(VALUE);
  expect(limits).toMatchObject({ executionOperations: 100_000, executionBytes: 64 * 1024 * 1024 });
  expect(limits.producerApproval).toBe("quorum");
  const anyProducer = parsed({ ...VALUE, limits: { ...VALUE.limits, producerApproval: "anyProducer" } });
  expect(anyProducer.limits.producerApproval).toBe("anyProducer");
  expect(anyProducer.chainId).not.toBe(chainId);
  const written = parsed({ ...VALUE, limits: { ...VALUE.limits, executionOperations: 5 } });
  expect(written.limits.executionOperations).toBe(5);
  expect(written.chainId).not.toBe(chainId);
});

test("The order of the producers in the file is that of the chain", () => {
  const genesis = toGenesis(parsed(VALUE));
  expect(genesis).toMatchObject({ name: "example", time: VALUE.time, engine: "raft", initialState: { a: "b" } });
  expect(genesis.configuration.producers).toEqual(KEYS);
});

const CONTINUES = {
  chainId: "ab".repeat(32),
  height: 7,
  id: "cd".repeat(32),
  applicationHeight: 7,
  state: { parts: 1, root: "ef".repeat(32) },
};

test("A chain begins with the rules that its genesis names, or with the first ones", () => {
  expect(toGenesis(parsed({ ...VALUE, rules: 3 })).versions).toEqual({ rules: 3, application: 1 });
  expect(toGenesis(parsed(VALUE)).versions).toEqual({ rules: 1, application: 1 });
});

test("A chain that continues another one has no initial state, and another chain id", () => {
  const { initialState: _, ...application } = VALUE.application;
  const genesis = parsed({ ...VALUE, application, continues: CONTINUES });
  expect(toGenesis(genesis)).toMatchObject({ continues: CONTINUES, initialState: undefined });
  expect(genesis.chainId).not.toBe(parsed({ ...VALUE, application }).chainId);
});

describe("A wrong genesis is refused, and the error has the path of the fault", () => {
  const limits = (changes: object) => ({ ...VALUE, limits: changes });
  const producers = (...list: object[]) => ({ ...VALUE, producers: list });
  test.each([
    ["", null],
    ["", []],
    ["name", { ...VALUE, name: undefined }],
    ["name", { ...VALUE, name: "a\u0007b" }],
    ["nmae", { ...VALUE, nmae: "x" }],
    ["time", { ...VALUE, time: 1.5 }],
    ["engine", { ...VALUE, engine: "pow" }],
    ["producers", producers()],
    ["producers[1].key", producers(producer(0), producer(1, { key: KEYS[1]?.toUpperCase() }))],
    ["producers[1].key", producers(producer(0), producer(1, { key: KEYS[0] }))],
    ["producers[1].key", producers(producer(0), producer(1, { key: `01${"00".repeat(31)}` }))],
    ["producers[1].name", producers(producer(0), producer(1, { name: "node0" }))],
    ["producers[0].address", producers(producer(0, { address: "nowhere" }))],
    ["producers[0].port", producers(producer(0, { port: 1 }))],
    ["application.initialState.a", { ...VALUE, application: { name: "kv", initialState: { a: 1.5 } } }],
    ["limits.blockBytes", limits({ blockBytes: HARD_LIMITS.blockBytes + 1 })],
    ["limits.blockTransactions", limits({ blockTransactions: 0 })],
    ["limits.transactionBytes", limits({ blockBytes: 1000, transactionBytes: 1001 })],
    ["limits.signaturesRequired", limits({ signaturesRequired: 1 })],
    ["limits.blokBytes", limits({ blokBytes: 1 })],
    ["application.initialState", { ...VALUE, continues: CONTINUES }],
    ["rules", { ...VALUE, application: { name: "kv" }, rules: 3, continues: CONTINUES }],
    ["continues.state.parts", { ...VALUE, continues: { ...CONTINUES, state: { parts: 0, root: CONTINUES.id } } }],
    ["continues.id", { ...VALUE, continues: { ...CONTINUES, id: "7" } }],
  ])("%s", (path, value) => {
    const genesis = parseGenesis(JSON.parse(JSON.stringify(value)));
    expect(genesis.ok ? "accepted" : [genesis.error.code, genesis.error.path]).toEqual(["GENESIS_INVALID", path]);
    if (!genesis.ok && path !== "") expect(genesis.error.message.startsWith(`${path}: `)).toBe(true);
  });

  test("A file that is missing, not JSON or not text is refused with its name", () => {
    const read = (name: string) => {
      const genesis = readGenesisFile(join(dir, name));
      if (genesis.ok) return "accepted";
      expect(genesis.error.message).toContain(join(dir, name));
      return genesis.error.code;
    };
    writeFileSync(join(dir, "broken.json"), "{");
    writeFileSync(join(dir, "binary.json"), new Uint8Array([0x22, 0xff, 0x22]));
    writeFileSync(join(dir, "good.json"), JSON.stringify(VALUE));
    expect(["none.json", "broken.json", "binary.json", "good.json"].map(read)).toEqual([
      "GENESIS_UNREADABLE",
      "GENESIS_NOT_JSON",
      "GENESIS_NOT_JSON",
      "accepted",
    ]);
  });
});

test("A misspelt or misplaced field is answered with the field that was meant", () => {
  const { engine, ...rest } = VALUE;
  const messageOf = (value: object): string | undefined => {
    const genesis = parseGenesis(value);
    return genesis.ok ? undefined : genesis.error.message;
  };
  expect(messageOf({ ...rest, engin: engine })).toBe('engin: unknown name; did you mean "engine"?');
  expect(messageOf({ ...VALUE, producers: [producer(0, { adress: "" })] })).toContain('did you mean "address"?');
  expect(messageOf({ ...VALUE, initialState: {} })).toContain('did you mean "application.initialState"?');
  expect(messageOf({ ...VALUE, validators: [] })).toContain("the names here are name, time, engine, producers");
});

/** Returns a valid genesis from which one field, such as `producers[].key`, is removed. */
function without(field: string): unknown {
  const first = field.startsWith("application.stateFile")
    ? { application: { name: "kv", stateFile: CONTINUES.state }, rules: 6 }
    : { application: { name: "kv" }, continues: CONTINUES };
  const value = structuredClone({ ...VALUE, ...first });
  const path = field.replace("[]", ".0").split(".");
  const parent = path.slice(0, -1).reduce((object, name) => Reflect.get(object, name) as object, value as object);
  Reflect.deleteProperty(parent, path.at(-1) as string);
  return value;
}

test("The manual has every field, whether it is required, each limit's default and maximum, and a valid example", () => {
  const page = readFileSync(new URL("../../docs/reference/genesis.md", import.meta.url), "utf8");
  const rows = page
    .split("\n")
    .flatMap((line) => (line.startsWith("| `") ? [line.split("|").map((cell) => cell.trim())] : []));
  const named = rows.flatMap(([, names = ""]) => names.replaceAll("`", "").split(", "));
  expect(named.toSorted()).toEqual(listSchemaFields(genesisSchema).toSorted());
  for (const [, names = "", byDefault] of rows)
    for (const name of names.replaceAll("`", "").split(", "))
      expect([name, parseGenesis(without(name)).ok]).toEqual([name, byDefault !== "required"]);
  for (const [name, value] of Object.entries(DEFAULT_LIMITS)) {
    const [, , byDefault, maximum] = rows.find((row) => row[1] === `\`limits.${name}\``) ?? [];
    expect(byDefault).toBe(String(value));
    if (typeof value !== "number") continue;
    const accepts = (limit: number): boolean => parseGenesis({ ...VALUE, limits: { [name]: limit } }).ok;
    expect([name, accepts(Number(maximum)), accepts(Number(maximum) + 1)]).toEqual([name, true, false]);
  }
  expect(parseGenesisText(/```json\n([^`]+)```/.exec(page)?.[1] ?? "").ok).toBe(true);
});
