/** Links the transactions that belong to one approval request. */
import {
  readApproversAndDecliners,
  type RequestStep,
  listRequestIds,
  requestStepsOf,
} from "../application/approvalRequestSteps.ts";
import { fetchRequestHistory } from "../client/approvalRequestHistory.ts";
import { buildPageRoute, buildRequestPath } from "./pageRoutes.ts";
import { fetchJson, getErrorMessage, NodeError } from "./nodeApi.ts";
import { type Child, createElement, renderLink, renderUntrustedName, renderShortId } from "./dom.ts";
import { getField } from "../client/columns.ts";
import {
  hasRequestEndedUnexecuted,
  renderOperationLines,
  STATUS_SUFFIXES,
  type RequestStatuses,
} from "./operations.ts";

/** Maximum number of approval requests per transaction whose history the page fetches. */
const REQUESTS_SHOWN = 3;

/** Fetches display fields and current statuses for the approval requests in the receipt of transaction `id`. */
export async function fetchApprovalRequestFields(
  id: string,
  receipt: unknown,
): Promise<{ readonly facts: [string, Child][]; readonly statuses: RequestStatuses }> {
  const requests = listRequestIds(receipt).slice(0, REQUESTS_SHOWN);
  const statuses = new Map<string, RequestStep["status"]>();
  const facts = await Promise.all(requests.map((request) => fetchRequestHistoryFields(request, id, receipt, statuses)));
  return { facts: facts.flat(), statuses };
}

/**
 * Adds the current status of each approval request to the rows of a list. Stops at the first error, for instance if the
 * application lacks the query `requestStatus`.
 */
export async function addCurrentRequestStatuses(list: HTMLElement): Promise<void> {
  for (const place of list.querySelectorAll<HTMLElement>("[data-request]")) {
    const input = JSON.stringify({ request: place.dataset["request"] });
    const answer = await fetchJson(buildRequestPath(`/v1/query/${"requestStatus" as string}`, { input })).catch(
      () => undefined,
    );
    if (answer === undefined) return;
    const status = getField(answer.result, "status");
    const text = getField(STATUS_SUFFIXES, String(status));
    place.textContent = typeof text === "string" ? text : "";
    place.className = hasRequestEndedUnexecuted(status) ? "bad" : status === "waiting" ? "warn" : "good";
    if (status !== "waiting") delete place.dataset["request"];
  }
}

/** Fetches the history of an approval request for display, and records its current status in `statuses`. */
async function fetchRequestHistoryFields(
  request: string,
  shown: string,
  receipt: unknown,
  statuses: Map<string, RequestStep["status"]>,
): Promise<[string, Child][]> {
  const facts: [string, Child][] = [
    ["request", renderLink(buildPageRoute("transactions", "", { request }), renderShortId(request))],
  ];
  const linkTo = (id: string): HTMLElement => renderLink(buildPageRoute("tx", id), "transaction ", renderShortId(id));
  try {
    const isRefusal = (error: unknown): boolean => error instanceof NodeError && (error.status ?? 500) < 500;
    const { status, requestedIn, endedIn, operation, ...record } = await fetchRequestHistory(
      request,
      fetchJson,
      isRefusal,
    );
    if (Object.hasOwn(STATUS_SUFFIXES, status) && endedIn !== shown)
      statuses.set(request, status as RequestStep["status"]);
    if (requestedIn !== undefined && requestedIn !== shown) {
      const what = operation === undefined ? [] : renderOperationLines({ operations: [operation], payload: "" });
      facts.push(["requested in", createElement("div", "", linkTo(requestedIn), ...what)]);
    }
    const step = requestStepsOf(receipt).findLast((each) => each.request === request);
    const { approvedBy = [], declinedBy = [] } = { ...readApproversAndDecliners(step), ...record };
    if (approvedBy.length > 0) facts.push(["approved by", renderUntrustedName(approvedBy.join(", "))]);
    if (declinedBy.length > 0) facts.push(["declined by", renderUntrustedName(declinedBy.join(", "))]);
    const now = status === "unknown" ? "no execution found" : status;
    const where = endedIn === undefined ? [] : [" in ", linkTo(endedIn)];
    if (endedIn !== shown)
      facts.push(["since then", createElement("strong", "", now === "waiting" ? "still waiting" : now, ...where)]);
  } catch (error) {
    facts.push(["since then", createElement("span", "bad", `not known: ${getErrorMessage(error)}`)]);
  }
  return facts;
}
