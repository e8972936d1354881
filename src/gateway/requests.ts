/** Reads the approval requests of the accounts library, for the callers of a gateway. */
import { isHexId, isObject, isText } from "../../base/jsonGuards.ts";
import { type Ended, requestStepsOf, type Waiting } from "../application/approvalRequestSteps.ts";
import { CONFLICTING_CALL, IDEMPOTENCY_KEY } from "../application/idempotency/keyedCalls.ts";
import { stringifySorted } from "../application/json.ts";
import { fetchEndingTransaction } from "../client/approvalRequestHistory.ts";
import { ClientError } from "../client/index.ts";
import { type Answer, Problem, STATUS } from "./answers.ts";
import { type Caller, requirePermission } from "./callers.ts";
import type { GatewayChain } from "./chain.ts";

interface RequestView extends Readonly<Record<string, unknown>> {
  readonly status: string;
  readonly operation: string;
  /** The input is gone once the request has ended. */
  readonly input?: unknown;
}

/** Throws a Problem if the chain has no such request. */
export async function readRequest(chain: GatewayChain, request: string, deadline: number): Promise<RequestView> {
  const found = isHexId(request) ? await chain.query("requestStatus", { request }, deadline) : null;
  if (found === null) throw new Problem(STATUS.notFound, "NO_REQUEST", "the chain has no request with this id");
  return found as RequestView;
}

/** Answers for a call that has opened or approved a request. Throws a Problem if the request has ended without running. */
export async function describeRequestNow(chain: GatewayChain, waiting: Waiting, deadline: number): Promise<Answer> {
  const { request } = waiting;
  const now: Readonly<Record<string, unknown>> = await readRequest(chain, request, deadline).catch((error: unknown) => {
    // The call has taken effect, so no failure of this read is a refusal. Version 1 of accounts lacks the query.
    if (error instanceof ClientError && error.details.nodeCode === "UNKNOWN_QUERY") return { ...waiting };
    throw new Problem(STATUS.repeat, "OUTCOME_UNKNOWN", `the status of request ${request} is unknown`);
  });
  const { status, missing, blockedBy } = now;
  if (mayStillRun(now)) return { status: STATUS.waiting, body: { status: "waiting", request, missing, blockedBy } };
  if (status === "executed") return { status: STATUS.done, body: { status: "done", request } };
  throw createEndedProblem(request, String(status));
}

/** A request that only the present code blocks shows as void, but waits again if the chain goes back to earlier code. */
function mayStillRun({ status, blockedBy }: Readonly<Record<string, unknown>>): boolean {
  return status === "waiting" || blockedBy !== undefined;
}

export function createEndedProblem(request: string, status: string): Problem {
  return new Problem(STATUS.refused, `REQUEST_${status.toUpperCase()}`, "the request has ended without running", {
    request,
  });
}

interface Approval {
  readonly caller: Caller;
  readonly key: string;
  readonly request: string;
  readonly expected: unknown;
}

/**
 * Throws a Problem unless a request is for the operation and the input that its approver expects.
 * @returns a warning if no node has the input any more
 */
export async function requireExpectedRequest(
  chain: GatewayChain,
  { caller, key, request, expected }: Approval,
  deadline: number,
): Promise<string | undefined> {
  if (!isObject(expected) || !isText(expected["operation"]) || !("input" in expected))
    throw new Problem(STATUS.refused, "INVALID_INPUT", 'name what you approve, as {"operation": NAME, "input": INPUT}');
  requirePermission(caller, expected["operation"]);
  const found = await readRequest(chain, request, deadline);
  const known = mayStillRun(found) ? found : await fetchExecution(chain, request, found, deadline);
  // A request that has ended never waits again, so its approval can only be a repetition, or fail.
  const isSameInput = known === undefined || stringifySorted(known.input) === stringifySorted(expected["input"]);
  if (found.operation === expected["operation"] && isSameInput)
    return known === undefined ? "no node has returned the request's input, so yours was not compared" : undefined;
  const detail = "the request is for another operation or input; nothing was signed";
  const use = await chain.query(IDEMPOTENCY_KEY, { author: caller.signer.publicKey, key }, deadline);
  if (!isObject(use)) throw new Problem(STATUS.refused, "OTHER_REQUEST", detail);
  throw new Problem(STATUS.keyReused, CONFLICTING_CALL, detail, { usedBy: { id: use["id"], height: use["height"] } });
}

/** Fetches the event of a request's execution, which has the input that the state has dropped. */
async function fetchExecution(
  { client }: GatewayChain,
  request: string,
  { status, endHeight }: RequestView,
  deadline: number,
): Promise<Ended | undefined> {
  if (status !== "executed") return undefined;
  const withLimit = () => ({ timeoutMs: Math.max(1, deadline - Date.now()) });
  const genesis = await client.genesis({ ...withLimit(), initialState: false });
  const get = (path: string) => client.get(path, withLimit());
  const steps = requestStepsOf((await fetchEndingTransaction(request, endHeight, genesis, get))?.receipt);
  return steps.find((step): step is Ended => step.request === request && "input" in step);
}

/** Lists one page of the requests that wait for a caller's account, and that the caller may approve. */
export async function listWaitingRequests(
  chain: GatewayChain,
  caller: Caller,
  after: unknown,
  deadline: number,
): Promise<Answer["body"]> {
  const account = await chain.query("accountOfKey", { key: caller.signer.publicKey }, deadline);
  if (!isObject(account)) throw new Problem(STATUS.forbidden, "NO_ACCOUNT", `the key of ${caller.name} has no account`);
  const page = await chain.query("pendingApprovals", { account: account["name"], after }, deadline);
  const { requests, next } = page as { readonly requests: readonly RequestView[]; readonly next?: string };
  return { requests: requests.filter(({ operation }) => caller.mayCall(operation)), next };
}
