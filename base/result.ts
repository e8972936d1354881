/**
 * `Result`: a value or an error. Expected failures are returned this way (a block is invalid, a peer is Byzantine);
 * exceptions are for bugs.
 */

/** The value of a success, or an expected error. Check `ok` first. */
export type Result<T, E> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: E };

export function ok<T>(value: T): { readonly ok: true; readonly value: T } {
  return { ok: true, value };
}

export function err<E>(error: E): { readonly ok: false; readonly error: E } {
  return { ok: false, error };
}

/** Converts the value of a result, if it has one. */
export function mapOk<T, U, E>(result: Result<T, E>, convert: (value: T) => U): Result<U, E> {
  return result.ok ? ok(convert(result.value)) : result;
}

/**
 * Marks the default case of a `switch` that handles all members of a union. The compiler reports a forgotten member.
 */
export function unreachable(value: never): never {
  throw new Error(`unhandled case: ${JSON.stringify(value)}`);
}
