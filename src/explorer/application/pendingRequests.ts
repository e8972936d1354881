/** Lists the requests that await approval. Supports both versions of the accounts module. */
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import {
  getTableBody,
  type Child,
  formatCount,
  createElement,
  renderLink,
  renderRow,
  renderShortId,
  renderTable,
  renderTime,
} from "../dom.ts";
import { renderRequestSigners, renderOperationLines } from "../operations.ts";
import { renderAccountLink } from "./authors.ts";
import { renderPager } from "./controls.ts";
import { fetchCollections } from "./collectionRequests.ts";

/** Maximum number of pages without a match that one click fetches. */
const PAGES_PER_CLICK_MAX = 20;

interface Party {
  readonly organisations: readonly string[];
  readonly roles?: readonly string[];
  readonly account?: string;
  readonly count: number;
}

/**
 * An approval request as the query `pendingApprovals` returns it. `proposer`, `organisation` and `approvals` come from
 * version 1 of the accounts library.
 */
interface PendingRequest {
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
  readonly requests: readonly PendingRequest[];
  readonly next?: string | undefined;
}

/**
 * Converts a query result to a page. Version 1 of the accounts library returns a plain list, truncated at 100 requests.
 */
function toPendingRequestsPage(result: unknown): Page {
  if (!Array.isArray(result)) return result as Page;
  return { requests: result as PendingRequest[], next: (result as PendingRequest[])[99]?.request };
}

/**
 * Lists the required approvers (parties) of a request whose approval may still be missing. Parties that share an
 * organisation are always listed, because an approval counts for only one of them.
 */
export function listPartiesYetToApprove({
  parties = [],
  approvedBy = [],
}: Pick<PendingRequest, "parties" | "approvedBy">): Party[] {
  return parties.flatMap((party) => {
    const has = (organisation: string): boolean => party.organisations.includes(organisation);
    if (parties.some((other) => other !== party && other.organisations.some(has))) return party;
    const count = party.count - approvedBy.filter((name) => has(name.split("/")[0] ?? "")).length;
    return count > 0 ? { ...party, count } : [];
  });
}

/**
 * Renders the approval requests that await a given account or organisation, or all open requests if there is no filter.
 */
export async function renderPendingRequests(filter: {
  readonly account?: string;
  readonly organisation?: string;
}): Promise<HTMLElement[]> {
  const all = renderTable(["Request", "Asked by", "Waits for", "Expires"], []);
  all.classList.add("stacked");
  let after: string | undefined;
  const isAwaited = (each: PendingRequest): boolean =>
    filter.organisation === undefined ||
    each.parties === undefined ||
    listPartiesYetToApprove(each).some(({ organisations }) => organisations.includes(filter.organisation ?? ""));
  const hasPreviews = (await fetchCollections()).collections.includes("requestDigests");
  const foot = await renderPager(async () => {
    for (let left = PAGES_PER_CLICK_MAX; left > 0; left--) {
      const input = JSON.stringify({ ...filter, after });
      const page = toPendingRequestsPage(
        (await fetchJson(buildRequestPath(`/v1/query/${"pendingApprovals" as string}`, { input }))).result,
      );
      after = page.next;
      const shown = page.requests.filter(isAwaited);
      getTableBody(all).append(...shown.map((each) => renderRequestRow(each, hasPreviews, filter.account)));
      if (shown.length > 0 || after === undefined) break;
    }
    const count = getTableBody(all).childElementCount;
    all.hidden = count === 0;
    const isAll = after === undefined;
    return {
      note: count === 0 && isAll ? "No request waits." : `${formatCount(count, "request")}${isAll ? "" : " so far"}`,
      isAll,
    };
  });
  return [all, foot];
}

function renderRequestRow(each: PendingRequest, hasPreview: boolean, reader: string | undefined): HTMLElement {
  const { request, operation, input, expiresAt, requester = each.proposer ?? "" } = each;
  const others = (each.approvedBy ?? each.approvals?.map(({ account }) => account) ?? []).filter(
    (name) => name !== requester,
  );
  const approved = renderRequestSigners({ ...each, approvedBy: others });
  const asked = { operation: "previewRequest", input: JSON.stringify({ request }), as: reader ?? requester };
  const preview = hasPreview ? [" · ", renderLink(buildPageRoute("run", "", asked), "Preview")] : [];
  const awaited = each.parties === undefined ? ["further approvals"] : listPartiesYetToApprove(each).map(renderParty);
  const what = renderOperationLines({ operations: [{ [operation]: input }], payload: "" });
  const made = renderRow(
    createElement(
      "div",
      "",
      ...what,
      renderLink(buildPageRoute("transactions", "", { request }), renderShortId(request)),
      ...preview,
    ),
    createElement("span", "", renderAccountLink(requester), ...approved),
    createElement("span", "", ...awaited),
    renderTime(expiresAt),
  );
  for (const [at, label] of ["asked by", "waits for", "expires"].entries())
    made.cells[at + 1]?.setAttribute("data-label", label);
  return made;
}

function renderParty({ organisations, roles, account, count }: Party): HTMLElement {
  if (account !== undefined) return createElement("span", "party", renderAccountLink(account));
  const of = organisations.flatMap((name, at): Child[] => [at === 0 ? "" : " or ", renderAccountLink(name)]);
  return createElement(
    "span",
    "party",
    ...of,
    createElement("span", "faint", ` (${count} × ${roles?.join(" or ") ?? "any role"})`),
  );
}
