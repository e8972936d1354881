/**
 * Runs the functions `reserve` and `release` of an operation. Every `reserve` is followed by exactly one successful run of
 * either the operation or `release`, because each deletes the stored reservation in its own transaction.
 */
import { type CallContext, fail, type OperationContext, type StateOf } from "../../application/index.ts";
import { findNonJsonValue } from "../../application/json.ts";
import { findOperation, findScope, makeCallContext, requireSyncResult } from "../../application/running/operations.ts";
import type { RoleOf } from "../v1/guards.ts";
import { toCaller } from "./members.ts";
import { convertReservation } from "./reservationConverters.ts";
import {
  type Caller,
  type Cancellation,
  type EndedRequest,
  failOperation,
  type OpenRequest,
  type Reservation,
  type Signer,
  type State,
  type UnreleasedRequest,
} from "./state.ts";
import { toSweepKey } from "./sweepCalls.ts";

/** Maximum length of a reservation as JSON. Other organisations read it together with the input. */
const CHARACTERS_MAX = 32_768;

/** The context of `reserve`. */
export interface ReserveContext<Role extends string = string> extends OperationContext {
  /** The account that has opened the request. */
  readonly caller: Caller<Role>;
  /** The id of the request. */
  readonly request: string;
}

/** The context of `release`. */
export interface ReleaseContext<Role extends string = string> extends ReserveContext<Role>, Cancellation {}

/** The options of `approvedBy` that hold something back while a request waits. Give both or none. */
export interface ReservationOptions<P, Input, Reserved> {
  /**
   * Runs when the request opens, also if the operation needs no further approval. A failure refuses the call. It returns
   * JSON that says what it has reserved, which the operation gets as `reserved`.
   */
  readonly reserve?: (input: Input, state: StateOf<P>, context: ReserveContext<RoleOf<P>>) => Reserved;
  /** Runs once if the request ends without running. If it fails, the request ends, and `retryRelease` runs it again. */
  readonly release?: (reserved: NoInfer<Reserved>, state: StateOf<P>, context: ReleaseContext<RoleOf<P>>) => void;
}

export interface ReservationRule {
  readonly reserve?: ((input: never, state: never, context: never) => unknown) | undefined;
  readonly release?: ((reserved: never, state: never, context: never) => unknown) | undefined;
}

function findRule(operation: string, context: CallContext): ReservationRule | undefined {
  return (findOperation(context, operation)?.guard as { readonly rule?: ReservationRule } | undefined)?.rule;
}

export function reserve(
  rule: ReservationRule,
  id: string,
  { operation, approvals }: OpenRequest,
  input: unknown,
  context: CallContext,
): Reservation {
  if (findRule(operation, context) !== rule)
    throw new TypeError(`${operation}: a guard that wraps one with reserve must copy it, as in { ...inner, run }`);
  const requester = approvals[0] as Signer;
  const fields = { request: id, caller: toCaller(requester) };
  const value = runForRequester(operation, rule.reserve, input, fields, requester.key, context);
  if (value === undefined)
    fail("NOT_JSON", `${operation}: reserve must return what release needs, or null if it has reserved nothing`);
  const lost = findNonJsonValue(value);
  if (lost !== undefined) fail("NOT_JSON", `${operation}: the result of reserve${lost}`);
  const json = JSON.stringify(value);
  if (json.length > CHARACTERS_MAX)
    failOperation("INPUT_TOO_LARGE", `${operation}: the result of reserve has at most ${CHARACTERS_MAX} characters`);
  return { value: JSON.parse(json), version: context.version };
}

/** Calls `release`, and stores nothing. */
export function release(id: string, ended: UnreleasedRequest, context: CallContext): void {
  const { operation, author, reserved, reservedIn, ...told } = structuredCopy(ended);
  const run =
    findRule(operation, context)?.release ??
    failOperation("NO_RELEASE", `the present code has no release for ${operation}; propose code that has it`);
  const value = convertReservation(operation, { value: reserved, version: reservedIn }, context);
  runForRequester(operation, run, value, { request: id, ...told }, author, context);
}

/** A failed `release` may have changed its arguments, which are stored afterwards. */
function structuredCopy<T>(json: T): T {
  return JSON.parse(JSON.stringify(json)) as T;
}

/** Releases the reservation of a request that has ended without it. */
export function retryRelease(id: string, state: State, context: CallContext): void {
  const ended =
    state.unreleasedRequests.get(id) ?? failOperation("NO_REQUEST", "no request with this id awaits its release");
  const { isUnreleased: _, ...record } = state.operationRequests.get(id) as EndedRequest;
  state.operationRequests.set(id, record);
  state.unreleasedRequests.delete(id);
  findScope(context).context.scheduler?.cancel(toSweepKey({ kind: "release", name: id }));
  release(id, ended, context);
}

/** Runs a function on behalf of a requester, whom histories then name, and whose organisation owns its scheduled calls. */
function runForRequester(
  operation: string,
  run: ReservationRule["release"],
  argument: unknown,
  fields: { readonly request: string; readonly caller: Caller },
  author: string,
  context: CallContext,
): unknown {
  const scope = findScope(context);
  const principal = { author, party: fields.caller.organisation };
  const outer = scope.principal;
  return scope.recorder.nested(() => {
    scope.recorder.runs(operation, principal);
    scope.principal = principal;
    try {
      const own = Object.assign(makeCallContext(scope, principal), fields);
      return requireSyncResult(operation, run?.(argument as never, scope.state as never, own as never));
    } finally {
      scope.principal = outer;
    }
  });
}
