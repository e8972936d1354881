/** The error class for operations that an operator requested. Commands map its kind to an exit status. */
import type { Result } from "../../base/result.ts";

/**
 * `refused`: the request was denied. `invalid`: the request is wrong. `unavailable`: a file or a node cannot be used.
 */
export type FailureKind = "refused" | "invalid" | "unavailable";

/** The message of a Failure says what is wrong, where, and what to do. */
export class Failure extends Error {
  override readonly name = "Failure";
  readonly kind: FailureKind;
  constructor(kind: FailureKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** Returns a result's value, or throws its error as a Failure of the given kind. */
export function unwrapOrFail<T>(
  result: Result<T, string | { readonly message: string }>,
  kind: FailureKind = "unavailable",
): T {
  if (result.ok) return result.value;
  throw new Failure(kind, typeof result.error === "string" ? result.error : result.error.message);
}
