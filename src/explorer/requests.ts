/** Links the transactions that belong to one approval request. */
import { readSigners, type RequestStep, requestsIn, requestStepsOf } from "../application/requestSteps.ts";
import { requestHistory } from "../client/requestHistory.ts";
import { addressOf, requestOf } from "./address.ts";
import { ask, messageOf, NodeError } from "./answers.ts";
import { type Child, element, link, nameText, shortId } from "./dom.ts";
import { fieldOf } from "./application/values.ts";
import { isDropped, operationLines, SINCE_TEXTS, type Statuses } from "./operations.ts";

/** Most requests of one transaction that the page follows. */
const REQUESTS_SHOWN = 3;

/** Facts about the requests in the receipt of the transaction `id`, as they stand at present. */
export async function requestFacts(
  id: string,
  receipt: unknown,
): Promise<{ readonly facts: [string, Child][]; readonly statuses: Statuses }> {
  const requests = requestsIn(receipt).slice(0, REQUESTS_SHOWN);
  const statuses = new Map<string, RequestStep["status"]>();
  const facts = await Promise.all(requests.map((request) => factsOf(request, id, receipt, statuses)));
  return { facts: facts.flat(), statuses };
}

/**
 * Adds the current status of each approval request to the rows of a list. Stops at the first error, for instance if the
 * application lacks the query `requestStatus`.
 */
export async function tellSinceThen(list: HTMLElement): Promise<void> {
  for (const place of list.querySelectorAll<HTMLElement>("[data-request]")) {
    const input = JSON.stringify({ request: place.dataset["request"] });
    const answer = await ask(requestOf(`/v1/query/${"requestStatus" as string}`, { input })).catch(() => undefined);
    if (answer === undefined) return;
    const status = fieldOf(answer.result, "status");
    const text = fieldOf(SINCE_TEXTS, String(status));
    place.textContent = typeof text === "string" ? text : "";
    place.className = isDropped(status) ? "bad" : status === "waiting" ? "warn" : "good";
    if (status !== "waiting") delete place.dataset["request"];
  }
}

/** Fetches the history of an approval request for display, and records its current status in `statuses`. */
async function factsOf(
  request: string,
  shown: string,
  receipt: unknown,
  statuses: Map<string, RequestStep["status"]>,
): Promise<[string, Child][]> {
  const facts: [string, Child][] = [["request", link(addressOf("transactions", "", { request }), shortId(request))]];
  const linkTo = (id: string): HTMLElement => link(addressOf("tx", id), "transaction ", shortId(id));
  try {
    const isRefusal = (error: unknown): boolean => error instanceof NodeError && (error.status ?? 500) < 500;
    const { status, requestedIn, endedIn, operation, ...record } = await requestHistory(request, ask, isRefusal);
    if (Object.hasOwn(SINCE_TEXTS, status) && endedIn !== shown) statuses.set(request, status as RequestStep["status"]);
    if (requestedIn !== undefined && requestedIn !== shown) {
      const what = operation === undefined ? [] : operationLines({ operations: [operation], payload: "" });
      facts.push(["requested in", element("div", "", linkTo(requestedIn), ...what)]);
    }
    const step = requestStepsOf(receipt).findLast((each) => each.request === request);
    const { approvedBy = [], declinedBy = [] } = { ...readSigners(step), ...record };
    if (approvedBy.length > 0) facts.push(["approved by", nameText(approvedBy.join(", "))]);
    if (declinedBy.length > 0) facts.push(["declined by", nameText(declinedBy.join(", "))]);
    const now = status === "unknown" ? "no execution found" : status;
    const where = endedIn === undefined ? [] : [" in ", linkTo(endedIn)];
    if (endedIn !== shown)
      facts.push(["since then", element("strong", "", now === "waiting" ? "still waiting" : now, ...where)]);
  } catch (error) {
    facts.push(["since then", element("span", "bad", `not known: ${messageOf(error)}`)]);
  }
  return facts;
}
