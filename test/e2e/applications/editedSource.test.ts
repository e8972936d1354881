/** The trial on a chain that runs source files, which an author edits while a call waits. */
// @module-tag release
import { spawnSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { CAIRN, NetworkProcesses } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();

function cairn(words: string): { status: number | null; stdout: string; stderr: string } {
  const env = { ...process.env, CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
  return spawnSync(process.execPath, [CAIRN, ...words.split(" ")], { cwd: root, encoding: "utf8", env });
}

function writeSource(exported: string): void {
  const source = `import { application, collection, onlyScheduled } from "cairn-ledger/application";
import { z } from "zod";
const define = (cents: number) => application("payments", { paid: collection(z.int()) })
  .operation("pay", z.object({ cents: z.int().default(cents) }), onlyScheduled, ({ cents }, { paid }) => paid.set("x", cents))
  .operation("plan", z.object({}), (_, __, { schedule, time }) => schedule("rent", time + 86_400_000, "pay", {}));
export default ${exported};`;
  writeFileSync(join(root, "payments.ts"), source);
}

test("Edited sources do not pass for the code in force, and a refusal before the trial shows its findings", async () => {
  mkdirSync(join(root, "node_modules"));
  symlinkSync(REPOSITORY, join(root, "node_modules", "cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(root, "node_modules", "zod"));
  writeFileSync(join(root, "package.json"), '{"type":"module","cairn":{"application":"./payments.ts"}}');
  writeSource("define(5)");
  expect(cairn(`testnet net --trusted --producers 1 --followers 1 --base-port ${BASE_PORT}`)).toMatchObject({
    status: 0,
  });
  const network = NetworkProcesses.openDirectory(join(root, "net"), BASE_PORT);
  const [producer, follower] = network.nodes;
  onTestFinished(async () => {
    await Promise.all(network.nodes.map((node) => node.stop("SIGTERM")));
  });
  await Promise.all([producer.start(), follower.start()]);
  await network.awaitLeader();
  expect(cairn("call plan")).toMatchObject({ status: 0 });

  const doubt = "its source files may be edited, so compare the schemas";
  expect(cairn("pack --out same.cairn")).toMatchObject({ status: 0 });
  const { code } = JSON.parse(cairn("code try same.cairn --from net/node0 --json").stdout);
  expect(cairn("code install net/node0 same.cairn")).toMatchObject({ status: 0 });
  const tryAtNode = async () =>
    (await fetchAsOwner(`${producer.url}/v1/upgrade/trial?code=${code}`, { method: "POST" })).json();
  expect(await tryAtNode()).toMatchObject({ waitingWorkCheck: { steps: true } });
  writeSource("define(500)");
  expect(await tryAtNode()).toMatchObject({ works: true, doubtsCodeInForce: true });
  expect(cairn("code try --from net/node0 --strict")).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(doubt),
  });

  writeSource("define(500).upgradeFrom(define(5), {})");
  await producer.stop("SIGTERM");
  await producer.start();
  await network.awaitLeader();
  await expect.poll(() => cairn("peers").stdout).toContain(follower.node.name);
  const refused = cairn("producers propose net/node0 --upgrade");
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringMatching(/5 becomes 500.*lack version 2/s) });
  expect(refused.stderr).not.toContain(doubt);
});
