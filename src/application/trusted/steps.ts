/**
 * Counts the steps of an application, so that an endless loop ends. The count is the same everywhere: a transaction that
 * exceeds it fails on all nodes.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";

/** Steps that a transaction or query may take. They last some milliseconds. */
export const STEPS_MAX = 1_000_000;
/** Steps that a migration may take from one `yield` to the next, from version 2 of the rules on. They last a second. */
export const MIGRATION_STEPS_MAX = 100 * STEPS_MAX;

/** The last refusal. It fails the transaction even if code catches the exception, as schema libraries do. */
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

/** Elements that a built-in method or a spread (`...`) handles in the time of a function call. */
const ELEMENTS_A_STEP = 8;

/** Charges steps for a built-in operation on all elements of a value. Operations on texts are too fast to count. */
export function whole<T>(value: T): T {
  if (Array.isArray(value)) take(value.length / ELEMENTS_A_STEP);
  else if (value instanceof Map || value instanceof Set) take(value.size);
  else if (typeof value === "object" && value !== null) take(Object.keys(value).length);
  return value;
}

/**
 * Most nested function calls. Without a limit, the stack would overflow at a depth that depends on the machine. The
 * limit is far below that depth.
 */
const DEPTH_MAX = 500;
/** Most arguments of a call, since a call with more of them can overflow the stack, too. */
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

/** Runs code without a step limit. The depth starts at 0, because unfinished generators never leave their functions. */
export function shallow<T>(run: () => T): T {
  depth = 0;
  return run();
}

/**
 * Formats the stack of an error without the paths of this machine. Node.js formats a stack when it is first read, so a
 * stack that is first read outside the application is complete.
 */
function withoutPlaces(error: Error): string {
  return String(error);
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
    // The application may have caught the error.
    if (left < 0) tooMany();
    if (refusal !== undefined) throw refusal;
    return value;
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    if (left < allowed) taken += allowed - Math.max(left, 0);
    left = Number.POSITIVE_INFINITY;
  }
}
