/**
 * The stored consortium of release 0.3.0 runs with its packed registry. Under load it moves to the newest rules, isolated
 * code and governance keys, by the commands of the manual.
 */
import assert from "node:assert/strict";
import { createPrivateKey, createPublicKey } from "node:crypto";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RULES_VERSION } from "../../chain/versions.ts";
import { readPacked } from "../../src/runtime/loading/packedFile.ts";
import { CairnClient, signerOf } from "../../src/client/index.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";
import { CAIRN, NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { movePorts, unpack } from "../stored/make.ts";
import { linkPackage } from "../stored/makeApplication.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";
import { Machine, readCommands } from "./upgrade.ts";

const NAMES = ["north", "south", "west", "east"];
const REPOSITORY = join(CAIRN, "..", "..");
const CLIENTS = 4;
const withinMs = 360_000;

export async function upgradeConsortium({ note }: Pick<SoakOptions, "note">): Promise<SoakReport> {
  const port = await reservePorts();
  const dir = scratchDirectory();
  unpack("0.3.0", "consortium", dir);
  movePorts(
    NAMES.map((name) => join(dir, name)),
    port,
  );
  const machines = NAMES.map((name, index) => {
    const node = { name, dir: join(dir, name), url: `http://127.0.0.1:${port + 10 * index + 1}` };
    return new Machine(new NodeProcess(node), true, CAIRN);
  });
  const urls = machines.map(({ process: node }) => node.url);
  const cairn = (line) => runProgram(process.execPath, [CAIRN, ...line.split(" ")], { cwd: dir, withinMs });
  const load = await issuing(urls, join(dir, "office.key"));
  try {
    await Promise.all(machines.map((machine) => machine.type(["systemctl start cairn"])));
    load.begin();
    await load.goesOn();
    await cairn(`backup create ${urls[0]} backup`);
    await followGuide(machines, join(dir, "registry-2.cairn"), async (step) => {
      await load.goesOn();
      note(`  ${step}: ${load.issued.length} certificates so far`);
    });
    await load.end();

    note("  a backup that began under the old rules is continued and restored");
    await cairn(`backup create ${urls[0]} backup`);
    await cairn("backup restore backup restored --genesis north/genesis.json");
    for (const url of urls) await load.expectAllAt(url);
    await Promise.all(machines.map((machine) => machine.type(["systemctl stop cairn"])));
    const restored = new NodeProcess({ name: "restored", dir: join(dir, "restored"), url: urls[0] });
    await restored.start(["--http", `127.0.0.1:${port + 1}`, "--listen", `127.0.0.1:${port}`]);
    await load.expectAllAt(urls[0]);
    await restored.stop("SIGTERM");
    assert.match(await cairn("inspect east verify"), /ok: everything checked is right/);
    return { figures: { certificates: load.issued.length, "longest wait ms": load.longestMs }, faults: load.faults };
  } finally {
    await Promise.all(machines.map(({ process: node }) => node.stop("SIGKILL")));
    await load.end();
  }
}

async function followGuide(machines, packed, done): Promise<void> {
  const { propose, approve, isolate, generate, govern } = readCommands();
  const [first, ...others] = machines;
  /** The first producer proposes, and two others approve. @returns the output of the last approval */
  const decide = async (proposal, values = {}, flags = "--yes") => {
    const flagged = (lines) => lines.map((line) => `${line} ${flags}`);
    const said = await first.type(flagged(proposal), values);
    const ID = /producers approve ([0-9a-f]+)/.exec(said)?.[1] ?? assert.fail(`No id in: ${said}`);
    await others[0].type(flagged(approve), { ID });
    return others[1].type(flagged(approve), { ID });
  };

  assert.match(await decide(propose), new RegExp(`version ${RULES_VERSION} of the rules is in force`));
  await done("rules");

  writeProject(first.home, packed);
  await decide(isolate);
  assert.equal(readPacked(join(first.home, "next.cairn")).value.isIsolated, true);
  for (const { process: node } of machines) {
    const versions = async () => (await (await fetchAsOwner(`${node.url}/v1/producers`)).json()).versions;
    await poll("the next version", withinMs, async () => (await versions()).application === 3 || undefined);
  }
  await done("isolated code");

  const named = [];
  for (const machine of machines) {
    const [key] = /\b[0-9a-f]{64}\b/.exec(await machine.type(generate));
    named.push(`--governance-key ${machine.process.node.name}=${key}`);
  }
  await decide(govern.map((line) => line.replace("--governance-key NAME=KEY", named.join(" "))));
  await done("governance keys");
  const change = ["cairn producers propose DIR --governance-key east=none"];
  await assert.rejects(first.type(change), /governance key/);
  assert.match(await decide(change, {}, "--key officer.key --yes"), /from block \d+/);
  await done("a change by the officers");
}

/** Writes the sources that a packed file has, and a next version that changes nothing. */
function writeProject(dir, packed): void {
  linkPackage(dir, REPOSITORY);
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(dir, "node_modules", "zod"));
  mkdirSync(join(dir, "src"));
  for (const { path, text } of readPacked(packed).value.modules)
    if (path.startsWith("src/")) writeFileSync(join(dir, path), text);
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  const next = 'import before from "./application.ts";\nexport default before.nextVersion();\n';
  writeFileSync(join(dir, "src", "upgrade.ts"), next);
}

/** Clients that issue one certificate after the other. Each that fails is a fault. */
async function issuing(urls, keyFile) {
  const key = createPrivateKey(readFileSync(keyFile));
  const signer = await signerOf({
    privateKey: key.toCryptoKey("Ed25519", true, ["sign"]),
    publicKey: createPublicKey(key).toCryptoKey("Ed25519", true, ["verify"]),
  });
  const fields = { title: "Diploma", documentHash: "1".repeat(64), holderHash: "2".repeat(64), expiresAt: 2 ** 42 };
  let [serial, isOver] = [0, false];
  let clients: Promise<void>[] = [];
  const issue = async (registry) => {
    while (!isOver) {
      const [id, began] = [`load-${serial++}`, performance.now()];
      await registry.submit.issue({ serial: id, ...fields }).then(
        () => load.issued.push(`north/${id}`),
        (error) => load.faults.push(`${id}: ${error.message}`),
      );
      load.longestMs = Math.max(load.longestMs, Math.round(performance.now() - began));
    }
  };
  const load = {
    issued: [] as string[],
    faults: [] as string[],
    longestMs: 0,
    begin() {
      clients = Array.from({ length: CLIENTS }, () => issue(new CairnClient(urls).for("registry", { signer })));
    },
    async goesOn() {
      const enough = load.issued.length + 5 * CLIENTS;
      await poll("further certificates", withinMs, async () => load.issued.length >= enough || undefined);
    },
    async end() {
      isOver = true;
      await Promise.all(clients);
    },
    async expectAllAt(url) {
      const { query } = new CairnClient(url, { onStale: () => undefined }).for("registry");
      const isThere = async (id) => (await query.certificate({ id })) !== null;
      await poll(`${url} is current`, withinMs, async () => (await isThere(load.issued.at(-1))) || undefined);
      for (const id of load.issued) if (!(await isThere(id))) load.faults.push(`${url} lacks ${id}`);
    },
  };
  return load;
}
