/** The example of a registry: its types and tests, and its accounts by name in the tools of a running node. */
// @module-tag release
import { type ChildProcess, spawn } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import Database from "better-sqlite3";
import { afterAll, expect, test } from "vitest";
import { checkSaved } from "../../../src/client/light/index.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { answerOfBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const BASE_PORT = await reservePorts();
const NODE_URL = `http://127.0.0.1:${BASE_PORT + 1}`;
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const project = join(scratchDirectory(), "registry");
let dev: ChildProcess | undefined;
afterAll(() => void dev?.kill("SIGKILL"));

cpSync(join(REPOSITORY, "examples", "registry"), project, { recursive: true });
mkdirSync(join(project, "node_modules", "@types"), { recursive: true });
symlinkSync(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
for (const name of ["zod", "@types/node"])
  symlinkSync(join(REPOSITORY, "node_modules", name), join(project, "node_modules", name));

const run = (program: string, ...args: readonly string[]): Promise<string> =>
  runProgram(program, args, { cwd: project, env: { CAIRN_URL: NODE_URL }, withinMs: 120_000 });
const cairn = (...args: readonly string[]): Promise<string> => run(process.execPath, CAIRN, ...args);
const read = (file: string): string => readFileSync(join(project, file), "utf8");
const get = async (path: string) => JSON.parse(await (await fetchAsOwner(`${NODE_URL}${path}`)).text());

/** Lines with a mistake, each with what the compiler says of it. */
const MISTAKES = [
  ["registry.operation('x', z.object({}), allow('isuer'), () => 1);", '"isuer"'],
  ["registry.operation('x', z.object({}), (_, __, { caller }) => caller);", "'caller'"],
  [
    "registry.operation('x', z.object({ a: z.int() }), allow('admin', { organisation: ({ id }) => id }), () => 1);",
    "'id'",
  ],
  ["testChain(registry).as('a').setRoles({ account: 'a/b', roles: ['boss'] });", '"boss"'],
  ["const code: typeof registry.types.codes[] = ['NO_RIGHT', 'PAST', 'NO_RIHGT'];", '"NO_RIHGT"'],
] as const;

test("The compiler accepts the example, and knows roles, callers and codes", async () => {
  const head = `import { allow } from "cairn-ledger/accounts/v2";
import { testChain } from "cairn-ledger/testing";
import { z } from "zod";
import registry from "./src/application.ts";
`;
  writeFileSync(join(project, "mistakes.ts"), head + MISTAKES.map(([line]) => line).join("\n"));
  const said = await run(join(REPOSITORY, "node_modules", ".bin", "tsc"), "-p", ".").catch(
    (error: Error) => error.message,
  );
  for (const [index, [, words]] of MISTAKES.entries())
    expect(said).toMatch(new RegExp(`mistakes\\.ts\\(${index + 5},.*${words}`));
  expect(said.match(/\(\d+,\d+\): error/g)).toHaveLength(MISTAKES.length);
});

test("The application has at most 130 lines, and its tests pass", async () => {
  expect((read("src/upgrade.ts") + read("src/application.ts")).match(/\n/g)!.length).toBeLessThanOrEqual(130);
  const printed = await run(process.execPath, "--test");
  expect(printed).toContain("fail 0");
  // The tests warn where the runtime and Node.js differ.
  expect(printed).not.toContain("is not isolated");
});

test("A node refuses strangers, and tools name an account, also by a key that it has lost", async () => {
  dev = spawn(process.execPath, [CAIRN, "dev", "--base-port", `${BASE_PORT}`], { cwd: project });
  let said = "";
  for (const stream of [dev.stdout, dev.stderr]) stream?.on("data", (chunk) => (said += chunk));
  await expect.poll(() => said, { timeout: 100_000 }).toContain("west/1");
  const unsigned = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: '{"suspend":{"id":"a","suspended":true}}',
  };
  expect(await (await fetchAsOwner(`${NODE_URL}/v1/transactions`, unsigned)).text()).toMatch(
    /NOT_ADMITTED.*NOT_SIGNED/,
  );

  const [issued] = (await get("/v1/transactions?limit=1")).transactions;
  expect(issued.authorName).toBe("west/office");
  const replace = ["replaceKeys", JSON.stringify({ account: "west/office", key: "ab".repeat(32) })];
  const opened = await answerOfBuilt(["call", ...replace, "--key", "west-ann", "--json"], project, {
    CAIRN_URL: NODE_URL,
  });
  expect(opened.status).toBe(4);
  const { request } = JSON.parse(opened.out).receipt.result;
  expect(await cairn("call", "approve", JSON.stringify({ request }), "--key", "west-bob")).toContain('"missing": 0');
  expect(await cairn("tx", "show", issued.id)).toMatch(/name +west\/office/);
  expect(await cairn("inspect", ".cairn/node0", "tx", issued.id)).toMatch(/name +west\/office/);

  const [saved, genesis] = [await get(`/v1/transactions/${issued.id}?proof=true`), await get("/v1/genesis")];
  const [{ id: approval }] = (await get("/v1/transactions?limit=1")).transactions;
  const { authorProof: ofAnother } = await get(`/v1/transactions/${approval}?proof=true`);
  const check = (edited: object) => checkSaved({ ...saved, ...edited }, genesis);
  expect(await check({})).toMatchObject({ authorName: { name: "west/office", isProven: true }, unproven: [] });
  expect(await check({ authorName: "west/bob" })).toMatchObject({ kind: "nothing", field: "authorName" });
  const forged = {
    ...saved.authorProof,
    entries: [{ ...saved.authorProof.entries[0], value: ofAnother.entries[0].value }],
  };
  for (const authorProof of [undefined, ofAnother, forged])
    expect(await check({ authorName: "west/bob", authorProof })).toMatchObject({ authorName: { isProven: false } });

  await cairn("follow", "--to", "registry.db", "--once");
  const database = new Database(join(project, "registry.db"), { readonly: true });
  const rows = database.prepare(/```sql\n(.*?)```/s.exec(read("README.md"))![1]!).all();
  database.close();
  expect(rows).toContainEqual({ name: "west/office", transactions: 1 });
});
