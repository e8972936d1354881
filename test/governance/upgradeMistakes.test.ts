/** Typical mistakes in an upgrade that the compiler cannot find. */
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { z } from "zod";
import { State } from "../../chain/state/state.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { application, collection } from "../../src/application/index.ts";
import type { Indexed } from "../../src/application/indexes.ts";
import { checkNewCollections } from "../../src/cli/code/emptyCollections.ts";
import { findApplication } from "../../src/directory/findApplication.ts";
import { findStaleIndex } from "../../src/node/trial/staleIndexes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

/** Writes a project with one frozen version, and returns its entry. */
function writeProject(frozen: string, today: string, upgrade: string): string {
  const dir = mkdtempSync(join(root, "project"));
  for (const [path, text] of Object.entries({
    "package.json": '{"type":"module"}',
    "frozen/1/frozen.json": '{"application":"app.ts","upgrade":"upgrade.ts","files":{}}',
    "frozen/1/app.ts": frozen,
    "app.ts": today,
    "upgrade.ts": `import old from "./frozen/1/app.ts"; import app from "./app.ts"; export default app.upgradeFrom${upgrade};`,
  })) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
  return join(dir, "upgrade.ts");
}

const declare = (...names: string[]): string => `import { application, collection } from "cairn-ledger/application";
  export default application("shop", { ${names.map((name) => `${name}: collection<number>()`).join()} })`;
const SEEDED = `${declare("a", "b")}.genesis(schema, (_, state) => state.b.set("limit", 1))`;

test.each([
  ["A rename without a generator is refused", declare("b"), '(old, { a: "removed" })', /entries of a[^]*migrate/],
  ["A rename with a generator passes", declare("b"), '(old, { a: "removed" }, { migrate })', /^$/],
  ["A confirmed replacement passes", declare("b"), '(old, { a: "removed", b: "empty" })', /^$/],
  ["A removal passes", declare(), '(old, { a: "removed" })', /^$/],
  ["A new collection that only genesis fills is refused", SEEDED, "(old, {})", /b would begin empty[^]*setUp/],
  ["A new collection that setUp fills passes", SEEDED, "(old, {}).setUp(fill)", /^$/],
  ["A new collection that genesis leaves alone passes", SEEDED.replace("state.b", "state.a"), "(old, {})", /^$/],
])("%s", async (_, today, upgrade, message) => {
  const entry = writeProject(declare("a"), today, upgrade);
  const checked = checkNewCollections(entry, upgrade.includes("removed") ? ["a"] : []);
  expect(await checked.then(() => "", String)).toMatch(message);
});

test("A node whose settings name the entry from before the freeze loads the upgrade", () => {
  const entry = writeProject(declare("a"), declare("b"), '(old, { a: "removed", b: "empty" })');
  const found = findApplication("shop", "./app.ts", dirname(entry));
  if (!found.ok) throw new Error(found.error);
  expect([1, 2].map((version) => found.value.describe?.(version).removed)).toEqual([undefined, ["a"]]);
});

const indexBy = (find: (price: number) => Indexed) =>
  application("shop", { prices: collection<number, number>().index("size", find).counted() }).genesis(
    z.null(),
    (_, { prices }) => {
      for (let id = 0; id < 300; id++) prices.set(id, id);
    },
  );

test.each<[string, (price: number) => Indexed, boolean]>([
  ["gives the same values", (price) => new Set(price === 0 ? [] : [price]), false],
  ["gives the last entry another value", (price) => Math.min(price, 298) || null, true],
  ["takes a further entry", (price) => price, true],
  ["leaves an entry out", (price) => (price > 1 ? price : null), true],
  ["throws", (price) => price || JSON.parse(""), true],
])("The trial of a bug fix judges an index function that %s", (_, find, isStale) => {
  const [inForce, proposed] = [indexBy((price) => price || null), indexBy(find)];
  const state = new State({ get: () => undefined, range: () => [] }, 0);
  state.beginBlock(1);
  inForce.initialize(null, state, 1);
  const context = { height: 1, time: 0, now: 0, version: 1, rules: RULES_VERSION };
  expect(findStaleIndex(proposed, () => inForce, state, context) ?? "").toMatch(isStale ? /prices.size/ : /^$/);
  expect(findStaleIndex(proposed, () => proposed, state, context)).toBeUndefined();
});
