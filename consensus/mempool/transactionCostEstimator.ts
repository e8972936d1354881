/** Estimates a transaction's execution steps from earlier transactions that began with the same operation. */
import { BoundedMap } from "../../base/boundedMap.ts";
import { classifyPayload } from "../../chain/execution/cost.ts";
import { CALL_STEPS_MAX } from "../../chain/execution/isolationLimits.ts";

/**
 * Assumed steps of an operation that has not run yet: the minimum, and the steps per byte. The minimum is several times
 * the usual cost, so that a burst of heavy operations still ends in time.
 */
const DEFAULT_ESTIMATE = { steps: 250_000, stepsAByte: 1_500 };
/** Maximum number of tracked operations, and the weight of the newest sample in their moving averages. */
const OPERATIONS_MAX = 1_024;
const NEW_SAMPLE_WEIGHT = 1 / 8;

export class TransactionCostEstimator {
  readonly #averages = new BoundedMap<string, number>(OPERATIONS_MAX);

  /** Estimates the steps of a payload, as a whole number so that sums of costs stay exact. */
  estimate(payload: Uint8Array): number {
    const untried = Math.min(
      CALL_STEPS_MAX,
      Math.max(DEFAULT_ESTIMATE.steps, DEFAULT_ESTIMATE.stepsAByte * payload.length),
    );
    return Math.ceil(this.#averages.get(classifyPayload(payload)) ?? untried);
  }

  hasNoSamples(payload: Uint8Array): boolean {
    return !this.#averages.has(classifyPayload(payload));
  }

  addSample(payload: Uint8Array, steps: number): void {
    const kind = classifyPayload(payload);
    const before = this.#averages.get(kind) ?? steps;
    this.#averages.set(kind, before + NEW_SAMPLE_WEIGHT * (steps - before));
  }
}
