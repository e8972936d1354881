/**
 * Operations that need m of n accounts. A transaction has one author, so the operation waits in the state as a request,
 * and each further account approves it with a transaction of its own.
 */
import { type CallContext, type Guard, type GuardedCall, sha256 } from "../../application/index.ts";
import {
  type AccountParts,
  accountOf,
  type ApprovalRequest,
  type Caller,
  callerOf,
  findCaller,
  refuse,
  type State,
  type View,
} from "./state.ts";

/** Mark of this version's guards, by which a later version finds those that an application has inherited. */
export const SOURCE = "cairn-ledger/accounts/v1";
export const WEEK_MS = 7 * 86_400_000;
/** Most requests of one account that wait. */
const REQUESTS_MAX = 20;
/** Longest JSON of a request's input, in characters. */
const INPUT_MAX = 16_384;

/** Result of an operation that needs approvals, and of `approve`. */
export interface Approval {
  /** Id to give to `approve`. It is a hash of the operation and its input, and no other request has it. */
  readonly request: string;
  readonly approvedBy: readonly string[];
  /** Number of approvals that are still needed; 0: the operation has run. */
  readonly missing: number;
  /** Result of the operation, once it has run. */
  readonly result?: unknown;
}

export interface Approved<Role extends string = string> {
  /** The account that has asked for the operation. `author` is the key of the last approval. */
  readonly caller: Caller<Role>;
  /** Names of all accounts that have approved, beginning with the caller. */
  readonly approvedBy: readonly string[];
}

/** The accounts that may call an operation. */
export interface Access<Input> {
  /** The caller needs one of these roles; undefined: any account will do. */
  readonly roles: readonly string[] | undefined;
  /** Returns the organisation of which the caller has to be. */
  readonly organisation?: ((input: Input, state: never) => string) | undefined;
}

/**
 * Whose approvals count. `own`: accounts of the proposer's organisation. `witness`: these, and one account of another
 * organisation. `across`: one account of each organisation.
 */
export type Circle = "own" | "witness" | "across";

export interface ApprovalRule<Input> {
  readonly proposer: Access<Input>;
  /** Roles of those who approve after the proposer. */
  readonly roles: readonly string[];
  /** Number of approvals, with that of the proposer. */
  readonly needed: (input: Input, state: View) => number;
  readonly circle: (input: Input, state: View) => Circle;
  readonly withinMs: number;
  /** Returns the new keys that the operation gives out. */
  readonly keys?: (input: Input) => readonly string[];
}

function hasRole(caller: Caller, roles: readonly string[] | undefined): boolean {
  return roles === undefined || roles.some((role) => caller.roles.includes(role));
}

export function requireRole(caller: Caller, roles: readonly string[] | undefined): void {
  if (!hasRole(caller, roles)) refuse("NO_RIGHT", `${caller.name} lacks the role ${roles?.join(" or ")}`);
}

export function requireAccess<Input>(caller: Caller, access: Access<Input>, input: Input, state: View): void {
  requireRole(caller, access.roles);
  if (access.organisation === undefined) return;
  const organisation = access.organisation(input, state as never);
  if (organisation !== caller.organisation)
    refuse("OTHER_ORGANISATION", `this is a matter of ${organisation}, and not of ${caller.name}`);
}

/** Note by which `approve` hands a request to the guard of its operation. */
class Approving {
  readonly id: string;
  readonly request: ApprovalRequest;
  constructor(id: string, request: ApprovalRequest) {
    this.id = id;
    this.request = request;
  }
}

interface Signer extends Caller {
  readonly key: string;
}

export function guardOf<Input>(rule: ApprovalRule<Input>): Guard<AccountParts, Input, Approved, Approval> {
  return {
    source: SOURCE,
    admit: (_, state, { author }) => requireRole(callerOf(state, author), rule.proposer.roles),
    run(call, state, context, next): Approval {
      const { input, note } = call;
      const signer = { ...callerOf(state, context.author), key: context.author };
      if (!(note instanceof Approving)) requireAccess(signer, rule.proposer, input, state);
      const keys = rule.keys?.(input);
      if (!(note instanceof Approving)) requireUnreserved(keys ?? [], signer, state, context);
      const signers = note instanceof Approving ? signersOf(note.request, signer, rule, input, state) : [signer];
      const { id, request } =
        note instanceof Approving ? note : newRequest(call, signer, rule.withinMs, state, context);
      const approvedBy = signers.map(({ name }) => name);
      const missing = Math.max(0, rule.needed(input, state) - signers.length);
      if (missing > 0 || signers.length > 1)
        state.approvalGiven({ request: id, operation: call.name, account: signer.name, missing });
      if (missing > 0) {
        if (!(note instanceof Approving)) makeRoom(request, state, context);
        const approvals = signers.map(({ name, key }) => ({ account: name, key }));
        state.approvalRequests.set(id, { ...request, approvals, ...(keys && { keys }) });
        return { request: id, approvedBy, missing };
      }
      state.approvalRequests.delete(id);
      const { key: _, ...caller } = signers[0] as Signer;
      return { request: id, approvedBy, missing, result: next({ caller, approvedBy }) };
    },
  };
}

/**
 * Fails if a waiting request of another account gives out one of these keys. Everybody can read a request, so the thief of
 * a key could otherwise take each key that is meant to replace it.
 */
export function requireUnreserved(keys: readonly string[], { name }: Caller, state: View, context: CallContext): void {
  for (const key of keys)
    for (const request of state.approvalRequests.by("key", key).values())
      if (request.proposer !== name && isOpen(request, state, context))
        refuse("KEY_TAKEN", `a request of ${request.proposer} waits to give out this key; make a new key`);
}

function newRequest(
  call: GuardedCall<unknown>,
  signer: Caller,
  withinMs: number,
  state: State,
  context: CallContext,
): Approving {
  const { name: proposer, organisation } = signer;
  const account = accountOf(state, proposer);
  const requests = account.requests + 1;
  state.namedAccounts.set(proposer, { ...account, requests });
  const { name: operation, sent: input } = call;
  const { version, time } = context;
  const id = sha256(JSON.stringify([operation, input, version, proposer, requests]));
  return new Approving(id, {
    operation,
    input,
    version,
    proposer,
    organisation,
    approvals: [],
    expiresAt: time + withinMs,
  });
}

/** Deletes the proposer's requests that nobody can approve any more, and fails if a new request exceeds a bound. */
function makeRoom({ proposer, input }: ApprovalRequest, state: State, context: CallContext): void {
  if (JSON.stringify(input).length > INPUT_MAX)
    refuse("INPUT_TOO_LARGE", `an input that waits for approvals has at most ${INPUT_MAX} characters`);
  let open = 0;
  for (const [id, request] of state.approvalRequests.by("proposer", proposer).entries()) {
    if (isOpen(request, state, context)) open++;
    else state.approvalRequests.delete(id);
  }
  if (open >= REQUESTS_MAX)
    refuse("TOO_MANY_REQUESTS", `${open} requests of ${proposer} wait; end some with withdrawApproval`);
}

/** Whether a request has not expired, is of the version in force, and its proposer still has the key that signed. */
export function isOpen(
  request: ApprovalRequest,
  state: View,
  { time, version }: Pick<CallContext, "time" | "version">,
): boolean {
  return time < request.expiresAt && version === request.version && proposerOf(request, state) !== undefined;
}

function proposerOf({ approvals: [first] }: ApprovalRequest, state: View): Signer | undefined {
  const caller = first && findCaller(state, first.key);
  return first && caller && { ...caller, key: first.key };
}

/** The accounts whose approvals count by the present keys and roles, with the new signer as the last. */
function signersOf<Input>(
  request: ApprovalRequest,
  signer: Signer,
  rule: ApprovalRule<Input>,
  input: Input,
  state: View,
): Signer[] {
  const proposer = proposerOf(request, state) as Signer;
  if (!hasRole(proposer, rule.proposer.roles))
    refuse("REQUEST_VOID", `${proposer.name} has lost the role for this request`);
  requireAccess(proposer, rule.proposer, input, state);
  const circle = rule.circle(input, state);
  const signers = [proposer];
  const isInCircle = ({ organisation }: Caller): boolean => {
    if (circle === "across") return signers.every((other) => other.organisation !== organisation);
    if (organisation === proposer.organisation) return true;
    return circle === "witness" && signers.every((other) => other.organisation === proposer.organisation);
  };
  for (const { key } of request.approvals.slice(1)) {
    const earlier = findCaller(state, key);
    if (earlier !== undefined && hasRole(earlier, rule.roles) && isInCircle(earlier)) signers.push({ ...earlier, key });
  }
  if (signers.some(({ name }) => name === signer.name))
    refuse("ALREADY_APPROVED", `${signer.name} has approved already; another account has to approve`);
  requireRole(signer, rule.roles);
  if (isInCircle(signer)) return [...signers, signer];
  if (circle === "across") refuse("ALREADY_APPROVED", `${signer.organisation} has approved already`);
  return refuse("OTHER_ORGANISATION", `this is a matter of ${proposer.organisation}, and not of ${signer.name}`);
}

function requestOf({ approvalRequests }: View, id: string): ApprovalRequest {
  return approvalRequests.get(id) ?? refuse("NO_REQUEST", "no such request waits: it may be done or withdrawn");
}

export function approve(id: string, state: State, context: CallContext): Approval {
  const request = requestOf(state, id);
  if (!isOpen(request, state, context))
    refuse("REQUEST_VOID", "the request has expired, or its proposer's key or the application has changed; ask again");
  return context.call(request.operation, request.input, new Approving(id, request)) as Approval;
}

/** Takes back the approval of an account. Without its proposer, the whole request ends. */
export function withdraw(id: string, { name }: Caller, state: State): void {
  const request = requestOf(state, id);
  if (request.proposer === name) return state.approvalRequests.delete(id);
  const approvals = request.approvals.filter(({ account }) => account !== name);
  if (approvals.length === request.approvals.length) refuse("NO_APPROVAL", `${name} has not approved this request`);
  state.approvalRequests.set(id, { ...request, approvals });
}
