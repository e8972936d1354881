/** Deliberate faults in the lifetime of calls, and in idempotency keys. */
import type { MutationSpec } from "./runner.ts";

export const CALLS: readonly MutationSpec[] = [];
