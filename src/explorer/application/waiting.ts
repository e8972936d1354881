/** Requests that wait for approvals, under either version of accounts. */
import { addressOf, requestOf } from "../address.ts";
import { ask } from "../answers.ts";
import { bodyOf, type Child, countText, element, link, row, shortId, table, timeText } from "../dom.ts";
import { listSigners, operationLines } from "../operations.ts";
import { accountLink } from "./authors.ts";
import { paged } from "./controls.ts";
import { askCollections } from "./state.ts";

/** Maximum number of pages without a match that one click fetches. */
const PAGES_READ = 20;

interface Party {
  readonly organisations: readonly string[];
  readonly roles?: readonly string[];
  readonly account?: string;
  readonly count: number;
}

/** A request in the answer of the query `pendingApprovals`. Version 1 has the members `proposer`, `organisation` and `approvals`. */
interface Pending {
  readonly request: string;
  readonly operation: string;
  readonly input: unknown;
  readonly expiresAt: number;
  readonly requester?: string;
  readonly parties?: readonly Party[];
  readonly approvedBy?: readonly string[];
  readonly declinedBy?: readonly string[];
  readonly proposer?: string;
  readonly organisation?: string;
  readonly approvals?: readonly { readonly account: string }[];
}

interface Page {
  readonly requests: readonly Pending[];
  readonly next?: string | undefined;
}

/**
 * Converts a query result to a page. Version 1 of accounts returns a plain list, which is truncated at 100 requests.
 */
function pageOf(result: unknown): Page {
  if (!Array.isArray(result)) return result as Page;
  return { requests: result as Pending[], next: (result as Pending[])[99]?.request };
}

/**
 * Lists the parties that may still have to approve. Parties that share an organisation are always listed, because an
 * approval counts for only one of them.
 */
export function awaitedParties({ parties = [], approvedBy = [] }: Pick<Pending, "parties" | "approvedBy">): Party[] {
  return parties.flatMap((party) => {
    const has = (organisation: string): boolean => party.organisations.includes(organisation);
    if (parties.some((other) => other !== party && other.organisations.some(has))) return party;
    const count = party.count - approvedBy.filter((name) => has(name.split("/")[0] ?? "")).length;
    return count > 0 ? { ...party, count } : [];
  });
}

/** Lists the requests that wait for an account, for an organisation, or for anybody. */
export async function waitingRequests(filter: {
  readonly account?: string;
  readonly organisation?: string;
}): Promise<HTMLElement[]> {
  const all = table(["Request", "Asked by", "Waits for", "Expires"], []);
  all.classList.add("stacked");
  let after: string | undefined;
  const isAwaited = (each: Pending): boolean =>
    filter.organisation === undefined ||
    each.parties === undefined ||
    awaitedParties(each).some(({ organisations }) => organisations.includes(filter.organisation ?? ""));
  const hasPreviews = (await askCollections()).collections.includes("requestDigests");
  const foot = await paged(async () => {
    for (let left = PAGES_READ; left > 0; left--) {
      const input = JSON.stringify({ ...filter, after });
      const page = pageOf((await ask(requestOf(`/v1/query/${"pendingApprovals" as string}`, { input }))).result);
      after = page.next;
      const shown = page.requests.filter(isAwaited);
      bodyOf(all).append(...shown.map((each) => requestRow(each, hasPreviews, filter.account)));
      if (shown.length > 0 || after === undefined) break;
    }
    const count = bodyOf(all).childElementCount;
    all.hidden = count === 0;
    const isAll = after === undefined;
    return {
      note: count === 0 && isAll ? "No request waits." : `${countText(count, "request")}${isAll ? "" : " so far"}`,
      isAll,
    };
  });
  return [all, foot];
}

function requestRow(each: Pending, hasPreview: boolean, reader: string | undefined): HTMLElement {
  const { request, operation, input, expiresAt, requester = each.proposer ?? "" } = each;
  const others = (each.approvedBy ?? each.approvals?.map(({ account }) => account) ?? []).filter(
    (name) => name !== requester,
  );
  const approved = listSigners({ ...each, approvedBy: others });
  const asked = { operation: "previewRequest", input: JSON.stringify({ request }), as: reader ?? requester };
  const preview = hasPreview ? [" · ", link(addressOf("run", "", asked), "Preview")] : [];
  const awaited = each.parties === undefined ? ["further approvals"] : awaitedParties(each).map(partyLine);
  const what = operationLines({ operations: [{ [operation]: input }], payload: "" });
  const made = row(
    element("div", "", ...what, link(addressOf("transactions", "", { request }), shortId(request)), ...preview),
    element("span", "", accountLink(requester), ...approved),
    element("span", "", ...awaited),
    timeText(expiresAt),
  );
  for (const [at, label] of ["asked by", "waits for", "expires"].entries())
    made.cells[at + 1]?.setAttribute("data-label", label);
  return made;
}

function partyLine({ organisations, roles, account, count }: Party): HTMLElement {
  if (account !== undefined) return element("span", "party", accountLink(account));
  const of = organisations.flatMap((name, at): Child[] => [at === 0 ? "" : " or ", accountLink(name)]);
  return element(
    "span",
    "party",
    ...of,
    element("span", "faint", ` (${count} × ${roles?.join(" or ") ?? "any role"})`),
  );
}
