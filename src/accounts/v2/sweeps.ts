/** Runs the background calls that record the ends of requests. `sweepCalls.ts` describes their kinds. */
import type { CallContext } from "../../application/index.ts";
import { EVENTS_LENGTH } from "../../application/jobs/runJob.ts";
import { findScope } from "../../application/running/operations.ts";
import { findCancellation } from "./approvalRequests.ts";
import { cancelRequest, isLastAttempt } from "./cancellations.ts";
import { retryRelease } from "./reservations.ts";
import type { OpenRequest, Signer, State } from "./state.ts";
import { scheduleSweep, type Sweep } from "./sweepCalls.ts";

/** Number of requests that one call looks at. Its budget normally ends it earlier. */
const PAGE_SIZE = 64;

/** A request that a sweep visits, with the sweep that goes on after it. */
interface Visit {
  readonly id: string;
  /** The time before which the sweep has to wait. */
  readonly dueAt: number;
  readonly rest?: Sweep;
}

export function runSweep(sweep: Sweep, state: State, context: CallContext): void {
  const { events, context: execution } = findScope(context);
  if (sweep.kind === "release") {
    // An entry gives the call the steps of a last attempt.
    execution.piece?.admit();
    return state.unreleasedRequests.has(sweep.name) ? retryRelease(sweep.name, state, context) : undefined;
  }
  const visits = listVisits(sweep, state);
  let [rest, eventsLength] = [sweep as Sweep, 0];
  for (const { id, dueAt, rest: next = rest } of visits) {
    if (dueAt > context.time || eventsLength >= EVENTS_LENGTH || execution.piece?.admit() === false)
      return void scheduleSweep(rest, context, dueAt);
    const emitted = events.length;
    endIfOver(id, sweep, state, context);
    eventsLength += JSON.stringify(events.slice(emitted)).length;
    rest = next;
  }
  if (visits.length === PAGE_SIZE) scheduleSweep(rest, context);
}

function listVisits(sweep: Exclude<Sweep, { kind: "release" }>, { operationRequests }: State): Visit[] {
  const { name } = sweep;
  if (sweep.kind === "request") return [{ id: name, dueAt: 0 }];
  if (sweep.kind === "account") {
    const ids = operationRequests.by("requester", name).keys({ after: sweep.after, limit: PAGE_SIZE });
    return Array.from(ids, (id) => ({ id, dueAt: 0, rest: { ...sweep, after: id } }));
  }
  const after = sweep.after && ([name, ...sweep.after] as const);
  const before = "until" in sweep ? ([name, sweep.until + 1] as const) : undefined;
  const rows = operationRequests.by("party").keys({ prefix: [name], after, before, limit: PAGE_SIZE });
  return Array.from(rows, ([, at, id]) => ({
    id,
    dueAt: sweep.kind === "expiry" ? at : 0,
    rest: { ...sweep, after: [at, id] },
  }));
}

function endIfOver(id: string, sweep: Sweep, state: State, context: CallContext): void {
  const defersRelease = isLastAttempt(context);
  const request = state.operationRequests.get(id);
  if (request?.status !== "waiting") return;
  if (sweep.kind === "expiry" && isWatchedByOthers(request, sweep.name)) return;
  const found = sweep.kind === "request" ? ({ status: "void", reason: sweep.reason } as const) : undefined;
  const cancellation = findCancellation(request, state, context) ?? found;
  if (cancellation) cancelRequest(id, request, cancellation, state, context, defersRelease);
}

/** The index also lists the requests that only name an organisation. Their requesters' organisations pay for their ends. */
function isWatchedByOthers({ isWatched, approvals }: OpenRequest, organisation: string): boolean {
  return isWatched === true && (approvals[0] as Signer).organisation !== organisation;
}
