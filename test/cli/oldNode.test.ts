/** The command `cairn`, installed for all (`npm install -g`) where Node.js is too old. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";

const prefix = scratchDirectory();
const command = join(prefix, "lib/node_modules/cairn-ledger/bin/cairn.js");
const OLD = `Object.defineProperty(process, "versions", { value: { ...process.versions, node: "20.19.0" } })`;

function cairn(...args: string[]) {
  const asOld = ["--import", `data:text/javascript,${encodeURIComponent(OLD)}`];
  const { status, stdout, stderr } = spawnSync(process.execPath, [...asOld, command, ...args], { encoding: "utf8" });
  return { status, stdout, stderr };
}

test("Under an old Node.js, cairn says how to install a newer one for itself, and then uses it", () => {
  cpSync(fileURLToPath(new URL("../../bin", import.meta.url)), join(command, ".."), { recursive: true });
  writeFileSync(join(command, "../../package.json"), `{ "type": "module" }`);
  const refused = cairn("status");
  expect(refused.status).toBe(2);
  const [, folder] = /`npm install --prefix "(.*)" node@26`/.exec(refused.stderr) ?? [];
  expect(folder).toBe(join(prefix, "lib/cairn-node"));

  const own = join(folder!, "node_modules/node");
  mkdirSync(join(own, "bin"), { recursive: true });
  writeFileSync(join(own, "package.json"), `{ "name": "node" }`);
  writeFileSync(join(own, "bin/node"), `#!/bin/sh\necho "$0"\n`, { mode: 0o755 });
  expect(cairn("status")).toEqual({ status: 0, stdout: `${own}/bin/node\n`, stderr: "" });
});
