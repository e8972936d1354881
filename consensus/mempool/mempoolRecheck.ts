/**
 * Excludes transactions that the application rejects from this node's blocks, whether submitted or forwarded
 * (docs/design/protocol.md, section 4, "Transactions"). A rejection depends on the state, so the forwarding node may be
 * honest and is not penalized.
 */
import { TokenBucket } from "../../base/tokenBucket.ts";
import { decodeTransaction } from "../../chain/block/transaction.ts";
import { truncateUtf8 } from "../../chain/execution/failureReceipt.ts";
import { STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import type { PoolEntry } from "./mempool.ts";
import { SLOW_STEPS } from "../constants.ts";
import { checkTransactionPayload } from "./transactionCheck.ts";
import type { MempoolContext } from "./context.ts";

/** Time after which the first waiting transaction is checked again, ms. Most are in a block by then. */
const RECHECK_DELAY_MS = 100;
/** Maximum number of waiting transactions that a recheck rejects in one step. */
const REFUSALS_PER_STEP_MAX = 250;
/** Share of its time that a node may spend on rechecking waiting transactions, and the burst in ms. */
const RECHECK_TIME_SHARE = 1 / 50;
const RECHECK_BURST_MS = 20;

/** Returns the execution steps that the application has used so far. */
export function getUsedApplicationSteps({ options }: Pick<MempoolContext, "options">): number {
  return options.application.usedSteps?.() ?? 0;
}

/**
 * Runs the application's admission check on a waiting transaction, and keeps the reason of a refusal in its entry.
 * @param time of the next block. An expired transaction is not checked: its submitter waits for the block that proves
 * the expiry.
 * @param stepsMax steps after which the check is stopped without a verdict
 */
export function runAdmissionCheck(
  core: MempoolContext,
  entry: PoolEntry,
  time: number,
  stepsMax?: number,
): "admitted" | "refused" | "expired" | "stopped" {
  if (entry.expiresAt < time) return "expired";
  const [decoded, stepsBefore] = [decodeTransaction(entry.bytes), getUsedApplicationSteps(core)];
  const verdict = decoded.ok ? checkTransactionPayload(core, decoded.value, stepsMax) : undefined;
  if (verdict === undefined || verdict.ok) {
    entry.needsCheck = false;
    return "admitted";
  }
  if (stepsMax !== undefined && getUsedApplicationSteps(core) - stepsBefore >= stepsMax) return "stopped";
  entry.refusal = { code: verdict.error.code, message: truncateUtf8(verdict.error.detail) };
  return "refused";
}

export class MempoolRecheck {
  readonly #core: MempoolContext;
  /** The next transaction to recheck, and the time of that check, ms. */
  #nextCheck: { readonly entry: PoolEntry; readonly checkAt: number } | undefined;
  /**
   * Whether the last check rejected a transaction. If so, the next one is checked at once, because the cause often
   * applies to it too.
   */
  #hasRefused = false;
  readonly #budgetMs = new TokenBucket(RECHECK_BURST_MS, () => this.#core.now(), 1 / RECHECK_TIME_SHARE);

  constructor(core: MempoolContext) {
    this.#core = core;
  }

  /**
   * Sets aside waiting transactions that the application rejects. The leader drops them, so under BFT they must not
   * count as pending work. One valid transaction is enough to justify a block, so checking stops at the first valid
   * one.
   */
  recheckPending(): void {
    const { mempool, options, ledger, stepTime } = this.#core;
    let refused = 0;
    if (mempool.pendingCount === 0 || options.application.screen === undefined) return;
    // Skip the check while blocks above the head execute. It would read their state, and a rejection would persist even
    // if they were undone.
    if (!ledger.isIdle) return;
    do {
      const first = mempool.firstPending;
      if (first === undefined || !this.#isRefused(first)) break;
      mempool.markRefused(first);
    } while (++refused < REFUSALS_PER_STEP_MAX && !stepTime.isLong());
  }

  #isRefused(entry: PoolEntry): boolean {
    const core = this.#core;
    const now = core.now();
    if (this.#nextCheck?.entry !== entry)
      this.#nextCheck = {
        entry,
        checkAt: entry.needsCheck === true || this.#hasRefused ? now : now + RECHECK_DELAY_MS,
      };
    if (now < this.#nextCheck.checkAt || !this.#budgetMs.hasToken) return false;
    const [stepsBefore, began] = [getUsedApplicationSteps(core), core.stepTime.lastedMs];
    const isRefused = runAdmissionCheck(core, entry, core.getCommonTime(), SLOW_STEPS) === "refused";
    this.#hasRefused = isRefused;
    this.#nextCheck = isRefused ? undefined : { entry, checkAt: now + RECHECK_DELAY_MS };
    // Do not charge the budget for a rejected local transaction. Each is rejected only once, so this work is bounded by
    // what the node has accepted.
    if (isRefused && entry.source === undefined) return true;
    const ms = Math.max((getUsedApplicationSteps(core) - stepsBefore) / STEPS_PER_MS, core.stepTime.lastedMs - began);
    this.#budgetMs.charge(ms);
    return isRefused;
  }
}
