// This release opens a node's directory from every stored archive, and verifies it without starting the node.
import { globSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { storedArchives, unpack } from "./make.ts";
import { linkPackage } from "./makeApplication.ts";

test.each(storedArchives())("Release %s, %s: the stored blocks, receipts and state verify", async (release, kind) => {
  const dir = scratchDirectory();
  unpack(release, kind, dir);
  const [database] = globSync("**/chain.db", { cwd: dir }).sort();
  linkPackage(dir, join(CAIRN, "..", ".."));
  expect(await runBuilt(["inspect", dirname(database), "verify"], dir)).toContain("ok: everything checked is right");
});
