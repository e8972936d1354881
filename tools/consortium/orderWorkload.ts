/**
 * Workload for a consortium: one buyer per organisation signs orders, and each node's totals must match these orders.
 */
import { isDeepStrictEqual } from "node:util";
import { CairnClient, type PreparedTransaction } from "../../src/client/index.ts";
import { computeDefaultLifetimeMs, computeDefaultTimeoutMs } from "../../src/client/submit/lifetime.ts";
import { generateNodeKey, type NodeKey } from "../../src/directory/keys.ts";
import { BLOCKS_LIMIT } from "../../src/api/limits.ts";
import { makeOrder } from "../bench/orders.ts";
import { signOperations } from "../bench/project.ts";
import type { NodeProcess } from "../network/processes.ts";
import { type Consortium, fetchExpiryAheadMs } from "./consortium.ts";

interface Buyer {
  /** Name of the account. */
  readonly name: string;
  readonly key: NodeKey;
}

/** Number of orders and total quantity, keyed by buyer name and by kind of goods. */
type Sums = Record<string, { orders: number; quantity: number }>;

/** Size of a signed order without padding, up to a few digits. */
const ORDER_BYTES = 218;
/** Timeout of a request to a node, ms. It is long enough for a busy machine. */
const timeoutMs = 120_000;

export class OrderWorkload {
  /** The lifetime and the time limit that the client gives a call on this chain by default, ms. */
  readonly lifetimeMs: number;
  readonly callTimeoutMs: number;
  readonly #chainId: string;
  readonly #buyers: readonly Buyer[];
  /** The number of each signed order, by the id of its transaction. */
  readonly #orderNumbersById = new Map<string, number>();

  private constructor(chainId: string, buyers: readonly Buyer[], expiryAheadMs: number) {
    this.lifetimeMs = computeDefaultLifetimeMs(expiryAheadMs);
    this.callTimeoutMs = computeDefaultTimeoutMs(expiryAheadMs);
    this.#chainId = chainId;
    this.#buyers = buyers;
  }

  /**
   * Adds a buyer account for each organisation, signed by its administrator, and waits until all `nodes` have the
   * accounts.
   */
  static async register(consortium: Consortium, nodes = consortium.nodes): Promise<OrderWorkload> {
    const leader = await consortium.awaitLeader(timeoutMs);
    const { chainId } = await leader.fetchStatus();
    const client = new CairnClient(nodes.map(({ url }) => url));
    const expiryAheadMs = await fetchExpiryAheadMs(leader);
    const lifetimeMs = computeDefaultLifetimeMs(expiryAheadMs);
    const buyers = consortium.readOrganisations().map(async ({ name, admin }): Promise<Buyer> => {
      const key = generateNodeKey();
      const addAccount = { name: "buyer", roles: ["buyer"], key: key.publicKey };
      const outcome = await client.submit(signOperations(chainId, admin, { addAccount }, lifetimeMs));
      if (outcome.status !== "irreversible") throw new Error(`${name} got no buyer: ${JSON.stringify(outcome)}`);
      for (const node of nodes) await node.awaitHeight(outcome.height, timeoutMs);
      return { name: `${name}/buyer`, key };
    });
    return new OrderWorkload(chainId, await Promise.all(buyers), expiryAheadMs);
  }

  /**
   * Signs a new purchase order, padded to about `bytes`. Buyers sign round-robin, and orders succeed in any sequence.
   */
  signOrder({
    bytes = 0,
    expiresInMs = this.lifetimeMs,
  }: { bytes?: number; expiresInMs?: number } = {}): PreparedTransaction {
    const number = this.#orderNumbersById.size;
    const { buyer, order } = this.#deriveOrder(number);
    const padding = ".".repeat(Math.max(0, bytes - ORDER_BYTES));
    const transaction = signOperations(this.#chainId, buyer.key, { order: { ...order, padding } }, expiresInMs);
    this.#orderNumbersById.set(transaction.id, number);
    return transaction;
  }

  /**
   * Checks each node's totals against the purchase orders in its blocks, and reports failed or double-counted orders.
   * @param acknowledged minimum number of orders that each node must have
   */
  async findStateMismatches(nodes: readonly NodeProcess[], acknowledged: number): Promise<string[]> {
    const heights = await Promise.all(nodes.map(async (node) => (await node.fetchStatus()).irreversible.height));
    const faults: string[] = [];
    for (const each of nodes) {
      const { name, url } = each.node;
      await each.awaitHeight(Math.max(...heights), timeoutMs);
      const client = new CairnClient(url);
      const { result, height } = (await client.get("/v1/query/sums", { timeoutMs })) as {
        result: Sums;
        height: number;
      };
      const numbers = await this.#fetchCommittedOrderNumbers(client, height);
      if (numbers.size < acknowledged)
        faults.push(`${name} has ${numbers.size} of ${acknowledged} acknowledged orders`);
      const expected = this.#sumOrders(numbers);
      if (!isDeepStrictEqual(result, expected))
        faults.push(
          `${name} has the sums ${JSON.stringify(result)} at block ${height}, not ${JSON.stringify(expected)}`,
        );
    }
    return faults;
  }

  /** Rejects if a node's state does not match the orders in its blocks. */
  async checkState(nodes: readonly NodeProcess[], acknowledged: number): Promise<void> {
    const faults = await this.findStateMismatches(nodes, acknowledged);
    if (faults.length > 0) throw new Error(faults.join("\n"));
  }

  #deriveOrder(number: number) {
    const pickBuyer = (turn: number): Buyer => this.#buyers[turn % this.#buyers.length] as Buyer;
    return { buyer: pickBuyer(number), ...makeOrder(number, pickBuyer(number + 1).name) };
  }

  /** Returns the sequence numbers of the purchase orders in the blocks up to height `last`. */
  async #fetchCommittedOrderNumbers(client: CairnClient, last: number): Promise<Set<number>> {
    const numbers = new Set<number>();
    for (let from: number | null = 1; from !== null && from <= last;) {
      const page = await client.blocks(from, Math.min(BLOCKS_LIMIT, last - from + 1), { timeoutMs });
      for (const { id } of page.blocks.flatMap(({ transactions }) => transactions ?? [])) {
        const number = this.#orderNumbersById.get(id);
        if (number !== undefined) numbers.add(number);
      }
      from = page.next;
    }
    return numbers;
  }

  #sumOrders(numbers: Iterable<number>): Sums {
    const sums: Sums = {};
    for (const number of numbers) {
      const { buyer, order } = this.#deriveOrder(number);
      for (const name of [buyer.name, order.goods]) {
        const sum = (sums[name] ??= { orders: 0, quantity: 0 });
        sum.orders++;
        sum.quantity += order.quantity;
      }
    }
    return sums;
  }
}
