/**
 * Tells whether a transaction expires too soon for the pace of the chain. A client cannot renew a signed transaction, so
 * one that has waited for room can arrive with any part of its lifetime left.
 */
import type { BlockNode } from "../../chain/forkDatabase.ts";
import type { Core } from "../protocol/context.ts";

/** The margin in waits for a commit: one for the blocks under way, one for a new leader, and as much in reserve. */
const MARGIN_COMMITS = 4;
/** The greatest margin in ms, and as a share of the longest lifetime. A new transaction has more time by default. */
const MARGIN_MAX = { ms: 20_000, share: 1 / 3 };

export class ExpiryMargin {
  readonly #core: Pick<Core, "ledger" | "now" | "getCommonTime">;
  #committedAt: number;
  /** Time at which the margins after all commits so far have passed, ms. */
  #endsAt = Number.NEGATIVE_INFINITY;

  constructor(core: Pick<Core, "ledger" | "now" | "getCommonTime">) {
    this.#core = core;
    this.#committedAt = core.now();
  }

  /** Records the wait for a commit. Neither an idle pause counts, nor the age of blocks that are fetched later. */
  onIrreversible(node: BlockNode): void {
    const now = this.#core.now();
    const waitMs = Math.min(this.#computeAgeMs(node), now - this.#committedAt);
    this.#endsAt = Math.max(this.#endsAt, now + this.#computeMarginMs(waitMs));
    this.#committedAt = now;
  }

  /** False once a block proves the expiry, and on an idle chain, which makes that block only for a transaction. */
  isTooSoon(expiresAt: number): boolean {
    const { ledger, now, getCommonTime } = this.#core;
    const waitMs = ledger.best.height > ledger.committed.height ? this.#computeAgeMs(ledger.best) : 0;
    const marginMs = Math.max(this.#endsAt - now(), this.#computeMarginMs(waitMs));
    return marginMs > 0 && expiresAt < getCommonTime() + marginMs && expiresAt >= ledger.irreversible.block.header.time;
  }

  #computeAgeMs({ block }: BlockNode): number {
    return this.#core.getCommonTime() - block.header.time;
  }

  #computeMarginMs(waitMs: number): number {
    const { expiryAheadMs } = this.#core.ledger.nextLimits;
    return Math.min(MARGIN_COMMITS * waitMs, MARGIN_MAX.ms, MARGIN_MAX.share * expiryAheadMs);
  }
}
