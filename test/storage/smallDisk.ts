/** A small disk (a tmpfs) that tests fill up. Mounting one needs root. */
import { execFileSync } from "node:child_process";
import { appendFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";

/** Mounts an empty disk before each test. Tests are to be skipped unless `isThere`. */
export function useSmallDisk(megabytes: number) {
  const dir = scratchDirectory();
  const mount = (): boolean => {
    try {
      execFileSync("mount", ["-t", "tmpfs", "-o", `size=${megabytes}m`, "cairn-test", dir], { stdio: "pipe" });
      return true;
    } catch {
      return false;
    }
  };
  // Lazily, because a failed test may have left a file open.
  const unmount = (): unknown => execFileSync("umount", ["--lazy", dir]);
  const isThere = mount();
  if (isThere) {
    unmount();
    beforeEach(() => void mount());
    afterEach(() => void unmount());
  }
  return {
    dir,
    isThere,
    /** Leaves no byte free. */
    fill(): void {
      try {
        for (;;) appendFileSync(join(dir, "ballast"), Buffer.alloc(64 * 1024));
      } catch (error) {
        expect(error).toMatchObject({ code: "ENOSPC" });
      }
    },
    makeRoom: (): void => rmSync(join(dir, "ballast")),
  };
}
