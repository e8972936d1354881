/**
 * The rules for isolated applications (docs/design/isolation.md). A step is a call or a loop iteration in the code of the engine
 * itself, so work in built-in functions and packages counts, too. Results depend on all of these values.
 */

/** SHA-256 of the engine: `quickjs.wasm` of the package quickjs-wasi 3.7.1, as `src/application/isolation/meter.ts` rewrites it. */
export const ENGINE_HASH = "69bb0449e10c112dcbe562f03ad080d921ff9abea7d347ba2d3c1c0213bf6424";

/** Steps of a transaction, a query, a check, or a migration from one `yield` to the next. */
export const CALL_STEPS_MAX = 100_000_000;

/** Steps after which no further transaction may begin in a block [U6]. */
export const BLOCK_STEPS_MAX = CALL_STEPS_MAX / 2;

/** Steps of a whole migration. */
export const MIGRATION_STEPS_MAX = 1_000 * CALL_STEPS_MAX;

/** Steps for loading the application, and for writing the initial state. */
export const LOAD_STEPS_MAX = 5 * CALL_STEPS_MAX;
