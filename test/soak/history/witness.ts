/** Writes to a chain, and compares the answers of other nodes with those of a node that is never killed. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../base/random.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import { signOperations } from "../../../tools/bench/project.ts";
import { fetchDefaultLifetimeMs, readAdminKey } from "../../../tools/consortium/consortium.ts";
import type { NodeProcess } from "../../../tools/network/processes.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

export const TIMEOUT_MS = 300_000;
const WRITE_EVERY_MS = 500;
const READ_EVERY_MS = 50;
/** Blocks from before the soak whose transactions are looked up and proven at each node. */
const OLD_BLOCKS = 30;

export class Witness {
  readonly acknowledged: { id: string; height: number; receipt: unknown }[] = [];
  readonly faults: string[] = [];
  readonly reads = { right: 0, refused: 0 };
  /** The node that is read while it is being killed. */
  subject: NodeProcess | undefined;
  isPruning = false;
  readonly #source: NodeProcess;
  readonly #client: CairnClient;
  readonly #random: Random;
  readonly #loops: Promise<void>[];
  #isRunning = true;

  constructor(source: NodeProcess, random: Random) {
    this.#source = source;
    this.#client = new CairnClient(source.url);
    this.#random = random;
    this.#loops = [this.#repeat(() => this.#write(), WRITE_EVERY_MS), this.#repeat(() => this.#read(), READ_EVERY_MS)];
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** Checks that a node finds and proves every acknowledged operation, and some older ones, with their receipts. */
  async checkOperations({ url, node }: NodeProcess): Promise<void> {
    const light = await LightClient.open(JSON.parse(readFileSync(join(node.dir, "genesis.json"), "utf8")), [url]);
    const expected = [...this.acknowledged];
    for (let count = 0; count < OLD_BLOCKS; count++) {
      const { height, transactions, receipts } = await this.#client.block(1 + this.#random.below(expected[0].height));
      expected.push(...transactions.map(({ id }, index) => ({ id, height, receipt: receipts[index] })));
    }
    for (const { id, height, receipt } of expected) {
      const { body } = await request(`${url}/v1/transactions/${id}`);
      assert.deepEqual([body.height, body.receipt], [height, receipt], `${node.name}: ${JSON.stringify(body)}`);
      assert.equal((await light.transaction(id)).height, height);
    }
  }

  async #repeat(work: () => Promise<void>, pauseMs: number): Promise<void> {
    while (this.#isRunning) {
      await work().catch((error) => this.faults.push(String(error)));
      await sleep(pauseMs);
    }
  }

  async #write(): Promise<void> {
    const { chainId } = await this.#source.fetchStatus();
    const register = { id: `new ${this.acknowledged.length}` };
    const lifetimeMs = await fetchDefaultLifetimeMs(this.#source);
    const transaction = signOperations(chainId, readAdminKey(this.#source.node.dir), { register }, lifetimeMs);
    const outcome = await this.#client.submit(transaction);
    assert.equal(outcome.status, "irreversible");
    this.acknowledged.push(outcome);
  }

  async #read(): Promise<void> {
    const { subject } = this;
    if (subject?.running !== true) return;
    const { pid, url, node } = subject;
    const own = (await request(`${url}/v1/status`))?.body.irreversible?.height ?? 0;
    const top = Math.min(own, this.acknowledged.at(-1)?.height ?? 0) - 3;
    if (top < 1) return;
    const height = 1 + this.#random.below(top);
    const [{ id, expiresAt } = {}] = (await this.#client.block(height)).transactions;
    const reads = {
      [`/v1/blocks?from=${height}&limit=3`]: ({ blocks }) =>
        blocks?.map((each) => [each.id, each.transactions, each.receipts]),
      ...(id && {
        [`/v1/transactions/${id}`]: (found) => [found.height, found.receipt],
        [`/v1/transactions?id=${id.slice(0, 16)}&before=${height + 1}&limit=1`]: ({ transactions }) =>
          transactions?.map((each) => [each.id, each.receipt]),
      }),
    };
    for (const [path, select] of Object.entries(reads)) {
      const answer = await request(url + path);
      if (answer === undefined || subject.pid !== pid || !subject.running) return;
      // A search below the blocks of a pruning node says that it has looked at none.
      if (isRefusal(answer, expiresAt) || (this.isPruning && answer.body.looked === null)) this.reads.refused++;
      else {
        const [given, right] = [answer, await request(this.#source.url + path)].map(({ body }) => select(body));
        const shown = JSON.stringify(given?.[0] === undefined ? answer.body : given).slice(-300);
        assert.deepEqual(given, right, `${node.name} at block ${own} answers ${path} with ${answer.status} ${shown}`);
        this.reads.right++;
      }
    }
  }
}

/** A 404 is a refusal only if it says "not here yet", and does not rule out a transaction with this expiry. */
function isRefusal({ status, body }, expiresAt: number): boolean {
  if (status !== 404) return status === 410 || status === 503;
  const { backfilling, absentThrough, absentIfExpired: absent } = body.error.details ?? {};
  const isOpen = absent === undefined || expiresAt < absent.from || expiresAt >= absent.to;
  return backfilling === true && absentThrough === undefined && isOpen;
}

/** Returns undefined if the node is down, or dies before the end of its answer. */
export async function request(url: string) {
  try {
    const response = await fetchAsOwner(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return { status: response.status, body: await response.json() };
  } catch {
    return undefined;
  }
}
