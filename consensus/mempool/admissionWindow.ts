/**
 * Limits local submissions to what the chain has lately committed in time. Only local transactions count, so that another
 * member's flood cannot lock submitters out.
 */
import { addCount } from "../../base/counts.ts";
import { FlowWindow } from "../../base/flowWindow.ts";
import type { Transaction } from "../../chain/block/transaction.ts";
import type { Cost } from "../../chain/execution/capAccounts.ts";
import { computeFee } from "../../chain/execution/cost.ts";
import { BLOCK_STEPS_MAX, STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import type { BlockNode } from "../../chain/forkDatabase.ts";
import { INCLUSION_MAX_MS } from "../bft/guarantees.ts";
import type { Admitted, LocalOutcome, PoolEntry } from "./mempool.ts";
import { SLOW_STEPS } from "../constants.ts";
import { BLOCK_STEPS_MIN } from "../protocol/stepTimer.ts";
import { RefusedAuthors } from "./refusedAuthors.ts";
import { TransactionCostEstimator } from "./transactionCostEstimator.ts";
import type { MempoolContext } from "./context.ts";

/** Steps of admission checks after which the rest of a batch is refused, so that votes are not delayed. */
export const BATCH_STEPS_MAX = BLOCK_STEPS_MAX;

/** Wait after which a commit is late, ms. A small backlog may wait as long as a Byzantine leader can delay it. */
const TARGET_MS = 5_000;
/** Time after which a refused submitter finds room for more, long before the window is empty, ms. */
export const RETRY_MS = TARGET_MS / 5;
/** Share of its lifetime that a transaction may wait. A member's rate can fall to a sixth when others get busy. */
const WAIT_SHARE_MAX = 1 / 8;
/** The smallest window, in steps: the 100 ms of work that fill a block. */
const MIN_STEPS = 100 * STEPS_PER_MS;

export class AdmissionWindow {
  readonly #core: Pick<MempoolContext, "options" | "ledger" | "now" | "getCommonTime">;
  readonly #window: FlowWindow;
  #admittedCount = 0;
  readonly #amountByAuthor = new Map<string, number>();
  readonly #refused = new RefusedAuthors();
  readonly #waiting = { steps: 0, bytes: 0 };
  /** The steps that operations have used; undefined unless the application counts steps. */
  readonly #estimates: TransactionCostEstimator | undefined;
  /**
   * Factor by which admission checks take longer here than on the nominal machine. Steps weigh that much more, because a
   * burst arrives before any commit can be late.
   */
  #slowness = 1;

  constructor(core: Pick<MempoolContext, "options" | "ledger" | "now" | "getCommonTime">) {
    this.#core = core;
    this.#estimates = core.options.application.usedSteps && new TransactionCostEstimator();
    // Metered code begins with a fifth, because it is checked and executed several times, beside other members' work.
    const first = (TARGET_MS * STEPS_PER_MS) / (this.#estimates === undefined ? 1 : 5);
    this.#window = new FlowWindow({
      min: MIN_STEPS,
      first,
      max: Infinity,
      targetMs: TARGET_MS,
      lateMs: INCLUSION_MAX_MS,
      growthMax: 8,
    });
  }

  /** Estimates the time until a transaction would be accepted, ms; 0 if it can be accepted at once. */
  estimateRetryAfterMs({ author = "", payload, expiresAt }: Transaction, fee: number): number {
    const { inFlight } = this.#window;
    const size = this.#window.getSize(this.#core.now());
    // One transaction is no backlog, however large it is. Nor is one small block: on slow machines its votes alone make it
    // late, so a smaller window would leave the leaders idle.
    const smallBlock = Math.max(MIN_STEPS, this.#slowness * BLOCK_STEPS_MIN);
    if (this.#admittedCount < 2 || inFlight < smallBlock) return 0;
    const waitMs = WAIT_SHARE_MAX * (expiresAt - this.#core.getCommonTime());
    const room = size * Math.min(1, waitMs / TARGET_MS);
    if (inFlight < room) return 0;
    // Accept an author with less than half the average backlog anyway, because leaders serve it ahead of the others.
    // The author also stays below an equal share of the window, or one large transaction would make room for all others.
    const shared = Math.min(inFlight / 2, Math.max(size, smallBlock));
    const known = this.#amountByAuthor.get(author);
    const own = known ?? this.#slowness * (fee + (this.#estimates?.estimate(payload) ?? 0));
    const authors = this.#amountByAuthor.size;
    if (own * authors < shared || (known === undefined && authors === 1)) return 0;
    if (known !== undefined) return RETRY_MS;
    // The expiry is not validated yet, and a distant one would keep its turn for ever.
    const limitMs = Math.min(waitMs, WAIT_SHARE_MAX * this.#core.ledger.nextLimits.expiryAheadMs);
    return this.#refused.askForTurn(author, Math.ceil(own), limitMs, this.#core.now()) ? 0 : RETRY_MS;
  }

  /**
   * Estimates how much of a usage cap the waiting transactions will use. Bytes count twice, to cover receipts and
   * state. An operation that has never run counts as slow, because a cap leaves no slack for an underestimate.
   */
  get waiting(): Cost {
    return this.#waiting;
  }

  /** @param checkSteps steps of the transaction's admission check, which the leader repeats */
  add(entry: PoolEntry, { author = "", payload }: Transaction, checkSteps = 0): void {
    const steps = computeFee(entry.bytes) + Math.max(checkSteps, this.#estimates?.estimate(payload) ?? 0);
    const capSteps = steps + (this.#estimates?.hasNoSamples(payload) === true ? SLOW_STEPS : 0);
    const flight = this.#window.begin(Math.ceil(this.#slowness * steps), this.#core.now());
    const admitted = {
      author,
      flight,
      checkSteps,
      slowness: this.#slowness,
      capSteps,
      payload: this.#estimates && payload,
    };
    entry.admitted = admitted;
    this.#refused.onAccepted(author, flight.amount);
    this.#count(entry, admitted, 1);
  }

  /** Stops counting a transaction that waits for something else than the chain's capacity. */
  remove(entry: PoolEntry): void {
    const admitted = this.#take(entry);
    if (admitted !== undefined) this.#window.cancel(admitted.flight);
  }

  onAdmissionCheckTimed(steps: number, ms: number): void {
    const span = MIN_STEPS / 2;
    if (steps > 0) this.#slowness = (this.#slowness * span + ms * STEPS_PER_MS) / (span + steps);
  }

  onIrreversible({ execution }: Pick<BlockNode, "execution">, outcomes: readonly LocalOutcome[]): void {
    for (const { entry, status } of outcomes) {
      const admitted = this.#take(entry);
      if (admitted === undefined) continue;
      const steps = entry.place && execution?.transactionSteps?.[entry.place.index];
      const { flight, checkSteps } = admitted;
      // A change of speed meanwhile must not pass for more work done.
      const slowness = Math.min(this.#slowness, admitted.slowness);
      const used =
        steps === undefined ? flight.amount : slowness * (computeFee(entry.bytes) + Math.max(checkSteps, steps));
      if (status === "expired") this.#window.cancel(flight);
      else {
        this.#window.finish(flight, this.#core.now(), 0, used);
        this.#refused.onFinished(used);
      }
      if (steps !== undefined && admitted.payload !== undefined) this.#estimates?.addSample(admitted.payload, steps);
    }
  }

  #take(entry: PoolEntry): Admitted | undefined {
    const { admitted } = entry;
    if (admitted !== undefined) this.#count(entry, admitted, -1);
    entry.admitted = undefined;
    return admitted;
  }

  #count({ bytes }: PoolEntry, { author, flight, capSteps }: Admitted, sign: 1 | -1): void {
    this.#admittedCount += sign;
    addCount(this.#amountByAuthor, author, sign * flight.amount);
    this.#waiting.steps += sign * capSteps;
    this.#waiting.bytes += sign * 2 * bytes.length;
  }
}
