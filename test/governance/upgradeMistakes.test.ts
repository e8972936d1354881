/** Typical mistakes in an upgrade that the compiler cannot find. */
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { checkNewCollections } from "../../src/cli/code/emptyCollections.ts";
import { findApplication } from "../../src/directory/findApplication.ts";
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
