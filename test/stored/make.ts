/**
 * `node test/stored/make.ts CHECKOUT [KIND...] [--as RELEASE]` runs small networks with a built checkout of a release. It
 * packs their directories as `test/stored/RELEASE/KIND.tar.gz`, with the last answers of each chain. Later releases must
 * open them. Each release that changes the files on disk, or the rules, needs directories of its own.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { CONFIG_FILE, withSettings } from "../../src/directory/config.ts";
import { computeNodePorts } from "../../src/directory/testnetDirectories.ts";
import { parseArgs } from "node:util";
import { NetworkProcesses, poll } from "../../tools/network/processes.ts";
import { logProgress, runAsScript } from "../../tools/script.ts";
import { makeAgreements } from "./makeAgreements.ts";
import { makeApplication } from "./makeApplication.ts";
import { makeDocuments } from "./makeDocuments.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const KINDS = ["raft", "vsr", "bft", "killed", "application", "agreements", "documents"] as const;
type Kind = (typeof KINDS)[number];

/** First port of each network. The directories contain their ports, so networks take turns: see `awaitPorts`. */
export const BASE_PORT = 31_700;

/** Answers of a chain just before its nodes were stopped. */
export interface Answers {
  readonly irreversible: { readonly height: number; readonly id: string };
  /** Answer of `GET /v1/kv?prefix=key`. */
  readonly entries: readonly { readonly key: string; readonly value: string }[];
}

const archiveOf = (release: string, kind: string): string =>
  fileURLToPath(new URL(`${release}/${kind}.tar.gz`, import.meta.url));

/** Snapshots of one chain of `makeChain`, as release 0.8.0 serves them. The archives have the formats 2 and 4. */
export const STORED_SNAPSHOTS = {
  1: join(import.meta.dirname, "snapshots", "format1.snapshot"),
  3: join(import.meta.dirname, "snapshots", "format3.snapshot"),
};

/** Returns the release and the kind of each archive. */
export function storedArchives(): (readonly [release: string, kind: string])[] {
  const files = globSync("*/*.tar.gz", { cwd: import.meta.dirname }).sort();
  return files.map((file) => [dirname(file), basename(file, ".tar.gz")]);
}

export function unpack(release: string, kind: string, dir: string): void {
  execFileSync("tar", ["-xzf", archiveOf(release, kind), "-C", dir]);
}

/** Gives stored nodes other ports than their genesis names, and lets them dial each other there. */
export function movePorts(dirs: readonly string[], basePort: number): void {
  const addresses = dirs.map((_, index) => `127.0.0.1:${computeNodePorts(basePort, index).peers}`);
  for (const [index, dir] of dirs.entries()) {
    const file = join(dir, CONFIG_FILE);
    const settings = {
      "p2p.listen": addresses[index]!,
      "p2p.announce": [],
      "p2p.peers": addresses.toSpliced(index, 1),
      "http.listen": `127.0.0.1:${computeNodePorts(basePort, index).http}`,
    };
    writeFileSync(file, withSettings(readFileSync(file, "utf8"), settings));
  }
}

/** Unpacks the directories of a key-value network. @returns its nodes, which use the ports that it had */
export function unpackStored(release: string, kind: string, dir: string): NetworkProcesses {
  unpack(release, kind, dir);
  const { producers } = JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8"));
  return NetworkProcesses.openDirectory(dir, Number(producers[0].address.split(":")[1]));
}

export function readAnswers(dir: string): Answers {
  return JSON.parse(readFileSync(join(dir, "answers.json"), "utf8")) as Answers;
}

interface Status {
  readonly head: { readonly id: string };
  readonly irreversible: { readonly height: number; readonly id: string };
}

/** Long timeouts, so that a busy machine does not cause changes of the leader. */
const PATIENT = {
  ...process.env,
  CAIRN_CONSENSUS_ELECTION_TIMEOUT_MS: "3000",
  CAIRN_CONSENSUS_VIEW_TIMEOUT_MS: "5000",
};

class Network {
  readonly #cairn: string;
  readonly #dir: string;
  readonly #nodes: readonly string[];
  #children: ChildProcess[] = [];

  constructor(checkout: string, dir: string, engine: string, producers: number) {
    this.#cairn = join(checkout, "bin", "cairn.js");
    this.#dir = dir;
    const drafts = join(dir, "drafts");
    const shape = ["--producers", `${producers}`, "--followers", "1", "--engine", engine];
    this.run("testnet", drafts, ...shape, "--base-port", `${BASE_PORT}`);
    const genesis = JSON.parse(readFileSync(join(drafts, "node0", "genesis.json"), "utf8"));
    genesis.application.initialState = { "key-genesis": "first", "key-genesis-2": "second" };
    // The follower joins without an admission.
    delete genesis.private;
    writeFileSync(join(dir, "genesis.json"), JSON.stringify(genesis));
    this.#nodes = Array.from({ length: producers + 1 }, (_, i) => `node${i}`);
    for (const [i, name] of this.#nodes.entries()) {
      copyKeyInto(dir, join("drafts", name, "node.key"), name);
      const ports = ["--listen", `127.0.0.1:${BASE_PORT + 10 * i}`, "--http", `127.0.0.1:${BASE_PORT + 10 * i + 1}`];
      const chain = [join(dir, "genesis.json"), "--yes", "--vote-record", "first", "--peer", `127.0.0.1:${BASE_PORT}`];
      this.run("join", join(dir, name), "--name", name, ...chain, ...ports);
    }
    rmSync(drafts, { recursive: true });
  }

  dirOf(i: number): string {
    return join(this.#dir, `node${i}`);
  }

  run(...args: readonly string[]): string {
    const env = { ...process.env, CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
    const { status, stdout, stderr } = spawnSync(process.execPath, [this.#cairn, ...args], { encoding: "utf8", env });
    if (status !== 0) throw new Error(`cairn ${args.join(" ")}: ${stderr}`);
    return stdout;
  }

  /** Runs a command that the node must refuse. */
  refused(...args: readonly string[]): void {
    try {
      this.run(...args);
    } catch {
      return;
    }
    logProgress(`cairn ${args.join(" ")} was not refused`);
  }

  async start(): Promise<void> {
    this.#children = this.#nodes.map((name) =>
      spawn(process.execPath, [this.#cairn, "start", join(this.#dir, name)], { stdio: "ignore", env: PATIENT }),
    );
    await this.equal();
  }

  async end(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const running = this.#children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    const ended = running.map((child) => once(child, "exit"));
    for (const child of this.#children) child.kill(signal);
    await Promise.all(ended);
  }

  async #get<T>(i: number, path: string): Promise<T> {
    const response = await fetchAsOwner(`http://127.0.0.1:${BASE_PORT + 10 * i + 1}${path}`);
    // A node that is still starting answers 503.
    if (!response.ok) throw new Error(`${path}: ${response.status}`);
    return (await response.json()) as T;
  }

  /** Waits until all nodes have the same head, and it is irreversible. */
  async equal(): Promise<Status> {
    return poll("equal chains", 300_000, async () => {
      const asked = this.#nodes.map((_, i) => this.#get<Status>(i, "/v1/status").catch(() => undefined));
      const [first, ...others] = await Promise.all(asked);
      const isEqual = [first, ...others].every((each) => each !== undefined && each.irreversible.id === first?.head.id);
      return isEqual && first !== undefined && first.irreversible.height > 0 ? first : undefined;
    });
  }

  async answers(): Promise<Answers> {
    const { irreversible } = await this.equal();
    const { entries } = await this.#get<Pick<Answers, "entries">>(0, "/v1/kv?prefix=key&limit=1000");
    return { irreversible: { height: irreversible.height, id: irreversible.id }, entries };
  }
}

/** Does all that leaves traces in the files: operations, refusals, changes of the producers, a restart. */
async function live(network: Network, producers: number): Promise<void> {
  const lines = Array.from({ length: 60 }, (_, i) => `{"put":{"key":"key-${i}","value":"value ${i}"}}`);
  const file = join(network.dirOf(0), "..", "lines.jsonl");
  writeFileSync(file, lines.join("\n"));
  network.run("tx", "submit", file);
  rmSync(file);
  network.run("kv", "put", "key-0", "anew");
  network.run("kv", "put", "key-long", "a value that gives state.db its format 2. ".repeat(50));
  network.run("kv", "delete", "key-1");
  network.run("kv", "put", "key-absent", "made", "--if-version", "0");
  network.refused("kv", "put", "key-2", "never", "--if-version", "1000000");
  const approving = Array.from({ length: producers - 1 }, (_, i) => network.dirOf(i));
  const last = `node${producers - 1}`;
  const key = JSON.parse(network.run("keys", "show", network.dirOf(producers - 1), "--json")).key as string;
  network.run("producers", "propose", ...approving, "--remove", last);
  network.run("kv", "put", "key-3", "by fewer");
  const back = `${key},${last},127.0.0.1:${BASE_PORT + 10 * (producers - 1)}`;
  network.run("producers", "propose", ...approving, "--add", back);
  await network.end("SIGTERM");
  await network.start();
  network.run("kv", "put", "key-4", "after a restart");
}

async function makeNetwork(checkout: string, kind: Kind, dir: string): Promise<void> {
  const producers = kind === "bft" ? 4 : 3;
  const network = new Network(checkout, dir, kind === "killed" ? "raft" : kind, producers);
  try {
    await network.start();
    await live(network, producers);
    const answers = await network.answers();
    if (kind === "killed") {
      // When all nodes end at once, some of these transactions are irreversible on a part of them only.
      for (let i = 0; i < 3; i++) network.run("kv", "put", `late-${i}`, "maybe", "--wait", "accepted");
    } else await network.end("SIGTERM");
    writeFileSync(join(dir, "answers.json"), `${JSON.stringify(answers, null, 1)}\n`);
  } finally {
    await network.end("SIGKILL");
  }
}

async function make(checkout: string, release: string, kind: Kind): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), "cairn-stored-"));
  try {
    if (kind === "application") await makeApplication(checkout, dir);
    else if (kind === "agreements") await makeAgreements(checkout, dir);
    else if (kind === "documents") await makeDocuments(checkout, dir);
    else await makeNetwork(checkout, kind, dir);
    const archive = archiveOf(release, kind);
    mkdirSync(dirname(archive), { recursive: true });
    // SQLite makes its shared memory again at each start.
    const options = ["--exclude=*-shm", "--exclude=genesis.json.*", "--owner=0", "--group=0", "-C", dir];
    execFileSync("tar", ["-I", "gzip -9", "-cf", archive, ...options, "."]);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

await runAsScript(import.meta.url, async () => {
  const { positionals, values } = parseArgs({ options: { as: { type: "string" } }, allowPositionals: true });
  const [checkout, ...kinds] = positionals;
  if (checkout === undefined) throw new Error("name a built checkout of the release");
  const { version } = JSON.parse(readFileSync(join(checkout, "package.json"), "utf8")) as { version: string };
  const release = values.as ?? version;
  for (const kind of KINDS.filter((each) => kinds.length === 0 || kinds.includes(each))) {
    logProgress(`${release} ${kind}`);
    await make(resolve(checkout), release, kind);
  }
});
