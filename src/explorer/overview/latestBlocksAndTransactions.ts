/**
 * The overview's lists of the newest blocks and transactions. The page polls them, because a stream would send every
 * transaction of a busy chain to the browser.
 */
import type { SearchAnswer } from "../../api/transactions.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson, type BlockResponse, type Status } from "../nodeApi.ts";
import { renderWithAuthor } from "../application/authors.ts";
import {
  renderBlockLink,
  formatTimeOfDay,
  renderTime,
  renderLink,
  getPageElement,
  renderProducerName,
  renderRow,
  renderShortId,
} from "../dom.ts";
import { renderOperationsCell } from "../operations.ts";
import { addCurrentRequestStatuses } from "../approvalRequests.ts";

const BLOCKS_SHOWN = 5;
const TRANSACTIONS_SHOWN = 10;

/** Id of the newest irreversible block that the lists show. */
let shownBlockId = "";

/** Updates both lists if a block has become irreversible since the last call. */
export async function refreshLatestLists({ irreversible, firstHeight }: Status): Promise<void> {
  if (irreversible.id === shownBlockId) return;
  const from = Math.min(irreversible.height, Math.max(firstHeight, irreversible.height - BLOCKS_SHOWN + 1));
  const limit = irreversible.height - from + 1;
  const before = irreversible.height + 1;
  const [{ blocks }, { transactions }] = await Promise.all([
    fetchJson(buildRequestPath("/v1/blocks", { from, limit, transactions: "false" })),
    fetchJson(buildRequestPath("/v1/transactions", { before, limit: TRANSACTIONS_SHOWN })),
  ]);
  showRows(getPageElement("blocks"), blocks.toReversed(), renderBlockRow);
  showRows(getPageElement("transactions"), transactions, renderTransactionRow);
  getPageElement("no-transactions").hidden = transactions.length > 0;
  shownBlockId = irreversible.id;
  await addCurrentRequestStatuses(getPageElement("transactions"));
}

/** Shows items, newest first. Existing rows are reused, so that text selection and focus survive the update. */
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

function renderBlockRow({ height, header, transactionCount }: BlockResponse): HTMLElement {
  return renderRow(
    renderBlockLink(height),
    renderProducerName(header.producer),
    { number: transactionCount.toLocaleString() },
    { number: renderTime(header.time, formatTimeOfDay(header.time)) },
  );
}

function renderTransactionRow({
  id,
  height,
  transaction,
  receipt,
  authorName,
}: SearchAnswer["transactions"][number]): HTMLElement {
  return renderRow(
    renderLink(buildPageRoute("tx", id), renderShortId(id)),
    renderWithAuthor(renderOperationsCell(transaction, receipt), transaction, authorName),
    {
      wide: renderBlockLink(height),
      isNumber: true,
    },
  );
}
