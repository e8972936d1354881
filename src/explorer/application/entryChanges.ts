/** Renders the state entries that a transaction changed, or would change, with their values before and after. */
import { buildRequestPath } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import { getTableBody, formatCount, createElement, renderRow, renderTable } from "../dom.ts";
import { withErrorFallback, renderPager } from "./controls.ts";
import { fetchCollections } from "./collectionRequests.ts";
import { renderValueDiff, renderEntryLink } from "./values.ts";

interface Change {
  readonly collection: string;
  readonly key: unknown;
  readonly before?: unknown;
  readonly after?: unknown;
  readonly oldForm?: true | undefined;
}

export function renderChangeTable(changes: readonly Change[]): HTMLTableElement {
  const made = renderTable(["Entry", "Before → after"], changes.map(renderChangeRow));
  made.classList.add("stacked", "changes");
  made.hidden = changes.length === 0;
  return made;
}

function renderChangeRow({ collection, key, before, after, oldForm }: Change): HTMLElement {
  const entry = createElement(
    "div",
    "",
    createElement("span", "faint", `${collection} `),
    renderEntryLink(collection, key),
  );
  if (oldForm) entry.append(createElement("div", "warn", "The value before has the previous version's form."));
  return renderRow(entry, renderValueDiff(before, after));
}

/**
 * Renders the entries that a transaction changed in versioned collections; nothing if the application has no such
 * collection.
 */
export async function renderTransactionChanges(id: string): Promise<readonly HTMLElement[]> {
  const { versioned = [] } = await fetchCollections().catch(() => ({ versioned: [] }));
  return versioned.length === 0
    ? []
    : [createElement("h3", "", "Changed entries"), ...(await withErrorFallback(renderChangeList(id, versioned)))];
}

async function renderChangeList(id: string, versioned: readonly string[]): Promise<HTMLElement[]> {
  const all = renderChangeTable([]);
  let cursor: string | undefined;
  const foot = await renderPager(async () => {
    const page = await fetchJson(buildRequestPath(`/v1/transactions/${id}/changes`, { cursor }));
    cursor = page.next ?? undefined;
    getTableBody(all).append(...page.changes.map(renderChangeRow));
    const count = getTableBody(all).childElementCount;
    all.hidden = count === 0;
    const note = `${count === 0 ? "None" : formatCount(count, "entry", "entries")} in the collections that keep their history: ${versioned.join(", ")}`;
    return { note, isAll: cursor === undefined };
  });
  return [all, foot];
}
