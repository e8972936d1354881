/**
 * Transactions that wait for a block, in one queue for each neighbour that has brought some. The queues take turns, so a
 * neighbour that floods the node delays only its own transactions. Each queue keeps the order of arrival, because the
 * transactions of one sender may depend on each other.
 *
 * A Byzantine member can run any number of followers. So only this node and each producer have a turn of their own, and all
 * other queues share one.
 */
import { invariant } from "../../base/invariant.ts";

/**
 * Names the queue for what a neighbour brings. What it only relays has a queue of its own, so that it does not delay the
 * neighbour's transactions.
 */
export function queueOf(neighbour: string, origin: "producer" | "follower" | "relayed"): string {
  return origin === "producer" ? neighbour : `${SHARED} ${origin} ${neighbour}`;
}

const SHARED = "shared";

function turnOf(via: string | undefined): string | undefined {
  return via?.startsWith(SHARED) === true ? SHARED : via;
}

interface Queued {
  readonly id: string;
  readonly bytes: Uint8Array;
  /** Neighbour in whose queue the transaction waits; undefined: the node's own queue. */
  readonly via?: string | undefined;
}

export class PendingQueues<T extends Queued> {
  /** Queues that are not empty. */
  readonly #queues = new Map<string | undefined, { readonly entries: Map<string, T>; bytes: number }>();
  /** The names of those queues, by the turn that they share. The next turn comes first, and so does its next queue. */
  readonly #turns = new Map<string | undefined, Set<string | undefined>>();
  #count = 0;
  #bytes = 0;

  get count(): number {
    return this.#count;
  }
  get bytes(): number {
    return this.#bytes;
  }

  /** The transaction whose turn it is. */
  get first(): T | undefined {
    const [via] = this.#turns.values().next().value ?? [];
    return this.#queues.get(via)?.entries.values().next().value;
  }

  has(entry: T): boolean {
    return this.#queues.get(entry.via)?.entries.get(entry.id) === entry;
  }

  add(entry: T): void {
    let queue = this.#queues.get(entry.via);
    if (queue === undefined) {
      this.#queues.set(entry.via, (queue = { entries: new Map(), bytes: 0 }));
      const turn = turnOf(entry.via);
      this.#turns.set(turn, (this.#turns.get(turn) ?? new Set<string | undefined>()).add(entry.via));
    }
    invariant(!queue.entries.has(entry.id), "a transaction waits in its queue once");
    queue.entries.set(entry.id, entry);
    queue.bytes += entry.bytes.length;
    this.#count++;
    this.#bytes += entry.bytes.length;
  }

  delete(entry: T): void {
    const queue = this.#queues.get(entry.via);
    if (queue?.entries.delete(entry.id) !== true) return;
    queue.bytes -= entry.bytes.length;
    this.#count--;
    this.#bytes -= entry.bytes.length;
    if (queue.entries.size > 0) return;
    this.#queues.delete(entry.via);
    const sharing = this.#turns.get(turnOf(entry.via));
    if (sharing?.delete(entry.via) === true && sharing.size === 0) this.#turns.delete(turnOf(entry.via));
  }

  /** Lets all other queues go before this one. */
  endTurn(via: string | undefined): void {
    const turn = turnOf(via);
    const sharing = this.#queues.size > 1 ? this.#turns.get(turn) : undefined;
    if (sharing === undefined) return;
    if (sharing.delete(via)) sharing.add(via);
    this.#turns.delete(turn);
    this.#turns.set(turn, sharing);
  }

  /** The neighbours that have a queue. */
  *neighbours(): Generator<string> {
    for (const via of this.#queues.keys()) if (via !== undefined) yield via;
  }

  /** Transactions of one queue, oldest first. */
  of(via: string | undefined): Iterable<T> {
    return this.#queues.get(via)?.entries.values() ?? [];
  }

  sizeOf(via: string | undefined): { readonly count: number; readonly bytes: number } {
    const queue = this.#queues.get(via);
    return { count: queue?.entries.size ?? 0, bytes: queue?.bytes ?? 0 };
  }

  /** The transactions of some queues or of all, one of each queue in turn. */
  *inTurn(queues: Iterable<string | undefined> = this.#queues.keys()): Generator<T> {
    const open = new Set([...queues].map((via) => this.of(via)[Symbol.iterator]()));
    while (open.size > 0) {
      for (const queue of open) {
        const next = queue.next();
        if (next.done === true) open.delete(queue);
        else yield next.value;
      }
    }
  }

  /** Restores the order of each queue. @param all every waiting transaction, in order of arrival */
  sort(all: Iterable<T>): void {
    for (const { entries } of this.#queues.values()) entries.clear();
    for (const entry of all) this.#queues.get(entry.via)?.entries.set(entry.id, entry);
    let sorted = 0;
    for (const { entries } of this.#queues.values()) sorted += entries.size;
    invariant(sorted === this.#count, "the queues hold only pending transactions", { sorted, count: this.#count });
  }
}
