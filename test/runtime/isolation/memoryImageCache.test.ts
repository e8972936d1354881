/** A cached image equals a fresh one, and a cache that cannot be trusted only costs time. */
import fs from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { MemoryImageCache } from "../../../src/runtime/isolation/memoryImageCache.ts";
import { type IsolatedCode, loadMachine } from "../../../src/runtime/isolation/loadMachine.ts";
import { Machine } from "../../../src/runtime/isolation/machine.ts";
import { decodePackedFile } from "../../../src/runtime/loading/packedFile.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const VALUE = "x".repeat(100_000);

function makeCache(maxBytes?: number) {
  const folder = join(scratchDirectory(), "images");
  const list = (): string[] => fs.readdirSync(folder).map((name) => join(folder, name));
  return { folder, list, cache: new MemoryImageCache(folder, "build", maxBytes) };
}

function writeEntry(key: string, build: string) {
  const made = makeCache();
  new MemoryImageCache(made.folder, build).write(key, VALUE);
  return { ...made, file: made.list()[0]! };
}

function makeCode(text: string): IsolatedCode {
  return { name: "odd", version: 1, code: "code", entry: "a.js", modules: [{ path: "a.js", imports: {}, text }] };
}

const released = decodePackedFile(
  gunzipSync(fs.readFileSync(new URL("../../vectors/isolated.cairn.gz", import.meta.url))),
);
if (!released.ok) throw new Error(released.error);
const STOPPED_WARM_UP = `const all = [Math.random()];
globalThis.cairnGuest = (kind) => { while (kind === "warmUp") all.push(new Uint8Array(1e6).fill(1)); return all.join(); };`;

test.each([
  ["a file of an earlier release", released.value],
  ["code whose warm-up is stopped", makeCode(STOPPED_WARM_UP)],
])("A cached machine and its copy have the bytes, answers and steps of a fresh one, for %s", (_, code) => {
  const observe = (machine: Machine) => {
    const calls = [machine, machine, machine.copy()].map((each) => {
      const answer = each.call(["describe", "", "[1]"], CALL_STEPS_MAX, () => undefined);
      machine.reset();
      return [answer, each.usedSteps, machine.isReset];
    });
    return { ...machine.image, memory: sha256Hex(machine.image.memory), calls };
  };
  const { cache } = makeCache();
  loadMachine(code, cache);
  // Without modules, only the cache can give a machine.
  expect(observe(loadMachine({ ...code, modules: [] }, cache))).toEqual(observe(loadMachine(code, undefined)));
});

test("Unfit code fails each time, and leaves no image", () => {
  const { cache, folder } = makeCache();
  for (let i = 0; i < 2; i++) expect(() => loadMachine(makeCode("throw Error('unfit')"), cache)).toThrow("unfit");
  expect(fs.existsSync(folder)).toBe(false);
});

test.each<[string, (file: string) => void]>([
  ["missing", (file) => fs.rmSync(file)],
  ["empty", (file) => fs.truncateSync(file)],
  ["truncated", (file) => fs.truncateSync(file, 50_000)],
  ["changed in one byte", (file) => fs.writeFileSync(file, fs.readFileSync(file).fill("y", 500, 501))],
  ["made for other code", (file) => fs.copyFileSync(writeEntry("other", "build").file, file)],
  ["made by another build", (file) => fs.copyFileSync(writeEntry("key", "other").file, file)],
  ["writable by its group", (file) => fs.chmodSync(file, 0o620)],
  ["a link", (file) => (fs.rmSync(file), fs.symlinkSync(writeEntry("key", "build").file, file))],
])("A file that is %s is not used, and can be replaced", (_, spoil) => {
  const { cache, file, list } = writeEntry("key", "build");
  spoil(file);
  expect(cache.read("key")).toBeUndefined();
  cache.write("key", VALUE);
  expect([cache.read("key"), list()]).toEqual([VALUE, [file]]);
});

test.each<[string, (folder: string) => void]>([
  ["may write", (folder) => fs.chmodSync(folder, 0o702)],
  ["owns", (folder) => vi.spyOn(process, "geteuid").mockReturnValue(fs.statSync(folder).uid + 1)],
])("A folder that another user %s is neither read nor written", (_, spoil) => {
  onTestFinished(() => void vi.restoreAllMocks());
  const { cache, folder, file, list } = writeEntry("key", "build");
  spoil(folder);
  cache.write("other", VALUE);
  expect([cache.read("key"), list()]).toEqual([undefined, [file]]);
});

test("Code loads although the folder cannot be made", () => {
  const { cache, folder } = makeCache();
  fs.writeFileSync(folder, "");
  expect(loadMachine(makeCode(STOPPED_WARM_UP), cache)).toBeInstanceOf(Machine);
});

test("A full cache deletes the least recently used file, and none that it has not made", () => {
  const { cache, folder, list } = makeCache(2.5 * VALUE.length);
  for (const key of ["first", "second"]) cache.write(key, VALUE);
  fs.writeFileSync(join(folder, "notes"), VALUE);
  for (const file of list()) fs.utimesSync(file, 1, 1);
  cache.read("first");
  cache.write("third", VALUE);
  expect(["first", "second", "third"].filter((key) => cache.read(key) !== undefined)).toEqual(["first", "third"]);
  expect(list()).toHaveLength(3);
});
