/** `cairn new` packs Cairn once, and again after any change of what npm would pack. */
import { mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { err, ok } from "../../base/result.ts";
import { provideTarball } from "../../src/cli/setup/packageTarball.ts";
import { MemoryImageCache } from "../../src/runtime/isolation/memoryImageCache.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { write } from "../runtime/sandbox/written.ts";

function makePackage() {
  const root = write(scratchDirectory(), {
    "package.json": JSON.stringify({ files: ["dist", "!dist/.*", "tools/*.py"], bundleDependencies: ["native"] }),
    "README.md": "1",
    "dist/deep/main.js": "1",
    "tools/check.py": "1",
    "node_modules/native/package.json": '{ "dependencies": { "headers": "1" } }',
    "node_modules/headers/a.h": "1",
  });
  const cache = new MemoryImageCache(join(scratchDirectory(), "cache"), "build");
  let packs = 0;
  return {
    root,
    cache,
    edit: (path: string): void => {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      // npm gives all files the same time.
      writeFileSync(join(root, path), "2");
      utimesSync(join(root, path), 1, 1);
    },
    /** Returns the number of the pack that a new project gets. */
    provide: (meanwhile = (): void => undefined): number => {
      const dir = scratchDirectory();
      const pack = () => (writeFileSync(join(dir, "a.tgz"), String(++packs)), meanwhile(), ok("a.tgz"));
      expect(provideTarball(root, dir, cache, pack)).toEqual(ok("a.tgz"));
      return Number(readFileSync(join(dir, "a.tgz"), "utf8"));
    },
  };
}

test.for([
  "README.md",
  "LICENSE",
  "dist/deep/main.js",
  "dist/new/a.js",
  "tools/new.py",
  "node_modules/native/a.node",
  "node_modules/headers/a.h",
])("The tarball is made again after a write to %s", (path) => {
  const { edit, provide } = makePackage();
  expect([provide(), provide()]).toEqual([1, 1]);
  edit(path);
  expect([provide(), provide()]).toEqual([2, 2]);
});

test("The tarball is made again after a deletion, but not for files that npm leaves out", () => {
  const { root, edit, provide } = makePackage();
  provide();
  for (const path of ["dist/.compiled/a", "src/a.ts", "tools/a.ts", "node_modules/other/a.js"]) edit(path);
  expect(provide()).toBe(1);
  rmSync(join(root, "dist/deep"), { recursive: true });
  expect(provide()).toBe(2);
});

test("Neither a failure nor the tarball of a package that changed meanwhile is kept", () => {
  const { root, cache, edit, provide } = makePackage();
  expect(provideTarball(root, scratchDirectory(), cache, () => err("no npm"))).toEqual(err("no npm"));
  expect(provide(() => edit("dist/passing.js"))).toBe(1);
  rmSync(join(root, "dist/passing.js"));
  expect(provide()).toBe(2);
});
