/** Whatever a command writes is for its owner alone, even on an open chain and under a umask that forbids nothing. */
import { chmodSync, lstatSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { expect, test } from "vitest";
import { makeProgram } from "../../src/cli/program.ts";
import { CAIRN } from "../../tools/network/processes.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { REPOSITORY, Shell } from "../installed/user.ts";

const list = (text: string): string[] => text.trim().split(/\s*,\s*/);

/** The commands that write files, by the test that runs them. */
const WRITERS = {
  operating: list(`init, testnet, member, found, join, keys generate, keys encrypt, keys rotate, start, follow, audit,
    followers admit, followers revoke, followers keep, followers drop, producers propose, producers approve,
    producers save, inspect export, inspect proof, inspect verify, doctor, snapshot create,
    snapshot restore, backup create, backup verify, backup restore, backup fill, import, recover`),
  developing: list(`new, pack, freeze, dev, devnet, clock, gateway, code fetch, code try, code install,
    collections prove, collections verify`),
  /** These need two organisations with accounts, so guides/documents.test.ts checks their files. */
  documents: list("documents open, documents prove"),
};

/** These create no files, except for the `--out` that all of `inspect` shares, and temporary ones in a closed folder. */
const NON_WRITERS =
  list(`call, query, status, explorer, wait, console, config show, keys show, followers list, code diff, peers off,
  peers on, routes, blocks reject, blocks accept, blocks rejected, kv put, kv get, kv list, kv delete, kv watch, tx submit,
  tx show, tx verify, producers show, producers pass-lead, producers withdraw, producers prove,
  producers confirm-lost-record, documents attach,
  documents status, documents list, documents uploads, documents discard, documents grant, documents renew,
  documents verify, inspect summary, inspect blocks, inspect block, inspect tx, inspect explain, inspect transactions,
  inspect history, inspect forks, inspect lost, inspect certificates, inspect votes, inspect evidence, audit verify,
  snapshot verify, completion, requests list, requests show, requests approve, requests decline, requests withdraw,
  requests release, accounts list, accounts add, accounts change, accounts confirm, accounts import, accounts suspend,
  accounts lift, accounts remove, accounts add-key, accounts remove-key`);

/** These write only made-up data. */
const DEVELOPER_TOOLS = list("sim, bench");

/** The files for others, which follow the user's umask. */
const SHARED = {
  "a member file has only public keys and an address, and goes to the founder": /\.member\.json$/,
  "this genesis has no data, and goes to all members": /^genesis\.json$/,
  "packed code goes to the approvers": /^tickets\/[^/]+\.cairn$/,
  "the sources of a project go to its developers":
    /^tickets(?:$|\/(?:src|test|frozen)\b|\/[^/]*(?:\.(?:json|md|ts|yml|yaml)|ignore|attributes|rc)$)/,
};

const isShared = (path: string): boolean => Object.values(SHARED).some((pattern) => pattern.test(path));

function listCommands({ commands }: CommandUnknownOpts, before = ""): string[] {
  return commands.flatMap((command) => {
    const name = before + command.name();
    return command.commands.length === 0 ? name : listCommands(command, `${name} `);
  });
}

/** Maps all paths below a folder to their permissions, without following links. */
function readModes(root: string, folder = ""): [path: string, mode: number][] {
  return readdirSync(join(root, folder)).flatMap((name) => {
    const path = join(folder, name);
    const stats = lstatSync(join(root, path), { throwIfNoEntry: false });
    if (stats === undefined || stats.isSymbolicLink() || name === "node_modules") return [];
    return [[path, stats.mode & 0o777], ...(stats.isDirectory() ? readModes(root, path) : [])];
  });
}

/** Runs commands under the umask 0, and checks all files after each. */
function openWorkplace(port: number) {
  const root = scratchDirectory();
  const ran = new Set<string>();
  const variables = { CAIRN_URL: `http://127.0.0.1:${port + 1}`, TMPDIR: join(root, "tmp") };
  mkdirSync(variables.TMPDIR, 0o700);
  const check = (line: string): void => {
    ran.add(line.replace(/^inspect \S+/, "inspect"));
    const wrong = readModes(root).filter(([path, mode]) => ((mode & 0o077) !== 0) !== isShared(path));
    expect(
      wrong.map(([path, mode]) => `${path} ${mode.toString(8)}`),
      line,
    ).toEqual([]);
  };
  return {
    root,
    async run(this: void, line: string, folder = ""): Promise<string> {
      const umask = process.umask(0);
      try {
        return await runBuilt(line.split(" "), join(root, folder), variables);
      } finally {
        process.umask(umask);
        check(line);
      }
    },
    async start(this: void, line: string, ready: string, folder = "") {
      const shell = new Shell(join(root, folder), [], variables);
      const running = shell.start(`umask 0; exec node '${CAIRN}' ${line}`);
      await running.says(ready);
      check(line);
      return running;
    },
    listNotRun: (commands: readonly string[]): string[] =>
      commands.filter((command) => ![...ran].some((line) => `${line} `.startsWith(`${command} `))),
  };
}

test("Each command is listed as one that writes files, or as one that does not", () => {
  const listed = [...Object.values(WRITERS).flat(), ...NON_WRITERS, ...DEVELOPER_TOOLS];
  expect(listCommands(makeProgram(() => undefined)).filter((command) => !listed.includes(command))).toEqual([]);
});

test("The commands of operators write only for the owner", { timeout: 300_000 }, async () => {
  const port = await reservePorts();
  const { root, run, start, listNotRun } = openWorkplace(port);
  const [url, trust] = [`http://127.0.0.1:${port + 1}`, "--genesis genesis.json"];
  await run("init single");
  await run(`member north --address 127.0.0.1:${port}`);
  writeFileSync(join(root, "state.jsonl"), '{"key": "a", "value": "b"}\n', { mode: 0o600 });
  await run("found north/north.member.json --name open --engine raft --open --initial-state state.jsonl");
  // A file that has come by mail is open, and a copy must not inherit that.
  chmodSync(join(root, "genesis.state"), 0o644);
  await runBuilt(["join", "north", "genesis.json", "--yes"], root);
  chmodSync(join(root, "genesis.state"), 0o600);
  await run("join reader genesis.json --yes");
  const key = (await run("keys generate new.key")).trim();
  await run("keys encrypt new.key --new-passphrase-file state.jsonl");
  await run("keys rotate reader");

  const node = await start("start north", "listening");
  await run("wait --until votes");
  await run("kv put greeting hello");
  const follower = await start("follow --to chain.sqlite", "");
  await expect.poll(() => readdirSync(root), { timeout: 60_000 }).toContain("chain.sqlite-wal");
  await run(`audit ${url} --once ${trust}`);
  await follower.stop();
  await run(`followers admit north ${key} --name new`);
  await run("followers revoke north new");
  await run(`followers admit north ${key} --name new`);
  await run("followers keep north north --yes");
  await run("followers drop north north --yes");
  await run(`snapshot create ${url} --out fetched.snapshot`);
  await run(`backup create ${url} fetched ${trust}`);
  // The exit status of the doctor depends on the machine.
  await run("doctor north").catch((error: Error) => expect(error.message).toContain("ended with 1"));
  await node.stop();

  await run("inspect north export --out blocks.jsonl");
  await run("inspect north proof block 1 --out proof.json");
  await run("inspect north verify --audit audited");
  await run("snapshot create north --out state.snapshot");
  await run(`snapshot restore state.snapshot restored ${trust}`);
  await run("backup create north backup");
  await run(`backup verify backup ${trust} --audit verified`);
  await run(`backup restore backup whole ${trust}`);
  await run("backup fill backup restored");
  await run(`import blocks.jsonl imported ${trust}`);

  await run(`testnet net --producers 2 --base-port ${port}`);
  const nodes = [await start("start net/node0", "listening"), await start("start net/node1", "listening")];
  await run("wait --until votes");
  const { proposal } = JSON.parse(await run("producers propose net/node0 --limit expiryAheadMs=120000 --json"));
  await run(`producers save ${proposal} saved.json`);
  await run("producers approve saved.json net/node1 --out signed.json --yes");
  for (const each of nodes) await each.stop();
  await run("recover net/node0 --lost node1 --producer node0 --confirm");
  expect(listNotRun(WRITERS.operating)).toEqual([]);
});

test("The commands of developers share only sources and code", { timeout: 300_000 }, async () => {
  const port = await reservePorts();
  const { root, run, start, listNotRun } = openWorkplace(port);
  const cairn = (line: string) => run(line, "tickets");
  await run("new tickets --no-install --package unused");
  mkdirSync(join(root, "tickets/node_modules"));
  symlinkSync(REPOSITORY, join(root, "tickets/node_modules/cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules/zod"), join(root, "tickets/node_modules/zod"));
  const { code, file } = JSON.parse(await cairn("pack --json"));
  const flags = `--producers 1 --followers 0 --base-port ${port} --application ${file}`;
  const devnet = await start(`devnet ${flags}`, "ready http", "tickets");
  await cairn(`code fetch ${code}`);
  await cairn(`code try ${file} --from devnet/node0`);
  await cairn(`code install devnet/node0 ${code}`);
  await devnet.stop();
  await (await start(`dev --from devnet/node0 --base-port ${port}`, "ready http", "tickets")).stop();

  const dev = await start(`dev --base-port ${port}`, "ready http", "tickets");
  await cairn("clock 1d");
  await cairn("collections prove .cairn/node0 tickets --height 1 --out tickets.proof");
  await cairn("collections verify tickets.proof --genesis .cairn/node0/genesis.json --out tickets.csv");
  const { chainId } = JSON.parse(await cairn("status --json"));
  const webhook = `url = "http://127.0.0.1:${port + 6}", secret = "whsec_${"a".repeat(44)}", events = ["opened"]`;
  const settings = `chain = "${chainId}"
    listen = "127.0.0.1:${port + 5}"
    nodes = [{ url = "http://127.0.0.1:${port + 1}" }]
    webhooks.shop = { ${webhook} }`;
  writeFileSync(join(root, "gateway.toml"), settings, { mode: 0o600 });
  await (await start("gateway gateway.toml", "listening")).stop();
  await dev.stop();
  await cairn("freeze");
  expect(listNotRun(WRITERS.developing)).toEqual([]);
});

test("A group that the operator has chosen can read what a node and a backup add", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  const cairn = (line: string) => runBuilt(line.split(" "), root);
  await cairn(`init node --listen 127.0.0.1:${port} --http 127.0.0.1:${port + 1}`);
  const shell = new Shell(root);
  await shell.run("chmod 750 node; mkdir -m 750 backup");
  const node = shell.start(`umask 022; exec node '${CAIRN}' start node`);
  await node.says("listening");
  await node.stop();
  await shell.run(`umask 022; node '${CAIRN}' backup create node backup`);
  expect(Object.fromEntries(readModes(root))).toMatchObject({
    node: 0o750,
    "node/state.db": 0o644,
    "node/node.key": 0o600,
    backup: 0o750,
    "backup/backup.json": 0o644,
  });
});
