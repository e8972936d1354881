/** Release 0.6.0 reads a state.db rightly or refuses it, and the manual's statements lead back to its format. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, test } from "vitest";
import { previousRelease, RELEASE_0_6, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { fillNode } from "../node/filledNode.ts";

test.skipIf(whyNoPreviousRelease(RELEASE_0_6) !== undefined)(
  "Release 0.6.0 refuses only a state.db with long values, and reads it after the manual's conversion",
  { tags: ["release"] },
  async () => {
    const [cairn, root] = [await previousRelease(RELEASE_0_6), scratchDirectory()];
    const verify = (name: string) => {
      const args = [cairn, "inspect", join(root, name), "verify"];
      const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
      return status === 0 ? "ok" : stdout + stderr;
    };
    await fillNode(join(root, "short"), 2);
    expect(verify("short")).toBe("ok");
    await fillNode(join(root, "long"), 2, {}, { a: "a".repeat(1_100), b: "b".repeat(9_000) });
    expect(verify("long")).toContain("it has format 2, this program 1");

    const manual = readFileSync(join(import.meta.dirname, "../../docs/reference/compatibility.md"), "utf8");
    new Database(join(root, "long", "state.db")).exec(/sqlite3 DIR\/state\.db "([^"]+)"/.exec(manual)![1]!).close();
    expect(verify("long")).toBe("ok");
  },
);
