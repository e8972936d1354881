/**
 * Moves the next mempool transaction into the unfinished block, and charges its steps to its payer's share of the
 * mempool, even if it is refused.
 */
import type { BlockBuilder } from "../../chain/blockBuilder.ts";
import { computeFee } from "../../chain/execution/cost.ts";
import { CALL_STEPS_MAX, STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import type { PoolEntry } from "./mempool.ts";
import type { TransactionWork } from "./fairScheduler.ts";
import { SLOW_STEPS, ANONYMOUS_PAYER } from "../constants.ts";
import { STEP_BUDGET_MS } from "../protocol/stepTimer.ts";
import type { TransactionPlace, MempoolContext } from "./context.ts";
import { getUsedApplicationSteps, runAdmissionCheck } from "./mempoolRecheck.ts";
import { chooseVoucher, switchToSpareVoucher } from "./payerVouchers.ts";

/**
 * Cost multiplier for {@link ANONYMOUS_PAYER} on a private chain, because any member can use that account besides its
 * own.
 */
const ANONYMOUS_WEIGHT = 3;

/**
 * Reason why no transaction was added:
 * - `passed`: the transaction was skipped, and another may follow.
 * - `full`: the block accepts no more transactions.
 * - `crowded`: the duplicate window is full at this block's time.
 * - `tooLarge`: the next transaction has more than `bytesMax`.
 * - `aborted`: an exception has ended the block.
 */
type SkipReason = "passed" | "full" | "crowded" | "tooLarge" | "aborted";

/** @returns the transaction that has entered the block, or why none has */
export function pushNextTransaction(
  core: MempoolContext,
  block: BlockBuilder,
  bytesMax = Infinity,
): PoolEntry | SkipReason {
  const { mempool, ledger } = core;
  const grant = mempool.selectNext();
  if (grant === undefined) return "full";
  const { entry } = grant;
  if (entry.bytes.length > bytesMax) return "tooLarge";
  const stopped = grant.mayBeSlow ? "tooLong" : "stopped";
  const isStoppable = grant.stepsMax < CALL_STEPS_MAX && core.options.application.usedSteps !== undefined;
  const stepsMax = isStoppable ? grant.stepsMax : undefined;
  // The caller has just read the clock, to see whether its time slice is over.
  const began = core.options.application.usedSteps?.() ?? core.stepTime.lastReadingMs * STEPS_PER_MS;
  let stepsBefore = getUsedApplicationSteps(core);
  let checked = began;
  const isSlow = (): boolean => grant.mayBeSlow && getUsedApplicationSteps(core) - stepsBefore >= SLOW_STEPS;
  if (entry.needsCheck === true) {
    const verdict = runAdmissionCheck(core, entry, block.template.time, stepsMax);
    checked = readMeter(core);
    const steps = checked - began;
    if (verdict === "refused") {
      chargePayer(core, entry, steps, isSlow() ? "slow" : "quick");
      mempool.markRefused(entry);
      return "passed";
    }
    if (verdict === "stopped" || isSlow()) {
      chargePayer(core, entry, steps, verdict === "stopped" ? stopped : "slowCheck");
      return "passed";
    }
    stepsBefore = getUsedApplicationSteps(core);
  }
  if (mempool.reserveForBlock(entry) === undefined) return "full";
  const pushed = ledger.tryBuilding(() =>
    block.pushTransaction(entry.bytes, entry.idBytes, stepsMax, chooseVoucher(entry)),
  );
  const ended = readMeter(core);
  const kind = isSlow() ? "slow" : "quick";
  if (pushed?.ok === true) {
    // Execution beyond one time slice is charged twice, because it also delays every other producer's votes. A
    // lasting leader would then idle for so long after a slow transaction that the member's next one could expire.
    const isOnce = kind === "slow" && core.getEngineAdapter().trustsProducers;
    chargePayer(
      core,
      entry,
      ended - began + (isOnce ? 0 : Math.max(0, ended - checked - STEP_BUDGET_MS * STEPS_PER_MS)),
      kind,
      block.parent.height + 1,
    );
    return entry;
  }
  const code = pushed?.error.code;
  const result = onTransactionRefused(core, entry, code);
  if (result === "passed" || result === "aborted")
    chargePayer(core, entry, ended - began, code === "stopped" ? stopped : kind);
  return result;
}

/** @param code why the block has refused the transaction; undefined after an exception */
function onTransactionRefused(
  { mempool, ledger, now }: MempoolContext,
  entry: PoolEntry,
  code: string | undefined,
): SkipReason {
  switch (code) {
    case "stopped":
    case "BLOCK_FULL":
    case "DUPLICATE_WINDOW_FULL":
      mempool.requeue(entry, now());
      return code === "stopped" ? "passed" : code === "BLOCK_FULL" ? "full" : "crowded";
    case "EXPIRES_TOO_LATE":
      // The transaction's expiry is too far ahead for this block, but perhaps not for a later one.
      mempool.postpone(entry);
      return "passed";
    case "NOT_VOUCHED":
    case "CAP_REACHED":
      if (switchToSpareVoucher(entry)) mempool.requeue(entry, now());
      else mempool.holdOverQuota(entry);
      return "passed";
    case "DUPLICATE":
      // The transaction is already in the chain: it entered the pool while its block was briefly off the executed
      // branch.
      mempool.markIncluded(entry, ledger.findTransaction(entry.idBytes) as TransactionPlace);
      return "passed";
    default:
      // No block can include the transaction any more. Its submitter is notified once it has irreversibly expired.
      mempool.markExpiring(entry);
      return code === undefined ? "aborted" : "passed";
  }
}

/** Whether the payer is {@link ANONYMOUS_PAYER} and the chain is private, so that every node belongs to a member. */
export function isAnonymousOnPrivateChain({ ledger, options }: MempoolContext, payer: string): boolean {
  return payer === ANONYMOUS_PAYER && getTermsInForce(ledger.head.setsAfter.current, options.genesis.terms).private;
}

function chargePayer(
  core: MempoolContext,
  entry: PoolEntry,
  steps: number,
  kind: TransactionWork["kind"],
  height?: number,
): void {
  const weight = isAnonymousOnPrivateChain(core, entry.payer) ? ANONYMOUS_WEIGHT : 1;
  core.mempool.scheduler.charge(entry, { steps: steps + computeFee(entry.bytes), kind, weight }, height);
}

/** Reads the application's count of steps. For code without a meter, converts the time of the replica's step. */
function readMeter({ options, stepTime }: MempoolContext): number {
  return options.application.usedSteps?.() ?? stepTime.lastedMs * STEPS_PER_MS;
}
