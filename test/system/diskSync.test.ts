/** Files are written under the rules of Windows, which syncs no directory, and no file that is open for reading only. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { syncDirectory, syncDirectoryInBackground, syncFile } from "../../src/system/diskSync.ts";
import { writeAtomically } from "../../src/system/atomicFile.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const { platform } = process;

afterEach(() => {
  Object.defineProperty(process, "platform", { value: platform });
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

/** Pretends to be a system. Returns the list of what is synced from then on. */
function pretend(system: "linux" | "win32"): string[] {
  const synced: string[] = [];
  Object.defineProperty(process, "platform", { value: system });
  const opened = vi.spyOn(fs, "openSync");
  vi.spyOn(fs, "fsyncSync").mockImplementation((descriptor) => {
    if (system === "win32" && opened.mock.lastCall?.[1] === "r")
      throw Object.assign(new Error("EPERM: operation not permitted, fsync"), { code: "EPERM" });
    synced.push(fs.fstatSync(descriptor).isDirectory() ? "directory" : "file");
  });
  syncBuiltinESMExports();
  return synced;
}

test.each([
  ["linux", ["file", "directory"]],
  ["win32", ["file"]],
] as const)("On %s a new file is written, and these are synced: %j", (system, expected) => {
  const dir = scratchDirectory();
  const file = join(dir, "file");
  const synced = pretend(system);
  writeAtomically(file, "content");
  expect(synced.splice(0)).toEqual(expected);
  syncFile(file);
  syncDirectory(dir);
  expect(synced).toEqual(expected);
  expect(fs.readFileSync(file, "utf8")).toBe("content");
});

test("A sync in the background opens no directory on Windows, and reports errors elsewhere", async () => {
  const missing = join(scratchDirectory(), "missing");
  pretend("linux");
  await expect(syncDirectoryInBackground(missing)).rejects.toThrow("ENOENT");
  Object.defineProperty(process, "platform", { value: "win32" });
  await expect(syncDirectoryInBackground(missing)).resolves.toBeUndefined();
});
