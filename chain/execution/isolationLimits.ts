/**
 * The rules for isolated applications (docs/design/isolation.md). A step is a call or a loop iteration in the code of the runtime
 * itself, so work in built-in functions and packages counts, too. Results depend on the runtime and on all limits.
 */

/** Step limit of a transaction, a query, a check, or a migration from one `yield` to the next. */
export const CALL_STEPS_MAX = 100_000_000;

/** Once a block's transactions have used this many execution steps, no further transaction may begin in it [U6]. */
export const BLOCK_STEPS_MAX = CALL_STEPS_MAX / 2;

/** Step limit of a whole migration. */
export const MIGRATION_STEPS_MAX = 1_000 * CALL_STEPS_MAX;

/** Step limit for loading the application, and for writing the initial state. */
export const LOAD_STEPS_MAX = 5 * CALL_STEPS_MAX;

/**
 * Steps that an ordinary application takes in a millisecond. No result depends on it. A step took 12.3 ns in `pay` of
 * examples/trade and 13.2 ns in the benchmarks' order: the thread's CPU time on an AMD EPYC, median of 15 warm batches of 100.
 */
export const STEPS_PER_MS = 80_000;
