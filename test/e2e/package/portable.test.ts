/**
 * The commands that a developer uses work on every system. The GitHub workflow runs this file on Windows and macOS, so it
 * uses no shell, no process group and no program but Node.js.
 */
// @module-tag release
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..", "..");
const CAIRN = join(REPOSITORY, "bin", "cairn.js");
const TICKET = '{"id": "a", "title": "Größe"}';

function link(target: string, path: string): string {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(target, path, "junction");
  return path;
}

/** Makes a folder whose path has a space and a letter outside ASCII, and leads through a link as /tmp does on macOS. */
function makeHome(): string {
  const root = scratchDirectory();
  const real = join(root, "private", "Jörg Li");
  mkdirSync(real, { recursive: true });
  return link(real, join(root, "Jörg Li"));
}

/** Returns the options of a process that a shell starts in a folder. */
const inFolder = (cwd: string, env = {}) => ({ cwd, env: { ...process.env, PWD: cwd, ...env } });

async function cairn(cwd: string, args: string[], env = {}): Promise<string> {
  return (await promisify(execFile)(process.execPath, [CAIRN, ...args], inFolder(cwd, env))).stdout;
}

function start(cwd: string, args: string[], env = {}) {
  const child = spawn(process.execPath, [CAIRN, ...args], inFolder(cwd, env));
  const closed = once(child, "close");
  onTestFinished(async () => {
    child.stdin.destroy();
    child.kill();
    await closed;
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", (text) => (output += text));
  const says = (text: RegExp) => expect.poll(() => output, { timeout: 120_000 }).toMatch(text);
  return { child, closed, says };
}

async function makeProject(): Promise<string> {
  const project = join(makeHome(), "desk");
  await cairn(dirname(project), ["new", project, "--no-install", "--package", "unused"]);
  link(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
  for (const name of ["zod", "typescript", "@types"])
    link(join(REPOSITORY, "node_modules", name), join(project, "node_modules", name));
  return project;
}

function edit(file: string, change: (text: string) => string): void {
  writeFileSync(file, change(readFileSync(file, "utf8")));
}

test("cairn dev takes a call with an encrypted key, replays it after an edit, and stops its node cleanly", async () => {
  const [project, port] = [await makeProject(), await reservePorts()];
  const env = { CAIRN_URL: `http://127.0.0.1:${port + 1}`, CAIRN_PASSPHRASE_FILE: "words.txt" };
  writeFileSync(join(project, "words.txt"), "süße Wörter\r\n");
  // The command ends with this program, because a test cannot press Ctrl-C on Windows.
  writeFileSync(join(project, "page.js"), "process.stdin.resume();");
  const dev = start(project, ["dev", "--dir", "chain", "--base-port", `${port}`, "--run", "node page.js"]);
  const owner = (await cairn(project, ["keys", "generate", "me.key", "--encrypt"], env)).trim();
  await dev.says(/ready http/);
  expect(await cairn(project, ["call", "open", TICKET, "--key", "me"], env)).toContain("irreversible");

  edit(join(project, "src", "application.ts"), (text) => text.replace("{ title, owner", '{ title: title + "!", owner'));
  await dev.says(/replayed 1 transactions, 0 of them failed.*ready http/s);
  expect(JSON.parse(await cairn(project, ["query", "list"], env))).toEqual([["a", { title: "Größe!", owner }]]);

  dev.child.stdin.end();
  expect(await dev.closed).toEqual([0, null]);
  expect(readFileSync(join(project, "chain", "node0.log"), "utf8")).toMatch(/stopped.*\n$/);
});

test("A frozen project packs to the same bytes with the line endings of Windows, and testChain runs it", async () => {
  const project = await makeProject();
  await cairn(project, ["freeze"]);
  const pack = async () => JSON.parse(await cairn(project, ["pack", "--json"]));
  const packed = await pack();
  for (const file of ["src/application.ts", "src/upgrade.ts", "frozen/1/src/application.ts", "frozen/1/frozen.json"])
    edit(join(project, file), (text) => text.replaceAll("\n", "\r\n"));
  expect(await pack()).toEqual({ ...packed, version: 2 });

  writeFileSync(
    join(project, "try.js"),
    `import { testChain } from "cairn-ledger/testing";
    import application from "./src/upgrade.ts";
    const chain = testChain(application);
    chain.as("ann").open(${TICKET});
    console.log(chain.state.tickets.get("a").title);`,
  );
  const tried = await promisify(execFile)(
    process.execPath,
    ["--import", "cairn-ledger/register", "try.js"],
    inFolder(project),
  );
  expect(tried).toEqual({ stdout: "Größe\n", stderr: "" });
});

test("A node that cairn init has made outside the project finds the application from its own folder", async () => {
  const [project, dir, port] = [await makeProject(), join(makeHome(), "node"), await reservePorts()];
  await cairn(project, ["init", dir, "--trusted"]);
  await start(dir, ["start", ".", "--listen", `127.0.0.1:${port}`, "--http", `127.0.0.1:${port + 1}`]).says(
    /^listening/m,
  );
  expect(JSON.parse(await cairn(project, ["query", "list", "--url", `http://127.0.0.1:${port + 1}`]))).toEqual([]);
});

test("The nodes of cairn devnet commit a write together", async () => {
  const [home, port] = [makeHome(), await reservePorts()];
  await start(home, ["devnet", "--producers", "2", "--followers", "0", "--base-port", `${port}`]).says(/leader node/);
  expect(await cairn(home, ["kv", "put", "a", "b", "--url", `http://127.0.0.1:${port + 1}`])).toContain("irreversible");
});
