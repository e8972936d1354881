/**
 * A consumer that is killed at random gets every change once and in order, or an error that names the gap. Meanwhile real nodes
 * crash, prune, are cut off, join by a snapshot and are recovered. PROPERTY_SEED chooses another order of these.
 */
// @module-tag release
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { SYNC_LIMITS } from "../../../consensus/sync/constants.ts";
import { CairnClient, ClientError } from "../../../src/client/index.ts";
import { CAIRN, NetworkProcesses, NodeProcess, poll, runProgram } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { TEST_SEED as seed } from "../../fixtures/seed.ts";
import { copyKeyInto } from "../../fixtures/nodeDirectories.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const numbers = await fc.sample(fc.noBias(fc.nat(1_000_000)), { numRuns: 10_000, seed });
let drawn = 0;
const below = (limit: number): number => (numbers[drawn++ % numbers.length] as number) % limit;

const dir = scratchDirectory();
const network = NetworkProcesses.create({
  dir,
  producers: 1,
  followers: 2,
  basePort: await reservePorts(),
  rules: RULES_VERSION,
  limits: { expiryAheadMs: 2_000 },
});
const [producer, follower, newcomer] = network.nodes as [NodeProcess, NodeProcess, NodeProcess];
const recovered = new NodeProcess({ ...producer.node, dir: join(dir, "new") });
const PRUNING = ["--set", "storage.snapshotSeconds=4", "--set", "storage.keepBlocks=5"];
const WAIT_MS = 90_000;
afterAll(() => Promise.all([network.stopAll("SIGKILL"), recovered.stop("SIGKILL")]));

const cairn = (line: string) => runProgram(process.execPath, [CAIRN, ...line.split(" ")], { cwd: dir });
const quiet = { onStale: () => undefined };

/** Changes under the consumer's prefix, in the order of the chains. */
const written: { readonly key: string; readonly height: number; readonly chain: string }[] = [];

/** Writes a block with three changes that the consumer wants, and some blocks without any. */
async function write(node: NodeProcess): Promise<void> {
  const client = new CairnClient(node.url, quiet);
  const submit = (keys: string[]) =>
    client.submit(
      keys.map((key) => ({ put: { key, value: "" } })),
      { expiresInMs: 1_900 },
    );
  const keys = [0, 1, 2].map((i) => `wanted/${written.length + i}`);
  const outcome = await submit(keys);
  if (outcome.status !== "irreversible") return;
  const chain = (await node.fetchStatus()).chainId.slice(0, 16);
  written.push(...keys.map((key) => ({ key, height: outcome.height, chain })));
  for (let left = below(3); left > 0; left--) await submit(["other"]);
}

/** Keeps only its cursor and its results from one life to the next. */
class Consumer {
  readonly seen: string[] = [];
  /** Keys of the changes in the gaps that errors have named. */
  readonly givenUp = new Set<string>();
  cursor: string | undefined;
  #life = new AbortController();
  #isStopped = false;
  #running: Promise<void> | undefined;

  start(): void {
    this.#isStopped = false;
    this.#running = (async () => {
      while (!this.#isStopped) await this.#live();
    })();
    this.#running.catch(() => undefined);
  }

  kill(): void {
    this.#life.abort();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.kill();
    await this.#running;
  }

  async catchUp(): Promise<void> {
    const last = written.at(-1)?.key as string;
    const hasLast = async () => this.seen.at(-1) === last || this.givenUp.has(last) || undefined;
    await poll("the consumer", WAIT_MS, () => Promise.race([this.#running as Promise<undefined>, hasLast()]));
  }

  async #live(): Promise<void> {
    const { signal } = (this.#life = new AbortController());
    const first = below(3);
    const urls = network.nodes.map((_, i) => network.nodes[(first + i) % 3]?.url as string);
    const options = { from: 1, after: this.cursor, onCursor: (cursor: string) => (this.cursor = cursor), signal };
    try {
      for await (const { key, cursor } of new CairnClient(urls, quiet).watch("wanted/", options)) {
        // It dies before or after it has stored a change, often in the middle of a block.
        if (below(8) === 0) return;
        this.seen.push(key as string);
        this.cursor = cursor;
        if (below(8) === 0) return;
      }
    } catch (error) {
      if (!signal.aborted) this.#giveUp(error);
    }
  }

  #giveUp(error: unknown): void {
    const [, from, to] = /blocks (\d+) to (\d+).* skip them with after/.exec(String(error)) ?? [];
    if (!(error instanceof ClientError) || from === undefined) throw error;
    const chain = this.cursor?.split("@")[1];
    const isInGap = (each: (typeof written)[number]) =>
      each.chain === chain && each.height >= Number(from) && each.height <= Number(to) && !this.seen.includes(each.key);
    for (const { key } of written.filter(isInGap)) this.givenUp.add(key);
    this.cursor = error.details.cursor;
  }
}

test(`A consumer misses only what errors name, and repeats nothing (seed ${seed})`, { timeout: 300_000 }, async () => {
  const consumer = new Consumer();
  const work = async (node = producer): Promise<void> => {
    for (let left = 2 + below(3); left > 0; left--) {
      await write(node);
      if (below(2) === 0) consumer.kill();
    }
  };
  const pruneThrough = async (height: number): Promise<void> => {
    // A node keeps this many blocks for its peers, whatever its settings say.
    const client = new CairnClient(producer.url, quiet);
    for (let left = 2 * SYNC_LIMITS.farBehindBlocks; left > 0; left--)
      await (left % 50 === 0
        ? write(producer)
        : client.submit({ put: { key: "other", value: "" } }, { expiresInMs: 1_900 }));
    const isPruned = async () => {
      await write(producer);
      const running = await Promise.all(network.nodes.filter((each) => each.running).map((each) => each.fetchStatus()));
      return running.every(({ firstHeight }) => firstHeight > height) || undefined;
    };
    await poll("pruning", WAIT_MS, isPruned, 500);
  };
  const faults = [
    ...[producer, follower].map((node) => async () => {
      await node.stop("SIGKILL");
      if (node !== producer) await work();
      await node.start(PRUNING);
      await network.awaitLeader();
    }),
    async () => {
      const toPeer = (what: string) =>
        fetchAsOwner(`${follower.url}/v1/peers/${producer.node.key}/${what}`, { method: "POST" });
      await toPeer("off");
      await work();
      await consumer.catchUp();
      await toPeer("on");
    },
  ];
  await Promise.all([producer, follower].map((node) => node.start(PRUNING)));
  await network.awaitLeader();
  consumer.start();
  while (faults.length > 0) {
    await work();
    await faults.splice(below(faults.length), 1)[0]?.();
  }
  await consumer.catchUp();
  expect(consumer.givenUp.size).toBe(0);

  // The consumer is away while all nodes prune its next blocks, so the newcomer has to join by a snapshot.
  await consumer.stop();
  await work();
  await pruneThrough(written.at(-1)?.height as number);
  await newcomer.start(PRUNING);
  await network.awaitConvergence();
  expect((await newcomer.fetchStatus()).firstHeight).toBeGreaterThan(1);
  consumer.start();
  await work();
  await consumer.catchUp();
  expect(consumer.givenUp.size).toBeGreaterThan(0);

  // It misses the last blocks of the old chain. The newcomer still has them, and the new chain grows meanwhile.
  await consumer.stop();
  await work();
  await network.awaitConvergence();
  await Promise.all([producer.stop("SIGKILL"), follower.stop("SIGTERM")]);
  const { address, name, url } = producer.node;
  const key = (await cairn("keys generate new.key")).trim();
  await cairn(`recover ${follower.node.dir} --lost ${name} --producer ${key},new,${address} --confirm`);
  const listening = `--listen ${address} --http ${new URL(url).host}`;
  copyKeyInto(dir, "new.key", "new");
  await cairn(`join new recovered/genesis.json --yes --vote-record first ${listening}`);
  await Promise.all([recovered.start(), follower.start()]);
  await cairn(`wait --until votes --url ${url}`);
  const before = written.length;
  await poll(
    "blocks of the new chain",
    WAIT_MS,
    async () => (await work(recovered), written.length > before || undefined),
  );
  consumer.start();
  await work(recovered);
  await consumer.catchUp();
  await consumer.stop();

  expect(consumer.seen).toEqual(written.map((each) => each.key).filter((each) => !consumer.givenUp.has(each)));
  expect(consumer.seen).toContain(written[before]?.key);
});
