/** The entries that a transaction has changed, or would change, before and after. */
import { requestOf } from "../address.ts";
import { ask } from "../answers.ts";
import { bodyOf, countText, element, row, table } from "../dom.ts";
import { orError, paged } from "./controls.ts";
import { askCollections } from "./state.ts";
import { differenceOf, entryLink } from "./values.ts";

interface Change {
  readonly collection: string;
  readonly key: unknown;
  readonly before?: unknown;
  readonly after?: unknown;
  readonly oldForm?: true | undefined;
}

export function changeTable(changes: readonly Change[]): HTMLTableElement {
  const made = table(["Entry", "Before → after"], changes.map(changeRow));
  made.classList.add("stacked", "changes");
  made.hidden = changes.length === 0;
  return made;
}

function changeRow({ collection, key, before, after, oldForm }: Change): HTMLElement {
  const entry = element("div", "", element("span", "faint", `${collection} `), entryLink(collection, key));
  if (oldForm) entry.append(element("div", "warn", "The value before has the previous version's form."));
  return row(entry, differenceOf(before, after));
}

/**
 * Renders the entries that a transaction changed in versioned collections; nothing if the application has no such
 * collection.
 */
export async function changesOf(id: string): Promise<readonly HTMLElement[]> {
  const { versioned = [] } = await askCollections().catch(() => ({ versioned: [] }));
  return versioned.length === 0
    ? []
    : [element("h3", "", "Changed entries"), ...(await orError(changeList(id, versioned)))];
}

async function changeList(id: string, versioned: readonly string[]): Promise<HTMLElement[]> {
  const all = changeTable([]);
  let cursor: string | undefined;
  const foot = await paged(async () => {
    const page = await ask(requestOf(`/v1/transactions/${id}/changes`, { cursor }));
    cursor = page.next ?? undefined;
    bodyOf(all).append(...page.changes.map(changeRow));
    const count = bodyOf(all).childElementCount;
    all.hidden = count === 0;
    const note = `${count === 0 ? "None" : countText(count, "entry", "entries")} in the collections that keep their history: ${versioned.join(", ")}`;
    return { note, isAll: cursor === undefined };
  });
  return [all, foot];
}
