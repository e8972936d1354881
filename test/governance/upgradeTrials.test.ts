import { expect, test } from "vitest";
import { ClientError } from "../../src/client/index.ts";
import { describeConcern } from "../../src/cli/producers/concernMessages.ts";
import { forbidsSigning } from "../../src/governance/safetyConcern.ts";
import { findUpgradeTrialConcerns } from "../../src/governance/upgradeTrials.ts";

const NONE = { count: 0, examples: [] };
const entryCheck = { collections: [], withoutSchema: [], unchecked: [], misfits: NONE, earlierMisfits: NONE };
const CLEAN = { application: 2, works: true, stopMs: 1, entryCheck, waitingWorkCheck: { steps: true }, losses: [] };
const SLOW = { ...CLEAN, longestStepMs: 900, collections: [{ name: "a", added: 1, changed: 0, deleted: 0 }] };
const BUSY = new ClientError("UNREACHABLE", "it is busy");
const OF_RELEASE_8 = { ...CLEAN, losses: undefined };
const vanishedFields = [{ collection: "payees", field: "iban", entries: 1, alone: 1, key: "a" }];

function findConcerns(answers: readonly object[], isStrict: boolean) {
  const nodes = answers.map((answer, at) => ({
    name: "",
    client: {
      status: async () => ({ node: { key: `${at}`, name: `node${at}` } }),
      post: () => (answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer)),
    },
  }));
  return Array.fromAsync(findUpgradeTrialConcerns({ code: "ab" } as never, nodes as never, isStrict));
}

test.each<[string, object[], boolean, boolean]>([
  ["a clean trial", [CLEAN], false, false],
  ["a slow step of a migration", [SLOW], false, false],
  ["no node", [], true, true],
  ["a node that cannot try it", [BUSY], true, true],
  ["a node that cannot try it beside one that does", [BUSY, CLEAN], false, true],
  ["a collection without a schema", [{ ...CLEAN, entryCheck: { ...entryCheck, withoutSchema: ["a"] } }], false, true],
  ["harm that only the second node finds", [CLEAN, { ...CLEAN, revisited: { count: 1, examples: [] } }], true, true],
  ["a node of release 0.8.0", [OF_RELEASE_8], false, true],
  ["a field that vanishes at such a node", [{ ...OF_RELEASE_8, vanishedFields }], true, true],
])("The verdict on code after %s, without and with --strict", async (_, answers, ...expected) => {
  const isRefused = async (isStrict: boolean, force = false) =>
    (await findConcerns(answers, isStrict)).some((each) => forbidsSigning(each, force));
  expect([await isRefused(false), await isRefused(true), await isRefused(true, true)]).toEqual([...expected, false]);
});

test.each([
  [SLOW, true],
  [{ ...SLOW, collections: [] }, false],
])("A slow step is blamed only on a migration that changes entries", async (trial, isBlamed) => {
  const [tried] = await findConcerns([trial], true);
  expect(describeConcern(tried, { producers: [] }).report?.includes("takes 900 ms") ?? false).toBe(isBlamed);
});
