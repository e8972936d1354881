/** Isolated applications as users make them: with packages, in tests, and on BFT producers. */
// @module-tag release
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { decodePackedFile } from "../../../src/runtime/loading/packedFile.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { computeCodeChange } from "../../../src/governance/codeChange.ts";
import { makeOrder, ORDERS } from "../../../tools/bench/orders.ts";
import { signOperations, writeProject } from "../../../tools/bench/project.ts";
import { LoadClient } from "../../../tools/network/loadClient.ts";
import { CAIRN, NetworkProcesses, runProgram } from "../../../tools/network/processes.ts";
import { newState, outcomeOf } from "../../runtime/isolation/guests.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { locatePackage } from "../../fixtures/samplePackages.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();

/** Writes a project, and returns a function that runs Node.js in it. */
function project(name: string, source: string, files: Readonly<Record<string, string>> = {}) {
  const dir = join(root, name);
  mkdirSync(dir);
  writeProject(dir, source);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
  return (...args: readonly string[]) => runProgram(process.execPath, args, { cwd: dir, withinMs: 120_000 });
}

const INVOICES = `import { application, collection } from "cairn-ledger/application";
import { addBusinessDays, differenceInCalendarDays, format, parseISO } from "date-fns";
import { Decimal } from "decimal.js";
import legacy from "legacy";
import * as v from "valibot";
import { z } from "zod";
import rates from "./rates.json" with { type: "json" };

export default application("invoices", { sums: collection<string>() })
  .operation("bill", v.object({ net: v.pipe(v.string(), v.decimal()), mail: v.pipe(v.string(), v.email()) }), ({ net }, { sums }) => {
    const gross = new Decimal(net).times(rates.tax).toDecimalPlaces(2);
    sums.set("all", gross.plus(sums.get("all") ?? 0).toString());
    return [gross.toString(), gross.sqrt().toString(), legacy.hex(net)];
  })
  .operation("due", z.object({ day: z.iso.date(), link: z.url(), lines: z.array(z.string()) }), ({ day }, _, { time }) => {
    const due = addBusinessDays(parseISO(day), 10);
    return [format(due, "EEEE, do MMMM yyyy"), differenceInCalendarDays(due, time)];
  });`;

test("Zod, Valibot, decimal.js, date-fns, CommonJS and JSON give the same results as isolated and as trusted code", async () => {
  const node = project("invoices", INVOICES, {
    "rates.json": '{"tax": "1.19"}',
    "node_modules/legacy/index.js": `const { Buffer } = require("buffer");
      exports.hex = (text) => (process.env.NODE_ENV === "never" ? "" : Buffer.from(text).toString("hex"));`,
  });
  for (const name of ["valibot", "decimal.js", "date-fns"])
    symlinkSync(locatePackage(name), join(root, "invoices", "node_modules", name));
  await node(CAIRN, "pack", "application.ts", "--out", "../isolated.cairn");
  const [isolated, trusted] = ["./isolated.cairn", "./invoices/application.ts"].map((file) => {
    const application = loadApplication(file, root);
    if (!application.ok) throw new Error(application.error);
    return application.value;
  });
  const due = { day: "2027-02-26", link: "https://käse.example/a", lines: [] };
  const transactions = [
    ...["19.99", "0.1", "12345678901234567890.55", "x"].map((net) => ({ bill: { net, mail: "a@b.example" } })),
    ...[due, { ...due, link: "no link" }].map((each) => ({ due: each })),
  ];
  const [inRuntime, inNode] = [isolated, trusted].map((application) => {
    const state = newState();
    return transactions.map((each) => outcomeOf(application, each, state));
  });
  expect(inRuntime).toEqual(inNode);
  expect(inNode.map((each) => each.startsWith('{"ok":true'))).toEqual([true, true, true, false, true, false]);
  expect(outcomeOf(isolated, { due: { ...due, lines: Array(500_000).fill(1) } })).toMatch(
    /^TOO_(MANY_STEPS|MUCH_MEMORY)/,
  );
});

const ODD = `import { application } from "cairn-ledger/application";
import { z } from "zod";
let calls = 0;
export default application("odd", {})
  .operation("count", z.unknown(), () => ++calls)
  .operation("match", z.string(), (text: string) => /^(a+)+$/.test(text));`;
const CHECK = `import { testChain } from "cairn-ledger/testing";
import odd from "./application.ts";
process.on("warning", ({ message }) => console.log(message));
const chain = testChain(odd, { trusted: process.argv[2] === "trusted" }).as("ann");
for (const call of [chain.count, chain.count, ...(process.argv[2] ? [] : [() => chain.match("a".repeat(99) + "!")])])
  try { console.log(call().result); } catch (error) { console.log(error.stack); }`;

test("testChain gives the results of the runtime, warns in a debugger where trusted code differs, and gives those results on request", async () => {
  const node = project("odd", ODD, { "check.js": CHECK });
  const printed = await node("check.js");
  expect(printed).toMatch(/^1\n1\nTOO_MANY_STEPS[^]*odd.application\.ts:6:/);
  expect(await node("--inspect=127.0.0.1:0", "check.js", "isolated")).toContain(
    'as trusted code, odd gives {"ok":true,"result":2}, and not {"ok":true,"result":1}',
  );
  expect(await node("check.js", "trusted")).toContain("differs from one execution to the next");
});

test("An application with a package that needs Node.js is packed and tested only as trusted code, on request", async () => {
  const node = project("reading", `import "reader";\n${ODD.replace("++calls", "7")}`, {
    "node_modules/reader/index.js": 'exports.fs = require("node:fs");',
    "check.js": CHECK,
  });
  await expect(node(CAIRN, "pack", "application.ts")).rejects.toThrow(/requires node:fs[^]*--trusted/);
  expect(await node(CAIRN, "pack", "application.ts", "--trusted")).toContain("as trusted code");
  await expect(node("check.js", "isolated")).rejects.toThrow(/requires node:fs[^]*trusted: true/);
  expect(await node("check.js", "trusted")).toBe("7\n7\n");
});

test("Four BFT producers refuse orders beyond their capacity, finish and attribute a client's import, and end a loop", async () => {
  const node = project("orders", `${ORDERS.replace(/;\s*$/, "")}.operation("loop", z.null(), () => { for (;;); });`);
  await node(CAIRN, "pack", "application.ts");
  const plan = `--engine bft --producers 4 --followers 0 --base-port ${BASE_PORT} --application orders-1.cairn`;
  await node(CAIRN, "testnet", "network", ...plan.split(" "));
  const network = NetworkProcesses.openDirectory(join(root, "orders", "network"), BASE_PORT);
  try {
    await network.startAll();
    const { chainId } = await (await network.awaitLeader()).fetchStatus();
    const author = generateNodeKey();
    // The fees of so many orders exceed an author's part of the backlog, however fast the machine checks them.
    const signed = Array.from({ length: 9_000 }, (_, n) =>
      signOperations(chainId, author, makeOrder(n, author.publicKey)),
    );
    const client = new LoadClient(network.nodes[0].url);
    const answers = await client.submitBatch(signed, "irreversible", 60_000).finally(() => client.close());
    // On a machine that is short of CPU, some of the accepted orders expire.
    expect(answers.map(({ status }) => status)).toEqual(expect.arrayContaining(["irreversible", "full"]));
    const importer = generateNodeKey();
    const importing = new CairnClient(network.nodes[1].url).for("orders", { signer: importer });
    // An order that ran twice would fail, and reject its call.
    const imported = Array.from({ length: 1_200 }, (_, n) => makeOrder(signed.length + n, author.publicKey).order);
    await Promise.all(imported.map((order) => importing.submit.order(order)));
    const isAttributed = async () => {
      const { members, authors } = (await network.nodes[3].fetchStatus()).usage;
      const { steps } = members.find(({ name }) => name === "node1");
      return steps > authors.find(({ key }) => key === importer.publicKey)?.steps / 2;
    };
    await expect.poll(isAttributed).toBe(true);
    expect(await node(CAIRN, "status", "--url", network.nodes[3].url)).toMatch(/members .*node1 \d+ %[^]*order 100 %/);
    const orders = new CairnClient(network.nodes[2].url).for("orders");
    // Nodes that are short of CPU need a quarter of a minute for each execution of the loop.
    const looped = await orders.outcome({ loop: null }, { expiresInMs: 55_000, timeoutMs: 150_000 });
    expect(JSON.stringify(looped)).toContain("TOO_MANY_STEPS");
    await network.awaitConvergence();
  } finally {
    await network.stopAll("SIGKILL");
  }
}, 300_000);

test("code that adds an index, a count or a history to the version in force is refused, because nothing would fill them", async () => {
  const source = (kept: string) => `import { application, collection } from "cairn-ledger/application";
export default application("rows", { rows: collection<string>()${kept} });`;
  const node = project("indexes", source(""), {
    "fix.ts": source('.index("who", (row) => row).counted()'),
    "kept.ts": source(".versioned()"),
    "edited.ts": 'import before from "./kept.ts"; export default before.nextVersion();',
  });
  const [dir, module] = [join(root, "indexes"), "./application.ts"];
  await node(CAIRN, "pack", module, "--out", "first.cairn");
  await node(CAIRN, "pack", "./fix.ts", "--out", "fix.cairn");
  await node(CAIRN, "pack", "./kept.ts", "--out", "kept.cairn");
  await node(CAIRN, "pack", "./edited.ts", "--out", "edited.cairn");
  await node(CAIRN, "init", "node", "--application", "first.cairn");
  const [first, fix, kept, edited] = ["first", "fix", "kept", "edited"].map(
    (name) => decodePackedFile(readFileSync(join(dir, `${name}.cairn`))).value,
  );
  expect(() => computeCodeChange(join(dir, "node"), fix, { code: { from: first.code, to: fix.code } })).toThrow(
    "rows.who, rows.count() would lack the stored entries",
  );
  expect(() => computeCodeChange(join(dir, "node"), kept, { code: { from: first.code, to: kept.code } })).toThrow(
    "the history of rows would have gaps",
  );
  const upgrade = { code: { from: first.code, to: edited.code }, application: { from: 1, to: 2 } };
  expect(() => computeCodeChange(join(dir, "node"), edited, upgrade)).toThrow("the history of rows would have gaps");
  expect(computeCodeChange(join(dir, "node"), first, { code: { from: first.code, to: first.code } }).isolated).toBe(
    true,
  );
});
