/** Leads from one transaction of a request for approval to the others. */
import { requestsIn } from "../application/requestSteps.ts";
import { requestHistory } from "../client/requestHistory.ts";
import { addressOf } from "./address.ts";
import { ask, messageOf, NodeError } from "./answers.ts";
import { type Child, element, link, shortId } from "./dom.ts";
import { operationLines } from "./operations.ts";

/** Most requests of one transaction that the page follows. */
const REQUESTS_SHOWN = 3;

/** Facts about the requests in the receipt of the transaction `id`, as they stand at present. */
export async function requestFacts(id: string, receipt: unknown): Promise<[string, Child][]> {
  const requests = requestsIn(receipt).slice(0, REQUESTS_SHOWN);
  return (await Promise.all(requests.map((request) => factsOf(request, id)))).flat();
}

async function factsOf(request: string, shown: string): Promise<[string, Child][]> {
  const facts: [string, Child][] = [["request", link(addressOf("transactions", "", { request }), shortId(request))]];
  const linkTo = (id: string): HTMLElement => link(addressOf("tx", id), "transaction ", shortId(id));
  try {
    const isRefusal = (error: unknown): boolean => error instanceof NodeError && (error.status ?? 500) < 500;
    const { status, requestedIn, endedIn, operation } = await requestHistory(request, ask, isRefusal);
    if (requestedIn !== undefined && requestedIn !== shown) {
      const what = operation === undefined ? [] : operationLines({ operations: [operation], payload: "" });
      facts.push(["requested in", element("div", "", linkTo(requestedIn), ...what)]);
    }
    const now = status === "unknown" ? "no execution found" : status;
    const where = endedIn === undefined ? [] : [" in ", linkTo(endedIn)];
    if (endedIn !== shown)
      facts.push(["since then", element("strong", "", now === "waiting" ? "still waiting" : now, ...where)]);
  } catch (error) {
    facts.push(["since then", element("span", "bad", `not known: ${messageOf(error)}`)]);
  }
  return facts;
}
