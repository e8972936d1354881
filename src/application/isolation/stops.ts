/** The ways in which the engine ends a call. Receipts contain these texts, so they stay the same in all releases. */
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { MEMORY_BYTES } from "./meter.ts";

/** Ends a call at once. The application cannot catch it. */
export class Stopped extends TransactionFailed {}

export const tooManySteps = (steps: number): Stopped => new Stopped("TOO_MANY_STEPS", `more than ${steps} steps`);

export const tooDeep = (): Stopped => new Stopped("TOO_DEEP", "too many functions in each other");

export const tooMuchMemory = (): Stopped => new Stopped("TOO_MUCH_MEMORY", `more than ${MEMORY_BYTES} bytes of memory`);

export const readsClock = (): Stopped =>
  new Stopped("NOT_DETERMINISTIC", "the clock differs among nodes; context.time is the time of the block");

export const drawsRandom = (): Stopped =>
  new Stopped("NOT_DETERMINISTIC", "Math.random() differs among nodes; put a random number into the input");

/** The engine has crashed, or the application has given the node something that the interface does not allow. */
export const engineFault = (what: string): Stopped => new Stopped("ENGINE_FAULT", what);
