/** Contexts of operations, and guards: checks that wrap an operation and decide whether it runs. */
import { type ExecutionContext, TransactionFailed } from "../../chain/execution/application.ts";
import type { StateOf, ViewOf } from "./parts.ts";

/** Information about the block and the author that an operation gets besides its input and the state. */
export interface OperationContext extends Omit<
  ExecutionContext,
  | "author"
  | "version"
  | "rules"
  | "scheduler"
  | "runningCall"
  | "piece"
  | "savepoint"
  | "isDryRun"
  | "stepsMax"
  | "transactionId"
> {
  /** Public key that signed the transaction, hex. Reading it fails an unsigned transaction. */
  readonly author: string;
  readonly isSigned: boolean;
  /** Whether this transaction is a scheduled call, which the chain runs itself. A scheduled call is not signed. */
  readonly isScheduled: boolean;
  /**
   * Schedules an operation to run at a time, or later if too many calls are due. The call fails if later code gives its
   * input another value, such as a new default.
   * @param key identifies the call, such as `close/${id}`. It replaces a waiting or failed call with the same key
   * @param at milliseconds since the epoch. A time that has passed means the next block, and one in seconds fails
   * @param options `steps` is the call's step limit, a million by default. A `deadline` runs before every transaction
   * of that time or later, or else `schedule` fails with `TOO_MANY_SCHEDULED`. That is the default in a submitted
   * transaction. With `false`, the call may run late
   */
  readonly schedule: (
    key: string,
    at: number,
    name: string,
    input: unknown,
    options?: { readonly steps?: number; readonly deadline?: boolean },
  ) => void;
  /** Cancels the waiting or failed call with this key. @returns whether one was waiting */
  readonly cancel: (key: string) => boolean;
  /** Reschedules the failed call with this key for a later block. @returns whether there was one */
  readonly retry: (key: string) => boolean;
}

/** The whole context of an operation. */
export interface CallContext extends OperationContext {
  /** Version of the application that executes the operation. */
  readonly version: number;
  /**
   * Runs another operation within this transaction, with its schema and its guard, and returns its result.
   * @param note a value for the guard of that operation. No transaction can supply a note
   */
  readonly call: (name: string, input: unknown, note?: unknown) => unknown;
}

/** Information about a transaction that is not in a block yet. Height and time are estimates for the next block. */
export type AdmissionContext = Pick<OperationContext, "author" | "isSigned" | "height" | "time">;

/** A call of an operation, as its guard sees it. */
export interface GuardedCall<Input> {
  readonly name: string;
  /** Output of the operation's schema. */
  readonly input: Input;
  /** JSON that was given to the schema. */
  readonly sent: unknown;
  /** The `note` passed to {@link CallContext.call}; undefined if the transaction calls the operation directly. */
  readonly note: unknown;
  /** True if another operation has called this one. */
  readonly isNested: boolean;
  /** True if the transaction consists of this operation alone, so that nothing else in it relies on the operation. */
  readonly isAlone: boolean;
  /** The principal that the guard of a calling operation has given to `next`; undefined if there is none. */
  readonly principal: Principal | undefined;
}

/**
 * The identity on whose behalf an operation and its nested calls run. A guard can add fields for the nested calls'
 * guards.
 */
export interface Principal {
  /** Public key that these operations see as `author`. */
  readonly author: string;
  /**
   * Name against whose quota the operation's scheduled calls count, such as an organisation. Default: the signing key.
   */
  readonly party?: string;
}

/**
 * A guard decides whether an operation runs, and adds fields to its context.
 * @template P parts of the application
 * @template Added fields for the context, such as the caller
 * @template Result what the guard returns in place of the operation's result; `never` if it passes that result on
 */
export interface Guard<P, Input, Added extends object, Result = never> {
  /**
   * Refuses a transaction before it enters a block, by `fail`. A Byzantine leader can skip this check, but not `run`.
   */
  admit?(input: Input, state: ViewOf<P>, context: AdmissionContext): void;
  /** Runs in the block. `next` runs the operation and returns its result. */
  run(
    call: GuardedCall<Input>,
    state: StateOf<P>,
    context: CallContext,
    next: (added: Added, principal?: Principal) => unknown,
  ): unknown;
  /** Name of the extension that created the guard. The application's `guardedBy` finds operations by it. */
  readonly source?: string;
  /** @internal Says why the guard is not what its author has meant. */
  readonly mistake?: string;
  /** @internal Says what the guard lacks in a version whose migration converts entries. */
  readonly findConversionMistake?: (application: never, operation: string) => string | undefined;
  /** @internal In `accounts/v1`, the roles with which several accounts of one organisation approve a call. */
  readonly countedRoles?: readonly string[];
  /** @internal Marks an operation of a library that an application can replace by its own of the same name. */
  readonly givesWay?: true;
  /** Type for clients; the field does not exist at run time. */
  readonly result?: Result;
}

/** The functions `run` of the library's guards that pass every call on, or refuse it. A guard that wraps one has its own. */
const plainRuns = new WeakSet<object>();

export function markAsPlain<G extends { readonly run: object }>(guard: G): G {
  plainRuns.add(guard.run);
  return guard;
}

/** Whether an operation with this guard surely takes no approvals. An application's own guard may wrap one that does. */
export function takesNoApprovals(guard: { readonly run: object } | undefined): boolean {
  return guard === undefined || plainRuns.has(guard.run);
}

function failNotScheduled(): never {
  throw new TransactionFailed("NOT_SCHEDULED", "only the chain runs this operation, when it was scheduled");
}

/**
 * The guard of an operation that nobody may submit. It runs only as a scheduled call, or within one.
 * @example
 * import { application, collection, onlyScheduled } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const seat = z.object({ seat: z.string() });
 *
 * export default application("seats", { held: collection<{ by: string }>() })
 *   .operation("hold", seat, (input, { held }, { author, time, schedule }) => {
 *     if (held.has(input.seat)) return false;
 *     held.set(input.seat, { by: author });
 *     schedule(`release/${input.seat}`, time + 60_000, "release", input);
 *     return true;
 *   })
 *   .operation("release", seat, onlyScheduled, (input, { held }) => held.delete(input.seat));
 */
export const onlyScheduled: Guard<unknown, unknown, {}> = {
  admit: failNotScheduled,
  run: (_call, _state, { isScheduled }, next) => (isScheduled ? next({}) : failNotScheduled()),
};
markAsPlain(onlyScheduled);

/**
 * The guard of a public operation, which everybody may call, also without an account or a signature. In an application
 * with accounts, every operation needs a guard.
 * @example
 * import { accounts, allow } from "cairn-ledger/accounts/v2";
 * import { anybody, application, collection } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const wish = z.object({ text: z.string().max(200) });
 *
 * export default application("wishes", { wishes: collection(z.boolean()) })
 *   .use(accounts())
 *   .operation("wish", wish, anybody, ({ text }, { wishes }) => wishes.set(text, true))
 *   .operation("grant", wish, allow("admin"), ({ text }, { wishes }) => wishes.delete(text));
 */
export const anybody: Guard<unknown, unknown, {}> = { run: (_call, _state, _context, next) => next({}) };
markAsPlain(anybody);
