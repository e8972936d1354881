/** The private chain of a run. It is made and changed only by the commands of the checkout under test. */
import { copyFileSync, existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { GENESIS_DEFAULTS, ISOLATED_EXPIRY_AHEAD_MS } from "../../../chain/constants.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import type * as Client from "../../../src/client/index.ts";
import { generateNodeKey, type NodeKey, writeNodeKey } from "../../../src/directory/keys.ts";
import { computeNodePorts } from "../../../src/directory/testnetDirectories.ts";
import { NetworkProcesses, NodeProcess, poll, runProgram } from "../../../tools/network/processes.ts";
import { type Code, packOrders } from "./orders.ts";
import { Relay } from "./relay.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

export interface ChainPlan {
  readonly application: "orders" | "kv";
  readonly engine: EngineName;
  readonly producers: number;
  readonly hasFollower: boolean;
  /** True if transactions live for seconds only, so that nodes can prune within a run. */
  readonly hasShortExpiry: boolean;
  /** The version of the rules in the genesis. */
  readonly rules: number;
}

/** Ann and Bob are administrators of one organisation, and Cy has no account. */
export const SIGNERS = ["ann", "bob", "cy"] as const;
export type SignerName = (typeof SIGNERS)[number] | `clerk${number}`;

const SHORT_EXPIRY_MS = 10_000;

/** Time limit of an operator's step, ms. It is long enough for a busy machine. */
export const STEP_MS = 120_000;

/** Starts a node whose clock is ahead by the ms in the file `lead`. */
const buildLauncher = (command: string, lead: string): string => `
import { readFileSync, watch } from "node:fs";
const read = () => Number(readFileSync(${JSON.stringify(lead)}, "utf8"));
let leadMs = read();
watch(${JSON.stringify(lead)}, () => (leadMs = read())).unref();
const { now } = Date;
Date.now = () => now() + leadMs;
await import(${JSON.stringify(pathToFileURL(command).href)});
`;

export class Chain extends NetworkProcesses {
  readonly plan: ChainPlan;
  readonly dir: string;
  readonly checkout: string;
  readonly keys = Object.fromEntries(SIGNERS.map((name) => [name, generateNodeKey()])) as Record<SignerName, NodeKey>;
  readonly relays = new Map<NodeProcess, Relay>();
  /** The package's client. */
  library!: typeof Client;
  /** The code in force, and all that may be while an upgrade is under way. */
  codes: readonly Code[] = [{ variant: "plain", version: 1 }];
  genesis = "genesis.json";
  /** The settings with which each node starts. */
  readonly settings = new Map<NodeProcess, readonly string[]>();
  /** The version of the rules that every node has reached. */
  rules: number;
  /** The longest lifetime of a transaction in the genesis, and the lowest that the producers have proposed, ms. */
  readonly firstExpiryAheadMs: number;
  expiryAheadMs: number;
  /** The time to which the chain has last jumped, ms. It is ahead of the clocks until then. */
  aheadUntil = 0;
  #files = 0;

  constructor(plan: ChainPlan, dir: string, checkout: string, basePort: number) {
    super(
      Array.from({ length: plan.producers + Number(plan.hasFollower) }, (_, index) => {
        const { peers, http } = computeNodePorts(basePort, index);
        const role = index < plan.producers ? "producer" : "follower";
        const name = `node${index}`;
        const [address, url] = [`127.0.0.1:${peers}`, `http://127.0.0.1:${http}`];
        return new NodeProcess({ name, dir: join(dir, name), role, key: "", address, url });
      }),
    );
    this.plan = plan;
    this.dir = dir;
    this.checkout = checkout;
    this.rules = plan.rules;
    const defaultMs = plan.application === "kv" ? GENESIS_DEFAULTS.expiryAheadMs : ISOLATED_EXPIRY_AHEAD_MS;
    this.expiryAheadMs = this.firstExpiryAheadMs = plan.hasShortExpiry ? SHORT_EXPIRY_MS : defaultMs;
  }

  get producers(): readonly NodeProcess[] {
    return this.nodes.slice(0, this.plan.producers);
  }

  get follower(): NodeProcess | undefined {
    return this.nodes[this.plan.producers];
  }

  get command(): string {
    return join(this.checkout, "bin", "cairn.js");
  }

  /** Runs a command that must succeed, and returns its output. */
  run(...words: string[]): Promise<string> {
    return runProgram(process.execPath, [this.command, ...words], { cwd: this.dir, withinMs: STEP_MS });
  }

  /** Returns a name that no file of the run has. */
  nameFile(kind: string): string {
    return `${kind}${++this.#files}`;
  }

  /** Adds a clerk with a new key. Resolves with undefined if the chain does not confirm that in time. */
  async hireClerk(timeoutMs: number): Promise<SignerName | undefined> {
    const [name, key] = [`clerk${++this.#files}` as const, generateNodeKey()];
    writeNodeKey(join(this.dir, `${name}.key`), (this.keys[name] = key));
    const client = new this.library.CairnClient(
      this.nodes.map(({ url }) => url),
      { onStale: () => undefined },
    );
    const { submit } = client.for("orders", { signer: this.keys.ann, onWarning: () => undefined });
    return submit.addAccount({ name, roles: ["clerk"], key: key.publicKey }, { timeoutMs }).then(
      () => name,
      () => undefined,
    );
  }

  async found(): Promise<void> {
    const { application, engine, hasShortExpiry, rules } = this.plan;
    this.library = await import(pathToFileURL(join(this.checkout, "dist", "src", "client", "index.js")).href);
    for (const name of SIGNERS) writeNodeKey(join(this.dir, `${name}.key`), this.keys[name]);
    this.setClocks(0);
    writeFileSync(join(this.dir, "launcher.mjs"), buildLauncher(this.command, join(this.dir, "lead")));
    for (const process of this.nodes) {
      const { name, address, url } = process.node;
      await this.run("member", name, "--address", address, "--listen", address);
      copyFileSync(join(this.dir, name, `${name}.member.json`), join(this.dir, `${name}.member.json`));
      this.relays.set(process, await Relay.open(url));
    }
    const admins = { ann: this.keys.ann.publicKey, bob: this.keys.bob.publicKey };
    const state = JSON.stringify({ organisations: { north: { title: "North", admins } } });
    // `cairn join` finds the code beside the genesis.
    if (application !== "kv")
      copyFileSync(await packOrders(this.checkout, this.codes[0], rules), join(this.dir, "application.cairn"));
    await this.run(
      "found",
      ...this.producers.map(({ node }) => `${node.name}.member.json`),
      "--name=answers",
      `--engine=${engine}`,
      `--rules=${rules}`,
      ...(application === "kv" ? [] : ["--application", "application.cairn", "--initial-state", state]),
      ...(hasShortExpiry ? ["--limit", `expiryAheadMs=${SHORT_EXPIRY_MS}`] : []),
    );
    await this.joinAndStart();
  }

  /** Lets all directories join the genesis, and starts their nodes. */
  async joinAndStart(...flags: string[]): Promise<void> {
    for (const node of this.nodes) await this.join(node, ...flags);
    await Promise.all(this.producers.map((node) => this.start(node)));
    for (const producer of this.producers) await this.admitFollower(producer);
    if (this.follower) await this.start(this.follower);
    await this.awaitReady();
  }

  async join({ node }: NodeProcess, ...flags: string[]): Promise<void> {
    await this.run(
      "join",
      node.name,
      this.genesis,
      "--yes",
      ...(node.role === "follower" ? ["--follower"] : []),
      ...flags,
    );
  }

  async admitFollower({ node }: NodeProcess): Promise<void> {
    if (this.follower) await this.run("followers", "admit", node.name, `${this.follower.node.name}.member.json`);
  }

  async start(node: NodeProcess): Promise<void> {
    const settings = (this.settings.get(node) ?? []).flatMap((setting) => ["--set", setting]);
    const timer = setTimeout(() => node.signal("SIGKILL"), STEP_MS);
    await node.start(["--with-parent", ...settings], join(this.dir, "launcher.mjs")).finally(() => clearTimeout(timer));
  }

  setClocks(leadMs: number): void {
    // The file keeps its length, so that no node reads it empty.
    const file = join(this.dir, "lead");
    writeFileSync(file, String(leadMs).padStart(16), { flag: existsSync(file) ? "r+" : "w" });
  }

  /** Gives a stopped node a directory that `make` fills, with the files that the guide tells an operator to keep. */
  async replaceDirectory({ node }: NodeProcess, make?: () => Promise<unknown>): Promise<void> {
    const old = join(this.dir, this.nameFile("old"));
    renameSync(node.dir, old);
    await (make?.() ?? mkdirSync(node.dir, { mode: 0o700 }));
    for (const file of ["node.key", "config.toml"]) copyFileSync(join(old, file), join(node.dir, file));
  }

  /** Describes what each node says of its health. */
  async describeHealth(): Promise<string[]> {
    const describe = async (node: NodeProcess): Promise<string> => {
      const { problems } = await node.fetchStatus().catch(() => ({ problems: [] }));
      return `${node.node.name}: ${problems.map(({ code }) => code).join(", ")}\n${node.stderr.slice(-1_500)}`;
    };
    return Promise.all(this.nodes.map(describe));
  }

  /** Waits until these nodes say that they are ready, and answer a linearizable read. */
  async awaitReady(nodes = this.nodes): Promise<void> {
    const read = this.plan.application === "kv" ? "kv/none?" : `query/has?input=${encodeURI('{"order":"none"}')}&`;
    const answers = (url: string) =>
      fetchAsOwner(url, { signal: AbortSignal.timeout(STEP_MS) }).then(
        async (answer) => (await answer.text(), answer.status < 500),
        () => false,
      );
    for (const node of nodes) {
      const isReady = async () =>
        ((await answers(`${node.url}/health/ready`)) && (await answers(`${node.url}/v1/${read}linearizable=true`))) ||
        undefined;
      await poll(`${node.node.name} is ready`, STEP_MS, isReady, 500).catch(async (error: Error) => {
        const { problems } = await node.fetchStatus().catch(() => ({ problems: node.stderr.slice(-1_000) }));
        throw new Error(`${error.message}: ${JSON.stringify(problems)}`);
      });
    }
  }
}
