/**
 * Creates the "consortium" preset, the setup that users run: private, BFT, with governance keys, accounts and isolated
 * code. Uses the commands of docs/guides/consortium.md, and therefore their defaults.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ChainLimits } from "../../chain/genesis.ts";
import { CairnClient } from "../../src/client/index.ts";
import { computeDefaultLifetimeMs } from "../../src/client/submit/lifetime.ts";
import { type NodeKey, readNodeKey } from "../../src/directory/keys.ts";
import { type NetworkNode, computeNodePorts } from "../../src/directory/testnetDirectories.ts";
import { ORDERS_WITH_ACCOUNTS } from "../bench/orders.ts";
import { PACKAGE, writeProject } from "../bench/project.ts";
import { NetworkProcesses, NodeProcess, runProgram, withCustomNetwork } from "../network/processes.ts";

export interface ConsortiumOptions {
  /**
   * An empty directory. Each member gets a subfolder with its `node` directory and, for a founder, its governance and
   * administrator keys.
   */
  readonly dir: string;
  readonly producers: number;
  /** Number of follower nodes. The first producer admits them to the private chain. */
  readonly followers: number;
  readonly basePort: number;
  /** Directory of the Cairn package that creates the chain. Default: this package. */
  readonly checkout?: string;
  /** Path of the `cairn` executable. Default: the built one in `checkout`. */
  readonly command?: string;
  /** Runs the commands that found the chain. Default: a process of `command` for each. */
  readonly run?: CommandRunner;
  /**
   * TypeScript source of an application with accounts. Default: the purchase-order application `ORDERS_WITH_ACCOUNTS`.
   */
  readonly source?: string;
  /** Path of an application module in an existing project; replaces `source`. */
  readonly module?: string;
  /** The file for `cairn found --initial-state`. */
  readonly initialStateFile?: string | undefined;
  /** Whether the application is packed as trusted code. Default: false. */
  readonly isTrusted?: boolean;
  /** Time of the genesis, ms since the epoch. Default: the present. */
  readonly time?: number;
  /** Called after `cairn found` and before the members run `cairn join`, so the callback may edit the genesis file. */
  readonly onFounded?: (genesisFile: string) => void;
  /** Further flags of `cairn member`, by the index of the node. */
  readonly memberFlags?: (index: number) => readonly string[];
}

/** Runs a command in a folder. */
type CommandRunner = (cwd: string, ...words: string[]) => Promise<unknown>;

const PACKED_FILE = "application.cairn";
const FOUNDER_FLAGS = ["--governance-key", "governance", "--admin", "ann", "--admin", "bob"];
/** Timeout of a command, ms. It is long enough for a busy machine. */
const COMMAND_TIMEOUT_MS = 180_000;

export class Consortium extends NetworkProcesses {
  /** Founds the chain and creates the members' directories, without starting the nodes. */
  static async bootstrap(options: ConsortiumOptions): Promise<Consortium> {
    const { dir, producers, followers, checkout = PACKAGE, command = join(checkout, "bin", "cairn.js") } = options;
    const runProcess: CommandRunner = (cwd, ...words) =>
      runProgram(process.execPath, [command, ...words], { cwd, withinMs: COMMAND_TIMEOUT_MS });
    const { run = runProcess } = options;
    const nodes = await Promise.all(
      Array.from({ length: producers + followers }, (_, index) => createMember(options, index, run)),
    );
    const files = nodes.map((node) => join(node.dir, `${node.name}.member.json`));
    // Create the application project after the members: inside a project, `cairn member` would write all keys to its
    // root.
    const { source = ORDERS_WITH_ACCOUNTS, isTrusted = false } = options;
    const module = options.module ?? writeProject(dir, source, checkout);
    const state = options.initialStateFile === undefined ? [] : ["--initial-state", options.initialStateFile];
    await run(dir, "pack", module, "--out", PACKED_FILE, ...(isTrusted ? ["--trusted"] : []));
    await run(
      dir,
      "found",
      ...files.slice(0, producers),
      "--name",
      "consortium",
      "--application",
      PACKED_FILE,
      ...state,
      ...(isTrusted ? await listTrustFlags(command) : []),
    );
    if (options.time !== undefined) backdateGenesis(join(dir, "genesis.json"), options.time);
    options.onFounded?.(join(dir, "genesis.json"));
    const consent = ["genesis.json", "--yes", ...(isTrusted ? ["--application", PACKED_FILE] : [])];
    await Promise.all(
      nodes.map((node) => run(dir, "join", node.dir, ...consent, ...(node.role === "follower" ? ["--follower"] : []))),
    );
    const [first] = nodes as [NetworkNode];
    for (const file of files.slice(producers)) await run(dir, "followers", "admit", first.dir, file);
    return new Consortium(nodes.map((node) => new NodeProcess(node)));
  }

  /** Returns the organisation of each founder, with the key of one of its administrators. */
  readOrganisations(): { readonly name: string; readonly admin: NodeKey }[] {
    return this.nodes
      .filter(({ node }) => node.role === "producer")
      .map(({ node }) => ({ name: node.name, admin: readAdminKey(node.dir) }));
  }
}

/** Founds a consortium in a temporary directory and runs `work`. Then kills the nodes and removes their files. */
export function withConsortium<T>(
  options: Omit<ConsortiumOptions, "dir">,
  work: (consortium: Consortium) => Promise<T>,
): Promise<T> {
  return withCustomNetwork((dir) => Consortium.bootstrap({ ...options, dir }), work);
}

/** Returns the flags with which a release founds a chain of trusted code. Release 0.8.0 has none. */
export async function listTrustFlags(command: string): Promise<string[]> {
  const help = await runProgram(process.execPath, [command, "testnet", "--help"]);
  return help.includes("--trusted") ? ["--trusted"] : [];
}

function backdateGenesis(file: string, time: number): void {
  writeFileSync(file, JSON.stringify({ ...(JSON.parse(readFileSync(file, "utf8")) as object), time }));
}

async function createMember(options: ConsortiumOptions, index: number, run: CommandRunner): Promise<NetworkNode> {
  const name = `node${index}`;
  const role = index < options.producers ? "producer" : "follower";
  const { peers, http } = computeNodePorts(options.basePort, index);
  const address = `127.0.0.1:${peers}`;
  const home = join(options.dir, name);
  const dir = join(home, "node");
  mkdirSync(home);
  const flags = ["--name", name, "--address", address, "--listen", address, ...(options.memberFlags?.(index) ?? [])];
  await run(home, "member", dir, ...flags, ...(role === "producer" ? FOUNDER_FLAGS : []));
  return { name, dir, role, key: readKey(join(dir, "node.key")).publicKey, address, url: `http://127.0.0.1:${http}` };
}

/** Reads an administrator key of the founding member whose node directory is `dir`. */
export function readAdminKey(dir: string, name: "ann" | "bob" = "ann"): NodeKey {
  return readKey(join(dir, "..", `${name}.key`));
}

export function readKey(file: string): NodeKey {
  const key = readNodeKey(file);
  if (!key.ok) throw new Error(key.error.message);
  return key.value;
}

/** Returns the longest lifetime that the genesis of a node's chain allows a transaction, ms. */
export async function fetchExpiryAheadMs({ url }: NodeProcess): Promise<number> {
  const { limits } = await new CairnClient(url).genesis({ timeoutMs: COMMAND_TIMEOUT_MS, initialState: false });
  return (limits as ChainLimits).expiryAheadMs;
}

/** Returns the lifetime that the client gives a call on a node's chain by default, ms. */
export async function fetchDefaultLifetimeMs(node: NodeProcess): Promise<number> {
  return computeDefaultLifetimeMs(await fetchExpiryAheadMs(node));
}
