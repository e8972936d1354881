/**
 * The runtimes that the rules allow for isolated code (docs/design/isolation.md). The results and steps of a packed file
 * depend on every byte of its runtime, so a released entry never changes and is never removed.
 */
import { ISOLATION_RULES, NAMED_RUNTIME_RULES } from "../versions.ts";

export interface Runtime {
  /** SHA-256 of the binary, as `src/runtime/isolation/runtime.ts` patches and meters it. */
  readonly hash: string;
  /** Version of the npm package quickjs-wasi that the binary comes from. */
  readonly release: string;
  /** First rules version in which every node has this runtime. */
  readonly rules: number;
}

/** The runtime of packed formats 2 and 3, which name none. */
export const FIRST_RUNTIME = {
  hash: "089a8e0ebbad70ce6438e79ca53f3438a9165b48e8032f907047d4d7e53b6613",
  release: "3.7.1",
  rules: ISOLATION_RULES,
} as const satisfies Runtime;

/** The runtime that every newly packed file names. */
export const NEWEST_RUNTIME = {
  hash: "55ced82806ef7febc8f7b91f947f2bbb07a7656da0aaef003a8ff4c56ac0d19b",
  release: "3.12.0",
  rules: NAMED_RUNTIME_RULES,
} as const satisfies Runtime;

export const RUNTIMES: readonly Runtime[] = [FIRST_RUNTIME, NEWEST_RUNTIME];

/**
 * Returns the runtime of a packed file. Throws for an unknown hash, which no file has once it is decoded.
 * @param hash the hash in the file's first line, if that has one
 */
export function getRuntime(hash: string = FIRST_RUNTIME.hash): Runtime {
  const runtime = RUNTIMES.find((each) => each.hash === hash);
  if (runtime === undefined) throw new RangeError(`the rules list no runtime ${hash}`);
  return runtime;
}
