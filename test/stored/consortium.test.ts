/**
 * The registry of release 0.3.0 moves to version 2 of accounts while it runs. The archive has the four producers of a private
 * BFT chain, which were killed after an upgrade of the packed registry, with the keys of its accounts.
 */
// @module-tag release
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { readPacked } from "../../src/runtime/loading/packedFile.ts";
import { CAIRN, runProgram } from "../../tools/network/processes.ts";
import { start } from "../e2e/applications/startedNode.ts";
import { answerOfBuilt } from "../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { movePorts, unpack } from "./make.ts";
import { linkPackage } from "./makeApplication.ts";

const PORT = await reservePorts();
const REPOSITORY = join(CAIRN, "..", "..");

const VERSION_3 = `import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { z } from "zod";
import before from "./application.ts";
import { id, issue, newCertificate, unrevoked } from "./version1.ts";

const owner = ({ id }, state) => unrevoked(state, id).organisation;

export default before
  .nextVersion({}, undefined, { loses: { requests: ["revoke"] } })
  .use(accounts({ roles: ["issuer"], outsideWitness: true }))
  .operation("issue", newCertificate, allow("issuer"), (input, state, context) =>
    issue({ ...input, kind: "diploma", suspended: false }, state, context),
  )
  .operation(
    "revoke",
    z.object({ id, reason: z.string() }),
    approvedBy((input, state) => ({ organisation: owner(input, state), role: ["admin", "issuer"], count: 2 })),
    ({ id, reason }, state, { time }) => state.certificates.set(id, { ...unrevoked(state, id), revoked: { at: time, reason } }),
  )`;
const SUSPEND = `
  .operation("suspend", z.object({ id, suspended: z.boolean() }), allow("admin", { organisation: owner }), ({ id, suspended }, state) =>
    state.certificates.set(id, { ...unrevoked(state, id), suspended }),
  );`;

test("The registry of release 0.3.0 keeps its accounts, keys and names in an upgrade to accounts/v2", async () => {
  const dir = scratchDirectory();
  unpack("0.3.0", "consortium", dir);
  const dirs = ["north", "south", "west", "east"].map((name) => join(dir, name));
  movePorts(dirs, PORT);
  linkPackage(dir, REPOSITORY);
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(dir, "node_modules", "zod"));
  const env = { CAIRN_URL: `http://127.0.0.1:${PORT + 1}` };
  const cairn = (line: string) =>
    runProgram(process.execPath, [CAIRN, ...line.split(" ")], { cwd: dir, env, withinMs: 120_000 });
  const call = async (line: string) => {
    const { status, out, err } = await answerOfBuilt(`call ${line} --json`.split(" "), dir, env);
    expect(status, out + err).toBe(out.includes('"waiting": [') ? 4 : 0);
    return JSON.parse(out);
  };
  const query = async (line: string) => JSON.parse(await cairn(`query ${line} --json`));

  // The packed file has the sources of the earlier versions.
  const packed = readPacked(join(dir, "registry-2.cairn"));
  if (!packed.ok) throw new Error(packed.error);
  mkdirSync(join(dir, "src"));
  const withChecked = (text: string) =>
    text.replace(/suspended: false,\s*\}\),\s*\},/, '$& { checked: ["certificate", "newest", "ofDocument"] },');
  for (const { path, text } of packed.value.modules)
    if (path.startsWith("src/")) writeFileSync(join(dir, path), withChecked(text));
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  for (const [name, source] of Object.entries({ forgetful: VERSION_3, complete: VERSION_3 + SUSPEND })) {
    writeFileSync(join(dir, "src", `${name}.ts`), source);
    await cairn(`pack ./src/${name}.ts --out ${name}.cairn`);
  }

  const nodes = await Promise.all(dirs.map((each) => start(each)));
  const { asOf: _, ...stored } = JSON.parse(readFileSync(join(dir, "query.json"), "utf8"));
  const revoke = 'revoke {"id":"north/1","reason":"error"} --key office';
  const early = await call(revoke);
  expect(early.waiting).toMatchObject([{ operation: "revoke", missing: 1 }]);
  expect(await query('certificate {"id":"north/1"}')).toMatchObject(stored);
  const accounts = await query("listAccounts");

  await expect(cairn("producers propose north --application forgetful.cairn --upgrade")).rejects.toThrow(
    "have guards of cairn-ledger/accounts/v1: suspend",
  );
  await cairn("producers propose north south west --application complete.cairn --upgrade");
  await expect(call(`approve {"request":"${early.waiting[0].request}"} --key ann`)).rejects.toThrow("NO_REQUEST");
  expect(await query("listAccounts")).toEqual(accounts);
  const { request } = (await call(revoke)).receipt.result;
  const { id, height } = await call(`approve {"request":"${request}"} --key ann`);
  expect(await cairn(`tx show ${id}`)).toMatch(/revoke was executed for north\/office[^]*name +north\/ann/);

  await vi.waitUntil(() => nodes.every(({ api }) => api.status().irreversible.height >= height), 60_000);
  expect(await query(`certificate {"id":"north/1"} --url ${nodes[3]!.url}`)).toMatchObject({ status: "revoked" });
  await Promise.all(nodes.map(({ stop }) => stop()));
  expect(await cairn("inspect east verify")).toContain("ok: everything checked is right");
}, 300_000);
