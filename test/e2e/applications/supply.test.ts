/** The example of a supply chain: its types, its tests, and its client and report on a running node. */
// @module-tag release
import { type ChildProcess, spawn } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import Database from "better-sqlite3";
import { afterAll, expect, test } from "vitest";
import { CAIRN, poll, runProgram } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();
const project = join(root, "supply");
let dev: ChildProcess | undefined;
afterAll(async () => {
  dev?.kill("SIGKILL");
});

cpSync(join(REPOSITORY, "examples", "supply"), project, { recursive: true });
mkdirSync(join(project, "node_modules", "@types"), { recursive: true });
symlinkSync(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
for (const name of ["zod", "@types/node"])
  symlinkSync(join(REPOSITORY, "node_modules", name), join(project, "node_modules", name));

function run(program: string, ...args: readonly string[]): Promise<string> {
  const env = { CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
  return runProgram(program, args, { cwd: project, env, withinMs: 400_000 });
}
const compile = () => run(join(REPOSITORY, "node_modules", ".bin", "tsc"), "-p", ".");

/** Lines with a mistake, each with what the compiler says of it. */
const MISTAKES = [
  ["simulate(supply, { next: () => ({ cancle: { id: 's' } }) });", "cancle"],
  ["testChain(supply).as('maker').cancle({ id: 's' });", "Did you mean 'cancel'"],
  ["testChain(supply).state.shipments.by('good', 'cheese');", '"good"'],
  ["new CairnClient('').for<typeof supply>('suply');", '"suply"'],
  ["void new CairnClient('').for<typeof supply>('supply').outcome({ cancle: { id: 's' } });", "cancle"],
  ["if (new CairnClient('').for<typeof supply>('supply').codeOf(1) === 'NOT_YUORS') throw 1;", '"NOT_YUORS"'],
  ["supply.nextVersion({ prices: collection<Map<string, bigint>>() });", "JSON cannot represent this value"],
  ["supply.nextVersion({ companies: collection<{ size: number }>() }, { companies: ({ name }) => name });", "size"],
] as const;

/** Lines whose types say nothing of the operations, so that only nodes can check these. */
const OPEN = [
  "const operations: unknown[] = [{ cancel: { id: 's' } }];",
  "void new CairnClient('').for<typeof supply>('supply').outcome(operations);",
  "void new CairnClient('').for<typeof supply>('supply').prepare({ [String(1)]: { id: 's' } });",
  "simulate(supply, { next: (): object => ({ cancel: { id: 's' } }) });",
];

test("the compiler accepts the example, and finds mistakes in its use", async () => {
  expect(await compile()).toBe("");
  const head = `import { collection } from "cairn-ledger/application";
import { CairnClient } from "cairn-ledger/client";
import { simulate, testChain } from "cairn-ledger/testing";
import supply from "./src/application.ts";
`;
  writeFileSync(join(project, "mistakes.ts"), head + [...MISTAKES.map(([line]) => line), ...OPEN].join("\n"));
  const said = await compile().then(
    () => "",
    (error: Error) => error.message,
  );
  for (const [index, [, words]] of MISTAKES.entries())
    expect(said).toMatch(new RegExp(`mistakes\\.ts\\(${index + 5},.*${words}`));
  expect(said.match(/^mistakes/gm)).toHaveLength(MISTAKES.length);
  writeFileSync(join(project, "mistakes.ts"), "");
});

test("the tests of the example pass", async () => {
  const printed = await run(process.execPath, "--test");
  expect(printed).toContain("fail 0");
  // The tests warn where the runtime and Node.js differ.
  expect(printed).not.toContain("is not isolated");
}, 400_000);

test("its client sends a shipment, which a report in SQL shows", async () => {
  dev = spawn(process.execPath, [CAIRN, "dev", "--base-port", `${BASE_PORT}`], { cwd: project });
  let said = "";
  dev.stdout?.on("data", (chunk) => (said += chunk));
  await poll("the seed", 60_000, async () => said.includes('"name":"shop"') || undefined);
  expect(await run(process.execPath, "client.ts")).toContain("'delivered'");
  await run(process.execPath, CAIRN, "follow", "--to", "supply.db", "--once");
  const [, report] = /```sql\n(.*?)```/s.exec(readFileSync(join(project, "README.md"), "utf8")) as RegExpExecArray;
  const database = new Database(join(project, "supply.db"), { readonly: true });
  expect(database.prepare(report as string).all()).toMatchObject([{ name: "maker", "sum(quantity)": 12 }]);
  database.close();
});
