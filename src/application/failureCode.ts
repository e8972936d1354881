/** Extracts the code that an application passed to `fail` from the beginning of a receipt's message. */

const FAILED = "TRANSACTION_FAILED";
/**
 * Error code of a transaction that the application refuses before it enters a block. The message begins with the
 * application's own code.
 */
export const NOT_ADMITTED = "NOT_ADMITTED";

export interface FailureText {
  readonly code: string;
  readonly message: string;
}

/** Gives an application's code and message the form that they have in the receipt of a failed transaction. */
export function toTransactionFailure({
  code,
  message,
}: FailureText): FailureText & { readonly applicationCode: string } {
  return { code: FAILED, message: `${code}: ${message}`, applicationCode: code };
}

/**
 * Adds `applicationCode` to a transaction's failure, if its message begins with a code that the application passed to
 * `fail`.
 */
export function withApplicationCode<T extends FailureText>(failure: T): T & { readonly applicationCode?: string } {
  const end = failure.code === FAILED || failure.code === NOT_ADMITTED ? failure.message.indexOf(": ") : -1;
  return end > 0 ? { ...failure, applicationCode: failure.message.slice(0, end) } : failure;
}
