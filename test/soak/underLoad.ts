/**
 * A network of node processes under load while something is done to it. No call may fail, and in the end every
 * transaction that was answered `irreversible` has to be in every chain once.
 */
import { GENESIS_DEFAULTS } from "../../chain/constants.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { CairnClient } from "../../src/client/index.ts";
import { computeDefaultLifetimeMs } from "../../src/client/submit/lifetime.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { Consortium, withConsortium } from "../../tools/consortium/consortium.ts";
import { LoadClient, type LoadTransaction, makeTransaction } from "../../tools/network/loadClient.ts";
import {
  type NetworkOptions,
  type NetworkProcesses,
  type NodeProcess,
  withNetwork,
} from "../../tools/network/processes.ts";
import { listDifferences, readStoppedNode } from "../../tools/network/compareStoppedNodes.ts";
import { Pacer } from "./pacer.ts";

/** Options of all soaks. Each uses some of them. */
export interface SoakOptions {
  readonly engine: EngineName;
  readonly producers: number;
  readonly followers: number;
  /** How often the soak does its harm. */
  readonly times: number;
  readonly seconds: number;
  readonly seed: number;
  /** Length of the chain that is there at the beginning. */
  readonly blocks: number;
  readonly transactions: number;
  /** Size of the collection that is migrated or netted. */
  readonly entries: number;
  /** Percentage of one core that each producer gets; 0 for no limit. */
  readonly cpu: number;
  /** Number of runs at a time. */
  readonly parallel: number;
  /** A built checkout that is tested in place of this one. */
  readonly checkout: string;
  /** Directory of a stopped node, whose chain is used in place of a new one. */
  readonly dir: string;
  /** The first of the ports that the nodes listen on. */
  readonly port: number;
  /** Whether the clients rest while the soak awaits no transactions: see pacer.ts. The migration then bounds no waits. */
  readonly isLight: boolean;
  /** Tells how far the soak is. */
  readonly note: (text: string) => void;
}

export interface SoakReport {
  /** Measured values by their names. */
  readonly figures: Readonly<Record<string, number | string>>;
  /** Broken promises. A soak without any has passed. */
  readonly faults: readonly string[];
  /** Why this machine cannot run the soak. */
  readonly skipped?: string;
}

/** Number of transactions that a client submits together. */
export const BATCH = 50;
const LOOK_EVERY_MS = 10;
/** A batch is sent to its own node at most this often and for this long, and then fails over to the others. */
const OWN_NODE = { tries: 4, ms: 10_000 };
const KV_LIFETIME_MS = computeDefaultLifetimeMs(GENESIS_DEFAULTS.expiryAheadMs);
/** A network that commits nothing for this long is stuck, also on a busy machine. */
const STUCK_AFTER_MS = 180_000;

export interface LoadOptions extends Partial<Pick<SoakOptions, "isLight">> {
  /** Number of transactions in a request; default {@link BATCH}. */
  readonly batch?: number;
  /** Pause of each client between two requests, ms. */
  readonly restMs?: number;
  /** Makes the next transaction; the default puts 256 bytes under a random key. */
  readonly transaction?: () => LoadTransaction;
}

/** One client for each of some nodes, with one request under way at a time. */
export class Load {
  /** Ids of the transactions that were answered `irreversible`. */
  readonly acknowledged = new Set<string>();
  /** Time that each request took until all of its transactions were irreversible, ms. */
  readonly latenciesMs: number[] = [];
  /** Time from the first request with a batch until all of it was irreversible, ms. Nodes that went down do not count. */
  readonly waitsMs: number[] = [];
  /** Ids of the transactions that will never be in the chain, as a node has said. */
  readonly expired = new Set<string>();
  /** The outcomes of the calls that were refused until their expiry, have expired, or are unknown at their time limit. */
  readonly failed: string[] = [];
  readonly #urls: readonly string[];
  readonly #aborter = new AbortController();
  readonly #options: Required<LoadOptions>;
  readonly #pacer: Pacer;
  readonly #workers: readonly Promise<void>[];
  #isRunning = true;
  #newest = { submittedAt: 0, answeredAt: 0 };

  constructor(nodes: readonly NodeProcess[], options: LoadOptions = {}) {
    const transaction = (): LoadTransaction =>
      makeTransaction({ bytes: 256, keys: "random" }, Date.now(), KV_LIFETIME_MS);
    this.#urls = nodes.map(({ url }) => url);
    this.#options = { batch: BATCH, restMs: 0, isLight: false, transaction, ...options };
    this.#pacer = new Pacer(this.#options.isLight);
    this.#workers = nodes.map((node) => this.#work(node));
  }

  get batch(): number {
    return this.#options.batch;
  }

  /** Submits to a node that is about to be stopped, and waits only until it has accepted. */
  async acceptAt(node: NodeProcess): Promise<void> {
    const client = new LoadClient(node.url);
    for (const { id, status } of await client.submitBatch(this.#newBatch(), "accepted", 10_000)) {
      if (status === "accepted") this.acknowledged.add(id);
    }
    client.close();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    this.#pacer.stop();
    await Promise.all(this.#workers);
  }

  /** Stops without waiting for the outcomes of calls, because the nodes may be gone. */
  abort(): void {
    this.#aborter.abort();
    void this.stop();
  }

  async someAcknowledged(count: number): Promise<void> {
    const target = this.acknowledged.size + count;
    await this.#pacer.pollAtFullLoad(
      `${count} more irreversible transactions`,
      STUCK_AFTER_MS,
      async () => this.acknowledged.size >= target || undefined,
    );
  }

  /** Waits for the first answer to a request that was sent after a time. Returns when it came. */
  nextAnswerSubmittedAfter(time: number): Promise<number> {
    return this.#pacer.pollAtFullLoad("an irreversible transaction", STUCK_AFTER_MS, async () =>
      this.#newest.submittedAt > time ? this.#newest.answeredAt : undefined,
    );
  }

  /** Returns the longest time without an irreversible transaction while `work` goes on, ms. */
  async longestPauseMs(work: () => Promise<void>): Promise<number> {
    let longest = 0;
    let count = this.acknowledged.size;
    let since = performance.now();
    const timer = setInterval(() => {
      const now = performance.now();
      longest = Math.max(longest, now - since);
      if (this.acknowledged.size === count) return;
      count = this.acknowledged.size;
      since = now;
    }, LOOK_EVERY_MS);
    try {
      await work();
    } finally {
      clearInterval(timer);
    }
    return Math.round(longest);
  }

  #newBatch(): LoadTransaction[] {
    return Array.from({ length: this.#pacer.isResting ? 1 : this.batch }, this.#options.transaction);
  }

  async #work(node: NodeProcess): Promise<void> {
    const client = new LoadClient(node.url);
    const failover = new CairnClient([...new Set([...this.#urls.filter((url) => url !== node.url), node.url])]);
    // A node that was killed may have taken the batch or not, so the same transactions are submitted again.
    let batch: LoadTransaction[] = [];
    let tries = 0;
    let signedAt = 0;
    let begunAt: number | undefined;
    while (this.#isRunning) {
      if (batch.length > 0 && (tries >= OWN_NODE.tries || performance.now() >= signedAt + OWN_NODE.ms)) {
        await this.#finishCalls(failover, batch.splice(0));
        if (begunAt !== undefined) this.waitsMs.push(performance.now() - begunAt);
        continue;
      }
      if (batch.length === 0) {
        batch = this.#newBatch();
        tries = 0;
        begunAt = signedAt = performance.now();
      }
      tries++;
      const submittedAt = performance.now();
      const results = await client.submitBatch(batch, "irreversible", OWN_NODE.ms).catch(() => undefined);
      if (results === undefined) {
        begunAt = undefined;
        await new Promise((resolve) => setTimeout(resolve, Math.max(LOOK_EVERY_MS, this.#options.restMs)));
        await this.#pacer.rest(0);
        continue;
      }
      const answeredAt = performance.now();
      const committed = results.filter(({ status }) => status === "irreversible");
      for (const { id } of committed) this.acknowledged.add(id);
      for (const { id, status } of results) if (status === "expired") this.expired.add(id);
      if (committed.length === batch.length) this.latenciesMs.push(answeredAt - submittedAt);
      if (committed.length > 0 && submittedAt > this.#newest.submittedAt) this.#newest = { submittedAt, answeredAt };
      for (const { id, status } of results) if (status === "inChain") this.acknowledged.add(id);
      batch = batch.filter(({ id }) => !this.acknowledged.has(id));
      if (batch.length === 0 && begunAt !== undefined) this.waitsMs.push(answeredAt - begunAt);
      if (this.#options.restMs > 0) await new Promise((resolve) => setTimeout(resolve, this.#options.restMs));
      await this.#pacer.rest(answeredAt - submittedAt);
    }
    client.close();
    await this.#finishCalls(failover, batch);
  }

  /** Lets a client with default options find the outcome of each transaction, and records those that fail. */
  async #finishCalls(client: CairnClient, batch: readonly LoadTransaction[]): Promise<void> {
    const outcomes = await client.submitMany(batch, { signal: this.#aborter.signal }).catch((error) => {
      this.failed.push(...batch.map(() => String(error)));
      return [];
    });
    for (const outcome of outcomes) {
      if (outcome.status === "irreversible") this.acknowledged.add(outcome.id);
      else this.failed.push(JSON.stringify(outcome));
      if (outcome.status === "expired") this.expired.add(outcome.id);
    }
  }
}

/** A loaded network, and what a soak finds out about it. */
export interface Scene extends SoakReport {
  readonly network: NetworkProcesses;
  /** The honest nodes: they get the load, and their chains are compared in the end. */
  readonly nodes: readonly NodeProcess[];
  readonly load: Load;
  readonly figures: Record<string, number | string>;
  readonly faults: string[];
}

interface LoadedNetwork extends Omit<NetworkOptions, "dir"> {
  /** Starts the network and returns the honest nodes; the default starts all. */
  readonly start?: (network: NetworkProcesses) => Promise<readonly NodeProcess[]>;
  readonly load?: LoadOptions;
}

type CrashNetwork = Pick<LoadedNetwork, "engine" | "producers" | "followers" | "basePort" | "start" | "load">;

/** The harm of a soak. It can return a further check of the stopped nodes' files. */
type Harm = (scene: Scene) => Promise<void | (() => Promise<void>)>;

/** Starts a new network, and continues with {@link loadAndHarm}. */
export function underLoad({ start = startAll, load, ...options }: LoadedNetwork, harm: Harm): Promise<SoakReport> {
  return withNetwork(options, async (network) => loadAndHarm(network, await start(network), load, harm));
}

/** Makes the network of a crash soak: the consortium under BFT, and otherwise an open chain of the key-value store. */
export function withCrashNetwork<T>(size: CrashNetwork, work: (network: NetworkProcesses) => Promise<T>): Promise<T> {
  return size.engine === "bft" ? withConsortium(size, work) : withNetwork(size, work);
}

/** Works like {@link underLoad}, on the network of {@link withCrashNetwork}. */
export function crashUnderLoad({ start = startAll, load, ...size }: CrashNetwork, harm: Harm): Promise<SoakReport> {
  return withCrashNetwork(size, async (network) => loadAndHarm(network, await start(network), load, harm));
}

/** Does `harm` to a running network under load, waits until all nodes are equal and idle, and checks their files. */
export async function loadAndHarm(
  network: NetworkProcesses,
  nodes: readonly NodeProcess[],
  loadOptions: LoadOptions | undefined,
  harm: Harm,
): Promise<SoakReport> {
  await network.awaitLeader();
  const buyers = network instanceof Consortium ? await OrderWorkload.register(network, nodes) : undefined;
  const load = new Load(nodes, { ...loadOptions, ...(buyers && { transaction: () => buyers.signOrder() }) });
  const scene: Scene = { network, nodes, load, figures: {}, faults: [] };
  try {
    await load.someAcknowledged(2 * load.batch);
    const checkFiles = await harm(scene);
    await load.someAcknowledged(2 * load.batch);
    await load.stop();
    const { height } = await network.awaitConvergence();
    Object.assign(scene.figures, { acknowledged: load.acknowledged.size, height });
    if (buyers !== undefined) scene.faults.push(...(await buyers.findStateMismatches(nodes, load.acknowledged.size)));
    scene.faults.push(...(await endFaults(nodes, load)));
    await checkFiles?.();
    return { figures: scene.figures, faults: scene.faults };
  } finally {
    load.abort();
  }
}

async function startAll(network: NetworkProcesses): Promise<readonly NodeProcess[]> {
  await network.startAll();
  return network.nodes;
}

/** Stops nodes as planned. Returns what is wrong with how they ended and with their chains. */
async function endFaults(nodes: readonly NodeProcess[], { acknowledged, expired, failed }: Load): Promise<string[]> {
  const ends = await Promise.all(nodes.map((node) => node.stop("SIGTERM")));
  const faults = nodes.flatMap(({ node }, i) => (ends[i] === 0 ? [] : [`${node.name} ended with ${ends[i]}`]));
  if (failed.length > 0) faults.push(`${failed.length} calls have failed, first ${failed[0]}`);
  const stopped = nodes.map(({ node }) => readStoppedNode(node.name, node.dir));
  faults.push(...listDifferences(stopped));
  for (const { name, transactions } of stopped) {
    const lost = [...acknowledged].filter((id) => !transactions.has(id));
    if (lost.length > 0) faults.push(`${name}: ${lost.length} acknowledged transactions are lost, ${lost[0]} first`);
    const late = [...expired].filter((id) => transactions.has(id));
    if (late.length > 0) faults.push(`${name}: has ${late.length} transactions that had expired, ${late[0]} first`);
    if (transactions.repeated > 0) faults.push(`${name}: ${transactions.repeated} transactions more than once`);
  }
  return faults;
}
