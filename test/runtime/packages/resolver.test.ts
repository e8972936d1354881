/** Imports whose target must not change with a later release, or with a later file of the project. */
import { mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { Resolver } from "../../../src/runtime/packing/resolver.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = realpathSync.native(scratchDirectory());
const FILES = {
  "package.json": '{"imports":{"#money":"./src/money.ts"}}',
  "tsconfig.json": '{"compilerOptions":{"paths":{"*":["./src/*"]}}}',
  "frozen/1/frozen.json": '{"application":"src/shop.ts","upgrade":"src/upgrade.ts","files":{}}',
  "frozen/1/src/shop.ts": "",
  "src/shop.ts": "",
  "src/money.ts": "",
  "src/a b.ts": "",
  "node_modules/money/index.js": "",
  "node_modules/sync/package.json": '{"exports":{"module-sync":"./index.mjs"}}',
  "node_modules/sync/index.mjs": "",
};
for (const [path, text] of Object.entries(FILES)) {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

test.each([
  ["money", "src/shop.ts", "src/money.ts"],
  ["money", "frozen/1/src/shop.ts", "node_modules/money/index.js"],
  ["#money", "src/shop.ts", "src/money.ts"],
  ["sync", "src/shop.ts", "node_modules/sync/index.mjs"],
  ["./a%20b.ts", "src/shop.ts", "src/a b.ts"],
])("The import of %s in %s leads to %s", (specifier, importer, file) => {
  expect(new Resolver("default").find(specifier, join(root, importer))).toBe(join(root, file));
});

test("A name of package.json does not lead from a frozen version to a file that is still edited", () => {
  const [resolver, importer] = [new Resolver("default"), join(root, "frozen/1/src/shop.ts")];
  expect(resolver.find("#money", importer)).toBeUndefined();
  expect(resolver.explainMissing("#money", importer).message).toContain("which is not frozen");
});
