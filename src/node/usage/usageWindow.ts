/** Sums of the cost of recent irreversible blocks: by leader, payer, author and operation. */
import { addCount } from "../../../base/counts.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { isScheduledCall } from "../../../chain/block/scheduledCall.ts";
import { hasSignatureField, readAuthor } from "../../../chain/block/transaction.ts";
import { computeFee, FEES } from "../../../chain/execution/cost.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";

/** Length of the window over which resource usage is summed, and of each interval within it, ms. */
export const USAGE_WINDOW_MS = 60_000;
const INTERVAL_MS = 2_000;
/** Maximum number of authors in an interval. At the limit, the half with the fewest steps is dropped. */
export const AUTHORS_MAX = 256;
/** Step budget per interval for parsing every transaction's operations. Beyond it, transactions are only sampled. */
const PARSING_STEPS = 500_000;
/** One in this many of the cheapest transactions is sampled. Costlier transactions are sampled more often. */
const SAMPLING_INTERVAL = 100;
/** Placeholder member that is charged for usage that no leader's report accounts for. */
export const UNKNOWN_PAYER = "unknown";
/** Placeholder member and author of the calls that the chain runs itself: scheduled calls, jobs and migrations. */
export const SCHEDULED_PAYER = "scheduled";

/**
 * The groupings of usage. `payers`: this node's own blocks, by the member charged. `outside`: this node's work outside
 * block execution, by member.
 */
type UsageTable = "leaders" | "payers" | "authors" | "operations" | "outside";

interface Interval extends Readonly<Record<UsageTable, Map<string, number>>> {
  parsingSteps: number;
}

export class UsageWindow {
  readonly #listOperations: (transaction: Uint8Array) => readonly string[];
  readonly #random: () => number;
  readonly #intervals = new Map<number, Interval>();

  /** @param listOperations returns a transaction's operation names: at least one, from a bounded set */
  constructor(listOperations: (transaction: Uint8Array) => readonly string[], random = Math.random) {
    this.#listOperations = listOperations;
    this.#random = random;
  }

  /**
   * Adds a block's usage at its header time, so that old blocks fetched during catch-up do not appear as current usage.
   * @param payers the member charged for each transaction, if this node produced the block
   * @param now the chain's time, ms
   */
  addBlock(
    { block: { header, transactions }, execution }: Pick<BlockNode, "block" | "execution">,
    payers: readonly (string | undefined)[] | undefined,
    now: number,
  ): void {
    if (transactions.count === 0 || header.time <= now - USAGE_WINDOW_MS) return;
    const interval = this.#findInterval(Math.min(header.time, now), now);
    const { buffer, offsets } = transactions;
    let [total, unsigned] = [0, 0];
    for (let index = 0; index < transactions.count; index++) {
      // Offsets are used because a subarray for each transaction would cost more than the rest of this loop.
      const start = offsets[2 * index] as number;
      const end = offsets[2 * index + 1] as number;
      const cost = computeFee(buffer, start, end) + (execution?.transactionSteps?.[index] ?? 0);
      const isScheduled = isScheduledCall(buffer, start, end);
      const signer = hasSignatureField(buffer, start, end) ? readAuthor(getElement(transactions, index)) : "";
      const author = isScheduled ? SCHEDULED_PAYER : signer;
      total += cost;
      if (author === "") unsigned += cost;
      else addAuthorSteps(interval.authors, author, cost);
      if (payers !== undefined)
        addCount(interval.payers, isScheduled ? SCHEDULED_PAYER : (payers[index] ?? UNKNOWN_PAYER), cost);
      const parsing = FEES.transaction + FEES.byte * (end - start);
      const chance = interval.parsingSteps < PARSING_STEPS ? 1 : Math.min(1, cost / (SAMPLING_INTERVAL * parsing));
      if (this.#random() >= chance) continue;
      interval.parsingSteps += parsing;
      const names = this.#listOperations(getElement(transactions, index));
      for (const name of names) addCount(interval.operations, name, cost / chance / names.length);
    }
    addAuthorSteps(interval.authors, "", unsigned);
    addCount(interval.leaders, header.producer, total);
  }

  addOffChainSteps(payer: string, steps: number, now: number): void {
    addCount(this.#findInterval(now, now).outside, payer, steps);
  }

  /** Sums one grouping of usage over all intervals of the window. */
  sum(table: UsageTable, now: number): Map<string, number> {
    this.#dropOldIntervals(now);
    const sums = new Map<string, number>();
    for (const interval of this.#intervals.values())
      for (const [key, steps] of interval[table]) addCount(sums, key, steps);
    return sums;
  }

  #findInterval(time: number, now: number): Interval {
    const start = time - (time % INTERVAL_MS);
    const known = this.#intervals.get(start);
    if (known !== undefined) return known;
    this.#dropOldIntervals(now);
    const interval: Interval = {
      leaders: new Map(),
      payers: new Map(),
      authors: new Map(),
      operations: new Map(),
      outside: new Map(),
      parsingSteps: 0,
    };
    this.#intervals.set(start, interval);
    return interval;
  }

  #dropOldIntervals(now: number): void {
    for (const start of this.#intervals.keys())
      if (Math.abs(now - start) > USAGE_WINDOW_MS) this.#intervals.delete(start);
  }
}

function addAuthorSteps(authors: Map<string, number>, author: string, steps: number): void {
  addCount(authors, author, steps);
  if (authors.size < AUTHORS_MAX) return;
  for (const [lighter] of listTopConsumers(authors).slice(AUTHORS_MAX / 2)) authors.delete(lighter);
}

/** Lists keys with their rounded step counts, heaviest first. */
export function listTopConsumers(sums: ReadonlyMap<string, number>, most = sums.size): [key: string, steps: number][] {
  const sorted = [...sums].sort(([, a], [, b]) => b - a);
  return sorted.slice(0, most).map(([key, steps]) => [key, Math.round(steps)]);
}
