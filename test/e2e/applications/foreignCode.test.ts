/** No command runs isolated code in Node.js. The project here leaves a trace wherever any of it gets there. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { beforeEach, expect, vi } from "vitest";
import { makeProgram } from "../../../src/cli/program.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { HEAD } from "../../runtime/isolation/guests.ts";
import { answerOfBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { type OnStepFinished, story } from "../../fixtures/story.ts";
import { start } from "./builtNode.ts";

const [root, port] = [scratchDirectory(), await reservePorts()];
const TRACE = join(root, "trace");
const leaveTrace = (who: string): string =>
  `globalThis.process?.getBuiltinModule("fs").appendFileSync(${JSON.stringify(TRACE)}, "${who} ");`;
const NEXT = 'import first from "./first.ts"; export default first.nextVersion();';
const FIRST = `${HEAD}import { one } from "modern"; import { two } from "legacy";
export default application("odd", { rows: collection() })
  .operation("add", any, (_, { rows }) => { console.log("adding"); rows.set("a", one + two); });`;

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

writeProject(root, FIRST);
write("first.ts", FIRST);
write("next.ts", NEXT);
write("package.json", '{"type": "module", "cairn": {"application": "./application.ts"}}');
write("node_modules/modern/package.json", '{"name": "modern", "type": "module", "exports": "./index.js"}');
write("node_modules/modern/index.js", `${leaveTrace("modern")} export const one = 1;`);
write("node_modules/legacy/index.js", `${leaveTrace("legacy")} exports.two = 2;`);
for (const name of ["rolldown.config.js", "vite.config.js", ".pnp.cjs", "node_modules/rolldown/index.js"])
  write(name, leaveTrace(name));

function takeTrace(): string {
  const trace = existsSync(TRACE) ? readFileSync(TRACE, "utf8") : "";
  rmSync(TRACE, { force: true });
  return trace;
}

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

const tried: string[][] = [];

async function cairn(words: string, status = 0): Promise<string> {
  tried.push(words.split(" "));
  const answer = await answerOfBuilt(words.split(" "), root);
  expect({ words, trace: takeTrace(), status: answer.status }, answer.err).toEqual({ words, trace: "", status });
  return answer.out + answer.err;
}

/** Starts a command that runs until the step ends, and waits until it is ready. @returns a function that waits for output */
async function serve(words: string, onStepFinished: OnStepFinished): Promise<(pattern: RegExp) => Promise<void>> {
  tried.push(words.split(" "));
  const child = spawn(process.execPath, [CAIRN, ...words.split(" ")], { cwd: root });
  const closed = once(child, "close");
  onStepFinished(async () => {
    child.kill();
    await closed;
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  const awaitOutput = (pattern: RegExp) => vi.waitFor(() => expect(output).toMatch(pattern), 60_000);
  await awaitOutput(/ready http/);
  return awaitOutput;
}

function listCommandsWithCode(command: CommandUnknownOpts, path: readonly string[] = []): (readonly string[])[] {
  return [
    ...(command.options.some(({ long }) => long === "--application") ? [path] : []),
    ...command.commands.flatMap((each) => listCommandsWithCode(each, [...path, each.name()])),
  ];
}

const step = story("Only trusted code leaves a trace in Node.js");

step(
  "A chain is founded, read, copied and upgraded without a trace, also where its sources stand in",
  async (onStepFinished) => {
    await cairn("pack --out one");
    await cairn("pack next.ts --out two");
    await cairn("init single --application one");
    await cairn("testnet net --application one");
    await cairn(`member a --address 127.0.0.1:${port} --listen 127.0.0.1:${port}`);
    await cairn(`member b --address 127.0.0.1:${port + 6} --listen 127.0.0.1:${port + 6}`);
    await cairn("found a/a.member.json b/b.member.json --name c --engine raft --application one");
    await cairn(`join a genesis.json --application one --http 127.0.0.1:${port + 1} --yes`);
    await cairn(`join b genesis.json --http 127.0.0.1:${port + 7} --yes`);
    await cairn("join follower genesis.json --yes");
    const nodes = await Promise.all([start(join(root, "a")), start(join(root, "b"))]);
    for (const { stop } of nodes) onStepFinished(stop);
    const [{ url, awaitStored }] = nodes;
    await cairn(`call add {} --key a/node.key --url ${url}`);
    await awaitStored();
    await cairn("backup create a backup");
    await cairn("snapshot create a --out state");
    await cairn("inspect a export --out blocks");
    await cairn("backup restore backup restored");
    await cairn("snapshot restore state resumed --trust-source");
    await cairn("import blocks imported --genesis genesis.json");
    await cairn("code try two --from backup");
    await cairn("code try next.ts --from a");
    await cairn("inspect a verify --against ./application.ts");
    const questions = ["verify", "history a --collection rows"];
    const readers = ["a", url].flatMap((where) => questions.map((question) => `inspect ${where} ${question}`));
    for (const words of [...readers, "backup verify backup", "snapshot verify state"])
      for (const flag of ["", " --application ./application.ts"]) await cairn(words + flag);
    await cairn("collections prove backup rows --out backup.proof");
    await cairn(`collections prove ${url} rows --out node.proof --application ./application.ts`);
    const verify = "collections verify node.proof --genesis genesis.json --application";
    await cairn(`${verify} one`);
    await cairn(`${verify} ./application.ts`);
    expect(await cairn(`${verify} two`, 2)).toContain("two is not the code of block");

    // Where the packed file is missing, the project of the working directory is tried in its place.
    for (const folder of ["state.code", "blocks.code"]) rmSync(join(root, folder), { recursive: true });
    await cairn("snapshot verify state");
    expect(await cairn("import blocks lacking --genesis genesis.json", 2)).toContain("code fetch");

    await cairn("code install follower two");
    await cairn("producers propose a --application two --out proposal.json");
    await cairn("producers approve proposal.json b --application two --yes");
  },
);

step("cairn devnet runs a packed file without a trace", async (onStepFinished) => {
  await serve(`devnet --application one --producers 1 --followers 0 --base-port ${port + 2}`, onStepFinished);
  await cairn(`call add {} --url http://127.0.0.1:${port + 3}`);
});

step(
  "cairn dev, its replay, the trial of an upgrade and commands on its directory leave no trace",
  async (onStepFinished) => {
    const awaitOutput = await serve(`dev --base-port ${port + 4}`, onStepFinished);
    await cairn(`call add {} --url http://127.0.0.1:${port + 5}`);
    await awaitOutput(/^adding$/m);
    await cairn("inspect .cairn/node0 verify");
    write("application.ts", NEXT);
    await awaitOutput(/replayed 1 transactions[^]*ready http/);
    await runProgram(process.execPath, [CAIRN, "producers", "propose", ".cairn/node0", "--upgrade"], { cwd: root });
    write("application.ts", 'import "reader";');
    write("node_modules/reader/index.js", `${leaveTrace("reader")} require("node:fs");`);
    await awaitOutput(/requires node:fs[^]*--trusted[^]*keeps running/);
    await cairn(`call add {} --url http://127.0.0.1:${port + 5}`);
    // Code with another name loads, but cannot replay the chain.
    write("application.ts", FIRST.replace('"odd"', '"even"'));
    await awaitOutput(/the chain is unchanged[^]*waiting until/);
    write("application.ts", NEXT);
    await awaitOutput(/waiting until[^]*replayed [^]*ready http/);
    expect(takeTrace()).toBe("");
  },
);

step("The steps above have tried every command that takes code", () => {
  // The questions of inspect get their code in the same way, and a benchmark takes only the name of one of its own.
  const commands = listCommandsWithCode(makeProgram(() => undefined)).filter(
    ([first]) => first !== "inspect" && first !== "bench",
  );
  expect(commands).toContainEqual(["producers", "approve"]);
  expect(commands.filter((path) => !tried.some((words) => path.every((word, i) => words[i] === word)))).toEqual([]);
});

step("After the test's own import, testChain runs the application in Node.js only for coverage", async () => {
  write(
    "check.js",
    `import { rmSync } from "node:fs"; import { testChain } from "cairn-ledger/testing"; import odd from "./first.ts";
    rmSync("trace"); testChain(odd).as("ann").add();`,
  );
  expect(await runProgram(process.execPath, ["check.js"], { cwd: root })).toBe("adding\nadding\n");
  expect(takeTrace()).toBe("");
  const env = { NODE_V8_COVERAGE: join(root, "coverage") };
  await once(spawn(process.execPath, ["check.js"], { cwd: root, env, stdio: "ignore" }), "close");
  expect(takeTrace()).toContain("modern");
});

step("A chain that begins with source files runs them in Node.js only with --trusted", async () => {
  await cairn("init packing --application ./first.ts");
  expect(takeTrace()).toBe("");
  await answerOfBuilt(["init", "trusting", "--application", "./first.ts", "--trusted"], root);
  expect(takeTrace()).toBe("modern legacy ");
});

step(
  "Sources that need Node.js stand in for a chain whose packed file shows that it began with trusted code",
  async () => {
    write("node_modules/hasher/index.js", 'exports.hash = require("node:crypto").hash;');
    write("hashing.ts", `${HEAD}import "hasher"; export default application("hashing", { rows: collection() });`);
    await cairn("pack hashing.ts --trusted --out hashing.cairn");
    await cairn("init hashing --application hashing.cairn --trusted");
    await cairn("backup create hashing copy");
    const verify = "backup verify copy --application ./hashing.ts";
    renameSync(join(root, "hashing.cairn"), join(root, "hidden"));
    await cairn(verify);
    rmSync(join(root, "copy/code"), { recursive: true });
    expect(await cairn(verify, 2)).toContain("cairn code fetch");
    renameSync(join(root, "hidden"), join(root, "hashing.cairn"));
    await cairn(verify);
  },
);
