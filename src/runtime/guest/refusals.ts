/**
 * Failures that end a call even if the code catches them, as date packages do when they return an invalid date instead.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";

/** The first uncatchable failure. `serve.ts` checks it after loading and after each call. */
export const fatalRefusal: { error: Error | undefined } = { error: undefined };

export function failCallUncatchably(why: string): never {
  throw (fatalRefusal.error ??= new TransactionFailed("NOT_DETERMINISTIC", why));
}
