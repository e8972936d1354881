/** The trial of a background migration, on a state that is too large for its budget. */
import { expect, test } from "vitest";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { State } from "../../../chain/state/state.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { application, collection } from "../../../src/application/index.ts";
import { readMigrationProgress, readStateVersion } from "../../../src/application/upgrading/migrationRecord.ts";
import { BackgroundMigrationTrial } from "../../../src/node/trial/migrationTrial.ts";
import { TrialState } from "../../../src/node/trial/trialState.ts";
import { findMigrationMismatch, findMissingStoredVersion } from "../../../src/node/trial/storageFormatChecks.ts";
import { TrialChain } from "../../../src/node/trial/trialChain.ts";
import { z } from "zod";

const ENTRIES = 20_000;
const LIMITS = {
  ...GENESIS_DEFAULTS,
  blockBytes: 2 ** 20,
  blockTransactions: 1_000,
  transactionBytes: 2 ** 16,
  signaturesRequired: false,
};
const SMALL_BYTES = 700_000;

const first = application("parcels", { parcels: collection<{ kilos: number }, number>() }).genesis(
  z.any(),
  (_, { parcels }) => {
    for (let id = 0; id < ENTRIES; id++) parcels.set(id, { kilos: id });
  },
);

function defineSecond(isFaulty: (kilos: number) => boolean = () => false) {
  const parcels = collection<{ grams: number }, number>().index("weight", ({ grams }) => grams);
  return first.nextVersion(
    { parcels },
    {
      parcels: ({ kilos }) => {
        if (isFaulty(kilos)) throw new Error("too heavy");
        return { grams: 1_000 * kilos };
      },
    },
  );
}

const founded = new State({ get: () => undefined, range: () => [] }, 0);
founded.beginBlock(1);
first.initialize(null, founded, 1);

let codes = 0;

/** Runs the upgrade's block on a copy of a state, with code of a new hash. */
function begin(tried: Application, stored: StateView = founded, rules = RULES_VERSION) {
  const range = (start: Uint8Array, end: Uint8Array | undefined, limit: number, reverse?: boolean) =>
    stored
      .range(toBinaryString(start), end && toBinaryString(end), limit, reverse)
      .map(({ key, value }) => ({ key: Buffer.from(fromBinaryString(key)), value }));
  const countKeys = (...bounds: Parameters<typeof range>) => {
    const rows = range(...bounds);
    return { count: rows.length, last: rows.at(-1)?.key ?? null };
  };
  const copy = new TrialState({ get: (key) => stored.get(toBinaryString(key)), range, countKeys }, 1);
  const versions = { rules, application: 1 };
  const makeSets = (version: number) =>
    makeSingleSet(
      makeConfiguration(["ab".repeat(32)], { application: version }, undefined, {
        code: `${++codes}`.padStart(64, "0"),
      }),
    );
  const chain = new TrialChain(
    { application: tried, engine: "raft", limits: LIMITS, versions, terms: undefined, state: copy.state },
    { height: 1_000 * (codes + 1), time: 1_000 * (codes + 1), sets: makeSets(tried.version), setsBefore: makeSets(1) },
  );
  chain.runUpgrade();
  const finish = (bytes = SMALL_BYTES) => {
    const run = new BackgroundMigrationTrial(copy, chain, { ms: Number.POSITIVE_INFINITY, bytes });
    return { failure: run.run(), ...run.summarize() };
  };
  return { state: copy.state, copy, chain, finish };
}

test("A sample leads through all phases in little memory, and the report claims no more than was converted", () => {
  const seen = new Set<number>();
  const { state, finish } = begin(defineSecond((kilos) => !seen.add(kilos)));
  const report = finish();
  expect(report).toMatchObject({
    failure: undefined,
    counted: true,
    collections: [{ name: "parcels", entries: ENTRIES }],
  });
  expect(report.collections[0]?.tried).toBeGreaterThan(seen.size / 2);
  expect(report.collections[0]?.tried).toBeLessThanOrEqual(seen.size);
  expect(state.overlayKeys).toBeLessThan(ENTRIES / 2);
  expect(readStateVersion(state)).toBe(2);
});

test("Without a rehearsal, only entries that the trial has rewritten count as tried", () => {
  const { state, finish } = begin(defineSecond(), founded, 7);
  const [parcels] = finish().collections;
  const rows = state.range("parcels\0", "parcels\x01", ENTRIES);
  expect(parcels?.tried).toBeGreaterThan(0);
  expect(parcels?.tried).toBeLessThanOrEqual(rows.filter(({ value }) => Buffer.from(value).includes("grams")).length);
});

test("The samples reach the late entries", () => {
  expect(begin(defineSecond((kilos) => kilos > 0.6 * ENTRIES)).finish().failure).toContain("too heavy");
});

test("The trial of a repair includes the entry at which the chain has failed", () => {
  const faulty = defineSecond((kilos) => kilos === 12_480);
  expect(begin(faulty).finish().failure).toBeUndefined();
  const chain = begin(faulty);
  expect(chain.finish(Number.POSITIVE_INFINITY).failure).toContain("12480");
  expect(begin(faulty, chain.state).finish().failure).toContain("12480");
  expect(begin(defineSecond(), chain.state).finish().failure).toBeUndefined();
});

test("A version that follows an unfinished migration sees only converted entries", () => {
  const second = defineSecond();
  const { state, chain } = begin(second);
  while (readMigrationProgress(state)?.phase === "building") chain.runNextScheduledCall();
  const third = second.nextVersion(
    { parcels: collection<string, number>() },
    { parcels: ({ grams }) => grams.toFixed() },
  );
  const trial = begin(third, state);
  const { failure, collections } = trial.finish();
  expect(failure).toBeUndefined();
  expect(collections[0]?.tried).toBeLessThan(ENTRIES / 2);
  expect(readStateVersion(trial.state)).toBe(3);
});

test("While entries are rewritten, the trial finds an edited conversion and a version that is left out", () => {
  const second = defineSecond();
  const { state, chain } = begin(second);
  const sibling = first.nextVersion({}, {}, { version: 3 });
  expect(findMissingStoredVersion(sibling, state, RULES_VERSION)).toBeUndefined();
  while (readMigrationProgress(state)?.phase === "building") chain.runNextScheduledCall();
  expect(findMissingStoredVersion(sibling, state, RULES_VERSION)).toContain("the form of version 2");
  expect(findMissingStoredVersion(second.nextVersion(), state, RULES_VERSION)).toBeUndefined();

  const compare = (proposed: Application) =>
    findMigrationMismatch(begin(second, state).copy, [() => begin(second, state), () => begin(proposed, state)]);
  const edited = first.nextVersion(
    { parcels: collection<{ grams: number }, number>() },
    { parcels: ({ kilos }) => ({ grams: 1_000 * Math.min(kilos, 0.8 * ENTRIES) }) },
  );
  expect(compare(edited)).toMatch(/converts entry \d+ of parcels differently/);
  expect(compare(defineSecond().nextVersion())).toBeUndefined();
});
