/**
 * The overview's lists of the newest blocks and transactions. The page polls them, because a stream would send every
 * transaction of a busy chain to the browser.
 */
import type { SearchAnswer } from "../../api/transactions.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask, type ShownBlock, type Status } from "../answers.ts";
import { withAuthor } from "../application/authors.ts";
import { blockLink, clockText, link, pageElement, producerName, row, shortId } from "../dom.ts";
import { operationsText } from "../operations.ts";
import { tellSinceThen } from "../requests.ts";

const BLOCKS_SHOWN = 5;
const TRANSACTIONS_SHOWN = 10;

/** Id of the newest irreversible block that the lists show. */
let shownId = "";

/** Updates both lists if a block has become irreversible since the last call. */
export async function showNewest({ irreversible, firstHeight }: Status): Promise<void> {
  if (irreversible.id === shownId) return;
  const from = Math.min(irreversible.height, Math.max(firstHeight, irreversible.height - BLOCKS_SHOWN + 1));
  const limit = irreversible.height - from + 1;
  const before = irreversible.height + 1;
  const [{ blocks }, { transactions }] = await Promise.all([
    ask(requestOf("/v1/blocks", { from, limit, transactions: "false" })),
    ask(requestOf("/v1/transactions", { before, limit: TRANSACTIONS_SHOWN })),
  ]);
  showRows(pageElement("blocks"), blocks.toReversed(), blockRow);
  showRows(pageElement("transactions"), transactions, transactionRow);
  pageElement("no-transactions").hidden = transactions.length > 0;
  shownId = irreversible.id;
  await tellSinceThen(pageElement("transactions"));
}

/** Shows items, newest first. Rows that are already there stay, so that a selection or the focus in them survives. */
function showRows<T extends { readonly id: string }>(
  list: HTMLElement,
  items: readonly T[],
  rowOf: (item: T) => HTMLElement,
): void {
  const rows = new Map([...list.children].map((each) => [each.getAttribute("data-id"), each]));
  for (const [id, each] of rows) if (items.every((item) => item.id !== id)) each.remove();
  for (const [at, item] of items.entries()) {
    if (rows.has(item.id)) continue;
    const made = rowOf(item);
    made.dataset["id"] = item.id;
    list.insertBefore(made, list.children[at] ?? null);
  }
}

function blockRow({ height, header, transactionCount }: ShownBlock): HTMLElement {
  return row(
    blockLink(height),
    producerName(header.producer),
    { number: transactionCount.toLocaleString() },
    { number: clockText(header.time) },
  );
}

function transactionRow({
  id,
  height,
  transaction,
  receipt,
  authorName,
}: SearchAnswer["transactions"][number]): HTMLElement {
  return row(
    link(addressOf("tx", id), shortId(id)),
    withAuthor(operationsText(transaction, receipt), transaction, authorName),
    {
      wide: blockLink(height),
      isNumber: true,
    },
  );
}
