/** Links the transactions that belong to one approval request. */
import {
  formatRequestState,
  listRequestIds,
  parseRequestState,
  readApproversAndDecliners,
  type RequestState,
  requestStepsOf,
} from "../application/approvalRequestSteps.ts";
import {
  fetchRequestHistory,
  fetchRequestRecord,
  isKnownRequest,
  toRunQuery,
} from "../client/approvalRequestHistory.ts";
import { buildPageRoute } from "./pageRoutes.ts";
import { fetchJson, getErrorMessage, NodeError } from "./nodeApi.ts";
import { type Child, createElement, renderLink, renderUntrustedName, renderShortId } from "./dom.ts";
import {
  hasRequestEndedUnexecuted,
  renderOperationLines,
  describeLaterState,
  type RequestStates,
} from "./operations.ts";

/** Maximum number of approval requests per transaction whose history the page fetches. */
const REQUESTS_SHOWN = 3;

const isRefusal = (error: unknown): boolean => error instanceof NodeError && (error.status ?? 500) < 500;

/** Fetches display fields and present states for the approval requests that transaction `id` belongs to. */
export async function fetchApprovalRequestFields(
  id: string,
  receipt: unknown,
  operations: readonly unknown[] | undefined,
): Promise<{ readonly facts: [string, Child][]; readonly states: RequestStates }> {
  const requests = listRequestIds(receipt, operations).slice(0, REQUESTS_SHOWN);
  const states = new Map<string, RequestState>();
  const facts = await Promise.all(requests.map((request) => fetchRequestHistoryFields(request, id, receipt, states)));
  return { facts: facts.flat(), states };
}

/** Adds the present state of each approval request to the rows of a list. */
export async function addCurrentRequestStatuses(list: HTMLElement): Promise<void> {
  const places = Map.groupBy(
    list.querySelectorAll<HTMLElement>("[data-request]"),
    ({ dataset }) => dataset["request"] ?? "",
  );
  await Promise.allSettled(
    [...places].map(async ([request, all]) => {
      const state = parseRequestState(await fetchRequestRecord(request, toRunQuery(fetchJson), isRefusal));
      for (const place of all) {
        if (state?.status !== "waiting") delete place.dataset["request"];
        if (state === undefined) continue;
        place.replaceChildren(renderUntrustedName(`${place.dataset["lead"]} ${describeLaterState(state)}`));
        place.className = hasRequestEndedUnexecuted(state.status)
          ? "bad"
          : state.status === "waiting"
            ? "warn"
            : "good";
      }
    }),
  );
}

/** Fetches the history of an approval request for display, and records its present state in `states`. */
async function fetchRequestHistoryFields(
  request: string,
  shown: string,
  receipt: unknown,
  states: Map<string, RequestState>,
): Promise<[string, Child][]> {
  const facts: [string, Child][] = [
    ["request", renderLink(buildPageRoute("transactions", "", { request }), renderShortId(request))],
  ];
  const linkTo = (id: string): HTMLElement => renderLink(buildPageRoute("tx", id), "transaction ", renderShortId(id));
  try {
    const history = await fetchRequestHistory(request, fetchJson, isRefusal);
    const step = requestStepsOf(receipt).findLast((each) => each.request === request);
    if (step === undefined && !isKnownRequest(history)) return [];
    const { status, requestedIn, endedIn, operation } = history;
    const state = status === "unknown" ? undefined : { ...history, status };
    if (state !== undefined && endedIn !== shown) states.set(request, state);
    if (requestedIn !== undefined && requestedIn !== shown) {
      const what = operation === undefined ? [] : renderOperationLines({ operations: [operation], payload: "" });
      facts.push(["requested in", createElement("div", "", linkTo(requestedIn), ...what)]);
    }
    const { approvedBy = [], declinedBy = [] } = { ...readApproversAndDecliners(step), ...history };
    if (approvedBy.length > 0) facts.push(["approved by", renderUntrustedName(approvedBy.join(", "))]);
    if (declinedBy.length > 0) facts.push(["declined by", renderUntrustedName(declinedBy.join(", "))]);
    const now = state === undefined ? "no execution found" : formatRequestState(state);
    const where = endedIn === undefined ? [] : [" in ", linkTo(endedIn)];
    if (endedIn !== shown) facts.push(["its state", createElement("strong", "", renderUntrustedName(now), ...where)]);
  } catch (error) {
    facts.push(["its state", createElement("span", "bad", `not known: ${getErrorMessage(error)}`)]);
  }
  return facts;
}
