/**
 * Disputed transactions: producers compute different results for them, because the application is not deterministic
 * (docs/design/protocol.md, section 4, "Disputes"). A refused block does not show which of its transactions is the culprit. So
 * each of them is put into a smaller block the next time, until the culprit is alone.
 */
import { toHex } from "../../base/bytes.ts";
import type { Block } from "../../chain/block/block.ts";
import { getElement } from "../../chain/block/byteList.ts";
import { decodeTransaction } from "../../chain/block/transaction.ts";

/** Maximum number of suspected transactions. No chain allows more transactions in a block. */
export const SUSPECTS_MAX = 32_768;
/** If a rejected block has at most this many transactions, each is retried in a block of its own. */
const SINGLE_RETRY_MAX = 16;

type BlockTransactions = Pick<Block, "transactions" | "transactionIds">;

interface Suspect {
  readonly expiresAt: number;
  /** Maximum size, in transactions, of the next block that contains the suspected transaction. */
  most: number;
  /** Whether producers compute different results for a block with only this transaction. */
  differs: boolean;
  /** Whether this producer has proposed the transaction alone in a block, and then abandoned that block. */
  isTried: boolean;
}

export class DisputedTransactions {
  /** Suspected transactions by id. */
  readonly #suspects = new Map<string, Suspect>();
  #earliestExpiry = Number.POSITIVE_INFINITY;
  /** Highest view of a block for which this node computed a different result. */
  #lastMismatchView = -1;

  get size(): number {
    return this.#suspects.size;
  }

  /**
   * Records another producer's block for which this node computes a different result. Only one block per view counts,
   * because an honest leader's later blocks descend from it. Otherwise a Byzantine leader could force thousands of
   * single-transaction blocks.
   */
  onResultMismatch(block: Block): void {
    if (block.header.view <= this.#lastMismatchView) return;
    this.#lastMismatchView = block.header.view;
    this.#recordSuspectTransactions(block, { isRefused: true, isOwn: false });
  }

  /**
   * Marks the transactions of a block as suspects, because other producers reject the block although this producer's
   * result matches its header, or because this producer could not finish it.
   */
  onBlockRefused(block: BlockTransactions): void {
    this.#recordSuspectTransactions(block, { isRefused: true, isOwn: true });
  }

  /**
   * Handles an own block that was undone, because others rejected it or this producer was partitioned. If it had a
   * single transaction, records that transaction as tried.
   */
  onBlockUndone(block: Block): void {
    if (block.transactions.count === 1) this.#recordSuspectTransactions(block, { isRefused: false, isOwn: true });
  }

  /** Returns the maximum number of transactions in the next block that contains the given transaction. */
  getBlockSizeLimit(id: string): number {
    return this.#suspects.get(id)?.most ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Whether this producer excludes a transaction, because it proposed the transaction alone and the results differed.
   */
  isExcluded(id: string): boolean {
    const suspect = this.#suspects.get(id);
    return suspect !== undefined && suspect.differs && suspect.isTried;
  }

  /** Forgets transactions that have expired at this block time. */
  expire(time: number): void {
    if (time <= this.#earliestExpiry) return;
    this.#earliestExpiry = Number.POSITIVE_INFINITY;
    for (const [id, { expiresAt }] of this.#suspects) {
      if (expiresAt < time) this.#suspects.delete(id);
      else this.#earliestExpiry = Math.min(this.#earliestExpiry, expiresAt);
    }
  }

  #recordSuspectTransactions(
    { transactions, transactionIds }: BlockTransactions,
    { isRefused, isOwn }: { isRefused: boolean; isOwn: boolean },
  ): void {
    const { count } = transactions;
    const most = !isRefused ? Number.POSITIVE_INFINITY : count <= SINGLE_RETRY_MAX ? 1 : Math.floor(Math.sqrt(count));
    for (let i = 0; i < count; i++) {
      const suspect = this.#getOrAddSuspect(
        toHex(transactionIds.subarray(32 * i, 32 * i + 32)),
        getElement(transactions, i),
      );
      if (suspect === undefined) continue;
      suspect.most = Math.min(suspect.most, most);
      if (count > 1) continue;
      suspect.differs ||= isRefused;
      suspect.isTried ||= isOwn;
    }
  }

  #getOrAddSuspect(id: string, bytes: Uint8Array): Suspect | undefined {
    const known = this.#suspects.get(id);
    if (known !== undefined) return known;
    const decoded = decodeTransaction(bytes);
    if (!decoded.ok || this.#suspects.size >= SUSPECTS_MAX) return undefined;
    const { expiresAt } = decoded.value;
    const suspect = { expiresAt, most: Number.POSITIVE_INFINITY, differs: false, isTried: false };
    this.#suspects.set(id, suspect);
    this.#earliestExpiry = Math.min(this.#earliestExpiry, expiresAt);
    return suspect;
  }
}
