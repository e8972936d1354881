/** Every migration of isolated code ends, or fails in a way that a proposal repairs. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { createSeededRandom } from "../../../base/random.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { EntryVersions } from "../../../src/application/history/entryVersions.ts";
import { VALUE_MAX_BYTES } from "../../../src/application/indexes.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { DEPTH_MAX } from "../../../src/application/json.ts";
import { encodeKey, KEY_MAX_BYTES } from "../../../src/application/key.ts";
import { decodePackedFile } from "../../../src/runtime/loading/packedFile.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";
import { STEPS_MAX } from "../../../src/runtime/trusted/steps.ts";
import { readMigrationProgress, readStateVersion } from "../../../src/application/upgrading/migrationRecord.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";
import { loadSandboxedCopy } from "../../../tools/sim/world/sandboxedApplication.ts";
import extremes, { COLLECTIONS, type Shape } from "./extremes.ts";
import { Chain } from "./twinChains.ts";

const SLOW = { tags: ["slow"], timeout: 120_000 };
const OK = '{"ok":true}';
/** The longest text that can be a key, and the longest in a versioned collection. */
const [KEY_LENGTH, VERSIONED_KEY_LENGTH] = [KEY_MAX_BYTES - 2, KEY_MAX_BYTES - 11];
const loadPresent = (): Application => loadSandboxedCopy(extremes, {});

function loadReleased(): Application {
  const packed = decodePackedFile(gunzipSync(readFileSync(new URL("extremes-0.5.0.cairn.gz", import.meta.url))));
  if (!packed.ok) throw new Error(packed.error);
  return loadIsolatedApplication(packed.value);
}

class UpgradedChain extends Chain {
  /** The keys that each collection must have. */
  readonly #keys = new Map<string, Set<string>>();
  #proposals = 0;

  get migration(): ReturnType<typeof readMigrationProgress> {
    return readMigrationProgress(this.state);
  }

  write(name: string, key: string, shape: Shape | null): string | undefined {
    const receipt = this.submit({ write: { name, key, shape } });
    const keys = this.#keys.get(name) ?? new Set();
    if (receipt === OK) keys[shape === null ? "delete" : "add"](key);
    this.#keys.set(name, keys);
    return receipt;
  }

  propose(version: number, application = loadPresent()): void {
    this.name({ ...application, code: `${++this.#proposals}`.padStart(64, "0") }, version);
    this.addBlock();
  }

  /** Begins a background migration. The entries that rule out a single step exist only in the upgrade's block. */
  beginMigration(application = loadPresent()): void {
    const ballast = Array.from({ length: 501 }, (_, i) => `ballast\0${encodeKey(i)}`);
    this.edit((state) => ballast.forEach((key) => state.put(key, utf8("1"))));
    this.propose(2, application);
    this.edit((state) => ballast.forEach((key) => state.delete(key)));
    expect(this.migration?.phase, this.errors.join()).toBe("building");
  }

  runUntil(isReached = (): boolean => false): void {
    for (let blocks = 0; this.migration && !this.migration.failure && !isReached(); blocks++) {
      expect(blocks).toBeLessThan(1_000);
      this.addBlock((block) => block.findNextCall()?.bytes);
    }
  }

  /** Expects that a further version comes into force, with the right entries, indexes, counts and histories. */
  expectUpgradable(): void {
    this.propose(3);
    this.runUntil();
    expect([this.migration?.failure, this.errors, readStateVersion(this.state)]).toEqual([undefined, [], 3]);
    for (const { name, history, converts } of COLLECTIONS.filter((each) => this.#keys.has(each.name))) {
      const keys = [...(this.#keys.get(name) ?? [])].sort();
      expect(this.ask("list", name)).toEqual({ ok: true, value: { keys, count: keys.length } });
      for (const key of keys) {
        const text = fromUtf8(this.state.get(`${name}\0${encodeKey(key)}`)!)!;
        const versions = new EntryVersions(this.state, name, encodeKey(key));
        expect(JSON.parse(text).form).toBe(converts ? 2 : 1);
        if (history !== "none") expect(JSON.stringify(versions.get(versions.count()).value) === text).toBe(true);
        expect(this.write(name, key, null)).toBe(OK);
      }
    }
    expect(this.state.range("a", undefined, Infinity).filter(({ key }) => /^\w+[#.]_/.test(key))).toEqual([]);
  }
}

interface Extreme extends Shape {
  readonly keyLength?: number;
  readonly setUpThrows?: true;
  /** Matches the collections from which one is drawn. Without it, each collection gets the entry. */
  readonly oneOf?: RegExp;
}

const EXTREMES: readonly Extreme[] = [
  { depth: DEPTH_MAX },
  { depth: DEPTH_MAX - 1, fault: "deepens" },
  { depth: DEPTH_MAX, fault: "deepens" },
  { keyLength: VERSIONED_KEY_LENGTH, indexed: KEY_LENGTH },
  { keyLength: VERSIONED_KEY_LENGTH + 1 },
  { keyLength: KEY_LENGTH, indexed: KEY_LENGTH, oneOf: /^none_changed/ },
  { indexed: KEY_LENGTH + 1 },
  { fault: "converter" },
  { fault: "index" },
  { setUpThrows: true, oneOf: /./ },
  { bytes: VALUE_MAX_BYTES, oneOf: /^begun.*same/ },
  { bytes: VALUE_MAX_BYTES, fault: "grows", oneOf: /converted/ },
  { objects: 60_000, oneOf: /^kept.*converted/ },
  { rounds: 1e9, oneOf: /converted/ },
];

for (const [seed, { keyLength = 1, setUpThrows, oneOf, ...shape }] of EXTREMES.entries())
  test(
    `A migration ends, or fails before the switch and is repaired: ${JSON.stringify({ keyLength, setUpThrows, ...shape })}`,
    SLOW,
    () => {
      const random = createSeededRandom(seed);
      const pick = <T>(all: readonly T[]): T => all[random.below(all.length)] as T;
      const fitting = COLLECTIONS.map(({ name }) => name).filter((name) => oneOf?.test(name) ?? true);
      const names = oneOf ? [pick(fitting)] : fitting;
      const key = "k".repeat(keyLength);
      const chain = new UpgradedChain(loadPresent());
      // A small budget makes many pieces, between which the entries are written.
      chain.limits = { ...chain.limits, executionOperations: 200 };
      const expectWritable = (name: string) => expect(chain.write(name, key, pick([null, {}]))).toBe(OK);
      const late = names.filter(() => !oneOf && random.below(3) === 0);
      const stored = names.filter((name) => !late.includes(name) && chain.write(name, key, shape) === OK);
      expect(stored).not.toEqual([]);
      if (setUpThrows) chain.write("traps", "a", {});
      chain.beginMigration();
      for (const name of late) if (chain.write(name, key, shape) === OK) stored.push(name);
      chain.runUntil(() => {
        if (!oneOf && random.below(2) === 0) expectWritable(pick(stored));
        return false;
      });
      if (chain.migration !== undefined) {
        expect(chain.migration.phase, chain.migration.failure?.message).toBe("building");
        stored.forEach(expectWritable);
        if (keyLength > VERSIONED_KEY_LENGTH) for (const name of stored) chain.write(name, key, null);
        chain.write("traps", "a", null);
      }
      chain.expectUpgradable();
    },
  );

test.for(["none_none_converted", "begun_none_same", "kept_added_converted"])(
  "The largest entry of %s that reaches the switch is also rewritten within the budget",
  (name) => {
    const executionBytes = 100_000;
    let [fits, fails] = [1_000, executionBytes];
    while (fails - fits > 1) {
      const bytes = Math.floor((fits + fails) / 2);
      const chain = new UpgradedChain(extremes);
      chain.write(name, "k".repeat(VERSIONED_KEY_LENGTH), { bytes });
      chain.limits = { ...chain.limits, executionBytes };
      chain.beginMigration(withStepLimit(extremes));
      chain.runUntil();
      expect(chain.migration?.phase, `${bytes} bytes`).not.toBe("converting");
      if (chain.migration === undefined) fits = bytes;
      else fails = bytes;
    }
    expect(fits).toBeGreaterThan(executionBytes / 5);
  },
);

test.for(["building", "converting"])("An entry whose conversion takes most steps can be deleted while %s", (phase) => {
  const [name, trusted] = ["kept_changed_converted", loadSandboxedCopy(extremes, { trusted: true })];
  const chain = new UpgradedChain(trusted);
  for (const key of ["a", "b", "c"]) chain.write(name, key, { rounds: 0.7 * STEPS_MAX });
  chain.beginMigration(trusted);
  const isRebuilding = () => chain.migration?.passes.some(({ shadow, cursor }) => shadow && cursor) === true;
  chain.runUntil(() => chain.migration?.phase === phase && (phase === "converting" || isRebuilding()));
  expect(chain.migration).toMatchObject({ phase, failure: undefined });
  expect(chain.write(name, phase === "building" ? "a" : "c", null)).toBe(OK);
});

test.for([
  { shape: { depth: DEPTH_MAX }, failure: "JSON that cannot be kept" },
  { shape: { bytes: VALUE_MAX_BYTES }, failure: "in a value" },
  { shape: { bytes: 60_000 }, executionBytes: 100_000, failure: "bytes of state" },
])("A proposal frees a chain that release 0.5.0 has left stuck: $failure", SLOW, ({ shape, failure, ...limits }) => {
  const released = loadReleased();
  const chain = new UpgradedChain(released, 7);
  chain.limits = { ...chain.limits, ...limits };
  chain.write("begun_none_same", "k", shape);
  chain.beginMigration(released);
  chain.runUntil();
  expect(chain.migration).toMatchObject({
    phase: "converting",
    failure: { message: expect.stringContaining(failure) },
  });
  expect(chain.write("begun_none_same", "k", null)).toContain(failure);
  chain.rules = RULES_VERSION;
  chain.propose(2);
  chain.runUntil();
  expect(chain.migration).toBeUndefined();
  // A deletion reads this entry twice, which the small budget never allows.
  chain.limits = DEFAULT_LIMITS;
  chain.expectUpgradable();
});

test("Under version 7 of the rules, each piece leaves the state that it leaves in release 0.5.0", SLOW, () => {
  const [present, released] = [loadPresent(), loadReleased()].map((application) => {
    const chain = new UpgradedChain(application, 7);
    const states: string[] = [];
    chain.limits = { ...chain.limits, executionOperations: 200 };
    for (const { name } of COLLECTIONS) chain.write(name, "k", {});
    chain.beginMigration(application);
    chain.runUntil(() => states.push(chain.dump().join()) === 0);
    return [...states, chain.dump().join()];
  });
  expect(present).toEqual(released);
});
