/**
 * Error codes with which the runtime aborts a call. Receipts contain them, so they must not change between releases.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { MEMORY_BYTES } from "./wasmMetering.ts";

export const STOP_CODES = [
  "TOO_MANY_STEPS",
  "TOO_DEEP",
  "TOO_MUCH_MEMORY",
  "NOT_DETERMINISTIC",
  "ENGINE_FAULT",
] as const;

/** An error that aborts an application call immediately. The application cannot catch it. */
export class Stopped extends TransactionFailed {
  declare readonly code: (typeof STOP_CODES)[number];
}

export const createStepLimitError = (steps: number): Stopped =>
  new Stopped("TOO_MANY_STEPS", `more than ${steps} steps`);

export const createDepthLimitError = (): Stopped => new Stopped("TOO_DEEP", "too many functions in each other");

export const createMemoryLimitError = (bytes = MEMORY_BYTES, where = "of memory"): Stopped =>
  new Stopped("TOO_MUCH_MEMORY", `more than ${bytes} bytes ${where}`);

const BLOCK_TIME_HINT = "context.time is the time of the block";
const REMEDIES = {
  "new Date()": BLOCK_TIME_HINT,
  "Date.now()": BLOCK_TIME_HINT,
  "Math.random()": "put a random number into the input",
};

export const createNondeterminismError = (what: keyof typeof REMEDIES): Stopped =>
  new Stopped("NOT_DETERMINISTIC", `${what} differs among nodes; ${REMEDIES[what]}`);

/**
 * Creates the error for a runtime crash or an invalid value from the application. Its code and messages say "engine"
 * for the runtime, and cannot change because receipts contain them.
 */
export const createRuntimeFaultError = (what: string): Stopped => new Stopped("ENGINE_FAULT", what);
