/** The trial of a background migration, on a state whose writes do not all stay in memory. */
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import type { TrialStep } from "../../../src/api/upgrade.ts";
import { application, collection } from "../../../src/application/index.ts";
import { readMigrationProgress, readStateVersion } from "../../../src/application/upgrading/migrationRecord.ts";
import { runBackgroundMigration } from "../../../src/node/trial/migrationTrial.ts";
import { findMigrationMismatch, findMissingStoredVersion } from "../../../src/node/trial/storageFormatChecks.ts";
import { TemporaryOverlay } from "../../../src/node/trial/temporaryOverlay.ts";
import type { TrialChain } from "../../../src/node/trial/trialChain.ts";
import { beginTrial, foundState, tryCode } from "./trialFixture.ts";

const ENTRIES = 5_000;
const ODD_ENTRY = 3_217;

const first = application("parcels", { parcels: collection<{ kilos: number }, number>() }).genesis(
  z.any(),
  (_, { parcels }) => {
    for (let id = 0; id < ENTRIES; id++) parcels.set(id, { kilos: id });
  },
);
const founded = foundState(first);

function defineSecond(toGrams = (kilos: number) => 1_000 * kilos) {
  const parcels = collection<{ grams: number }, number>().index("weight", ({ grams }) => grams);
  return first.nextVersion({ parcels }, { parcels: ({ kilos }) => ({ grams: toGrams(kilos) }) });
}

const finish = (chain: TrialChain) => runBackgroundMigration(chain, () => undefined);

function beginConverting(): State {
  const chain = beginTrial(defineSecond(), founded);
  while (readMigrationProgress(chain.copy.state)?.phase === "building") chain.runNextScheduledCall();
  return chain.copy.state;
}

test.each([7, RULES_VERSION])("Under rules %i, the trial converts every entry in little memory", (rules) => {
  const second = defineSecond();
  const chain = beginTrial(second, founded, rules);
  const { state } = chain.copy;
  const steps: (TrialStep & { keys: number })[] = [];
  const report = runBackgroundMigration(chain, (step) => steps.push({ ...step, keys: state.overlayKeys }));
  expect(report).toMatchObject({ value: { collections: [{ name: "parcels", entries: ENTRIES, tried: ENTRIES }] } });
  expect(Math.max(...steps.map(({ keys }) => keys))).toBeLessThan(ENTRIES / 2);
  expect(steps.at(-1)).toMatchObject({ phase: "converting", total: ENTRIES });
  const grams = Array.from(second.view(state).parcels.by("weight").values(), (each) => each.grams);
  expect(grams).toEqual(Array.from({ length: ENTRIES }, (_, id) => 1_000 * id));
  expect(chain.copy.listChangedEntries([])).toEqual(
    [0, 1, 2].map((key) => ({
      collection: "parcels",
      key,
      before: `{"kilos":${key}}`,
      after: `{"grams":${1_000 * key}}`,
      fields: [
        { field: "kilos", before: `${key}` },
        { field: "grams", after: `${1_000 * key}` },
      ],
    })),
  );
});

test("The trial continues a running migration whose last block is later than the time of the request", () => {
  const state = beginConverting();
  const { code } = readMigrationProgress(state)!;
  expect(tryCode(defineSecond(), defineSecond(), state, { time: 1, code })).toMatchObject({
    works: true,
    background: { collections: [{ name: "parcels" }] },
  });
});

test("The trial finds the one entry on which a conversion throws, and passes its repair", () => {
  const faulty = defineSecond((kilos) => (kilos === ODD_ENTRY ? JSON.parse("") : kilos));
  const failed = beginTrial(faulty, founded);
  expect(finish(failed)).toMatchObject({ error: expect.stringContaining(`entry ${ODD_ENTRY} of parcels`) });
  expect(finish(beginTrial(faulty, failed.copy.state)).ok).toBe(false);
  expect(finish(beginTrial(defineSecond(), failed.copy.state)).ok).toBe(true);
});

test("A version that follows an unfinished migration sees only converted entries", () => {
  const parcels = collection<string, number>();
  const third = defineSecond().nextVersion({ parcels }, { parcels: ({ grams }) => grams.toFixed() });
  const chain = beginTrial(third, beginConverting());
  expect(finish(chain).ok).toBe(true);
  expect(readStateVersion(chain.copy.state)).toBe(3);
});

test("While entries are rewritten, the trial finds an edited conversion and a version that is left out", () => {
  const [second, sibling] = [defineSecond(), first.nextVersion({}, {}, { version: 3 })];
  expect(findMissingStoredVersion(sibling, beginTrial(second, founded).copy.state, RULES_VERSION)).toBeUndefined();
  const state = beginConverting();
  expect(findMissingStoredVersion(sibling, state, RULES_VERSION)).toContain("the form of version 2");
  expect(findMissingStoredVersion(second.nextVersion(), state, RULES_VERSION)).toBeUndefined();

  const compare = (proposed: Application) =>
    findMigrationMismatch(state, () => [beginTrial(second, state), beginTrial(proposed, state)]);
  const edited = defineSecond((kilos) => (kilos === ODD_ENTRY ? 0 : 1_000 * kilos));
  expect(compare(edited)).toContain(`converts entry ${ODD_ENTRY} of parcels differently`);
  expect(compare(defineSecond().nextVersion({}, { parcels: () => ({ grams: 0 }) }))).toBeUndefined();
});

test("The temporary writes of a trial read like the same writes in memory", async () => {
  const key = fc.nat(150).map(String);
  const writes = fc.array(fc.tuple(key, fc.boolean()), { size: "large" });
  const read = fc.tuple(key, fc.option(key, { nil: undefined }), fc.integer({ min: 1, max: 80 }), fc.boolean());
  const property = fc.property(writes, writes, fc.array(read), (stored, written, reads) => {
    const open = (): State => {
      const state = new State({ get: () => undefined, range: () => [] }, 0);
      state.beginBlock(1);
      for (const [each] of stored) state.put(each, utf8("old"));
      return state;
    };
    const [model, overlay] = [open(), new TemporaryOverlay(open())];
    onTestFinished(() => overlay.close());
    for (const [each, isKept] of written) {
      overlay.write([{ key: each, value: isKept ? utf8("new") : null }]);
      if (isKept) model.put(each, utf8("new"));
      else model.delete(each);
    }
    for (const bounds of reads) {
      const [found, expected] = [overlay, model].map((state) => [
        state.get(bounds[0])?.[0],
        state.range(...bounds).map((row) => [row.key, row.value[0]]),
      ]);
      expect(found).toEqual(expected);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});
