/**
 * Counts the steps of an application, so that an endless loop ends. The count is the same everywhere: a transaction that
 * exceeds it fails on all nodes.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";

/** Step limit of one transaction or query; a few milliseconds of execution. */
export const STEPS_MAX = 1_000_000;
/** Step limit of a migration between two `yield`s, from rules version 2 on; about a second of execution. */
export const MIGRATION_STEPS_MAX = 100 * STEPS_MAX;

/**
 * The last NOT_DETERMINISTIC error, saved so that the transaction fails even if code such as a schema library catches
 * it.
 */
let refusal: TransactionFailed | undefined;

/** Fails the transaction. Its receipt contains the message, so the message has to stay the same in all releases. */
export function refuse(what: string, remedy: string): never {
  refusal = new TransactionFailed("NOT_DETERMINISTIC", `${what} differs among nodes${remedy}`);
  throw refusal;
}

/** Steps that are left. They are unlimited while no transaction or query runs, for instance when modules are loaded. */
let left = Number.POSITIVE_INFINITY;
/** The step limit of the running call. */
let allowed = left;

/** Total steps of all calls that have run with a limit. */
let taken = 0;

export function countedSteps(): number {
  return taken;
}

export function step(): void {
  if (--left < 0) tooMany();
}

/** Charges one step per element, and returns the number of elements. */
export function take(size: number): number {
  if (size > 0 && (left -= size) < 0) tooMany();
  return size;
}

/**
 * Number of elements that cost one step: a built-in method or spread (`...`) handles as many in the time of a function
 * call.
 */
const ELEMENTS_A_STEP = 8;

/**
 * Charges steps for a built-in operation on all elements of a value. Strings are free, because operations on them are
 * fast.
 */
export function whole<T>(value: T): T {
  if (Array.isArray(value)) take(value.length / ELEMENTS_A_STEP);
  else if (value instanceof Map || value instanceof Set) take(value.size);
  else if (typeof value === "object" && value !== null) take(Object.keys(value).length);
  return value;
}

/**
 * Maximum call depth. Far below the depth at which the stack overflows, because that depth differs between machines.
 */
const DEPTH_MAX = 500;
/** Maximum number of arguments in a call; more could overflow the stack. */
const ARGUMENTS_MAX = 10_000;
let depth = 0;

export function enter(): void {
  step();
  if (depth === DEPTH_MAX) throw new TransactionFailed("TOO_DEEP", `more than ${DEPTH_MAX} functions in each other`);
  depth++;
}

export function leave(): void {
  depth--;
}

/** Checks the number of arguments before they are spread into a call. */
export function listed<T>(items: T): T {
  if (Array.isArray(items) && items.length > ARGUMENTS_MAX)
    throw new TransactionFailed("TOO_DEEP", `a call with more than ${ARGUMENTS_MAX} arguments`);
  return items;
}

function tooMany(): never {
  throw new TransactionFailed("TOO_MANY_STEPS", `more than ${allowed} steps`);
}

/** Runs code without a step limit. Resets the call depth, which an unfinished generator leaves above 0. */
export function shallow<T>(run: () => T): T {
  depth = 0;
  return run();
}

/**
 * Formats an error's stack without frames, whose paths differ between machines. Node.js formats a stack lazily, so one
 * that is first read outside the application still has its frames.
 */
function withoutPlaces(error: Error): string {
  return String(error);
}

/** Runs code with a step limit of its own, so that neither its steps nor its refusals affect the running call. */
export function countedApart<T>(run: () => T): T {
  const outer = [left, allowed, depth, refusal, taken] as const;
  try {
    return counted(run);
  } finally {
    [left, allowed, depth, refusal, taken] = outer;
  }
}

/** Runs code with a step limit. */
export function counted<T>(run: () => T, stepsMax = STEPS_MAX): T {
  left = allowed = stepsMax;
  depth = 0;
  refusal = undefined;
  const prepareStackTrace = Reflect.get(Error, "prepareStackTrace") as typeof withoutPlaces;
  Error.prepareStackTrace = withoutPlaces;
  try {
    const value = run();
    // Throw a step-limit or determinism error again, in case the application caught it.
    if (left < 0) tooMany();
    if (refusal !== undefined) throw refusal;
    return value;
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    if (left < allowed) taken += allowed - Math.max(left, 0);
    left = Number.POSITIVE_INFINITY;
  }
}
