/** Limits of memory and volumes, as containers have them. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { findCgroupLimit } from "../../bin/memoryDefaults.js";
import { readText } from "../../src/system/textFile.ts";
import { chooseMemoryFlags } from "../../bin/memoryFlags.js";
import { checkDirectoryEmpty } from "../../src/directory/nodeDirectory.ts";
import { toStorageError } from "../../src/storage/errors.ts";
import { getMemoryLimitBytes, getAvailableMemoryBytes, scaleToMemoryLimit } from "../../src/system/memoryLimits.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const MIB = 2 ** 20;
afterEach(() => void vi.restoreAllMocks());

test("Sizes follow the limit of the process, and not the memory of the machine", () => {
  vi.spyOn(process, "constrainedMemory").mockReturnValue(256 * MIB);
  vi.spyOn(process.memoryUsage, "rss").mockReturnValue(200 * MIB);
  expect([getMemoryLimitBytes(), getAvailableMemoryBytes(), scaleToMemoryLimit(100)]).toEqual([
    256 * MIB,
    56 * MIB,
    25,
  ]);
  expect([1024, 2048, 65_536].map((limit) => scaleToMemoryLimit(100, limit * MIB))).toEqual([50, 100, 100]);
});

test("A volume that has only lost+found is free for a node", () => {
  const volume = scratchDirectory();
  mkdirSync(join(volume, "lost+found"));
  expect(checkDirectoryEmpty(volume).ok).toBe(true);
  mkdirSync(join(volume, "photos"));
  expect(checkDirectoryEmpty(volume).ok).toBe(false);
});

test("The limit of a cgroup above the process's own counts, too", () => {
  const root = scratchDirectory();
  expect(findCgroupLimit((file) => readText(root + file))).toBe(Number.POSITIVE_INFINITY);
  for (const folder of ["proc/self", "sys/fs/cgroup/pod/node"]) mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, "proc/self/cgroup"), "0::/pod/node\n");
  writeFileSync(join(root, "sys/fs/cgroup/pod/node/memory.max"), "max\n");
  writeFileSync(join(root, "sys/fs/cgroup/pod/memory.max"), `${300 * MIB}\n`);
  expect(findCgroupLimit((file) => readText(root + file))).toBe(300 * MIB);
  expect(chooseMemoryFlags([], {}, root).isSmall).toBe(true);
});

test("A native module that does not load is not reported as a bad disk", () => {
  const file = join(scratchDirectory(), "broken.node");
  writeFileSync(file, "not a library");
  const load = () => {
    try {
      process.dlopen({ exports: {} }, file);
    } catch (error) {
      throw toStorageError(error, "chain.db", "chain");
    }
  };
  expect(load).toThrow(/^SQLite's native module does not load .*glibc 2\.34/);
});
