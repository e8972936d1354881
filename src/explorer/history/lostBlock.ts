/** The view of a block on an abandoned fork: why it lost, and the outcomes of its transactions. */
import type { LostBlockAnswer, LostOutcome } from "../../api/history.ts";
import { describeLostTransaction, describeWhyBlockLost } from "../../client/lostBlockText.ts";
import { buildPageRoute } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import {
  renderBlockLink,
  renderWithCopyButton,
  formatCount,
  renderDefinitionList,
  createElement,
  renderFullTime,
  renderApiLinks,
  renderLink,
  renderProducerName,
  formatProducerName,
  cacheProducerNames,
  renderRow,
  renderShortId,
  renderTable,
  formatDateTime,
  type View,
} from "../dom.ts";
import { renderOperationsCell } from "../operations.ts";

/** Loads the names of former producers. If the request fails, the page shows their keys. */
export async function loadProducerNames(): Promise<void> {
  const history = await fetchJson("/v1/producers/history").catch(() => undefined);
  cacheProducerNames(history?.producers ?? []);
}

export function fetchLostBlock(id: string): Promise<LostBlockAnswer> {
  return fetchJson(`/v1/forks/lost/${encodeURIComponent(id)}`);
}

/**
 * Renders a block of an abandoned fork.
 * @param digits a prefix of the block's id
 * @returns undefined if the node stores no abandoned block with this prefix
 */
export async function renderLostBlockView(digits: string): Promise<View | undefined> {
  if (digits.length < 8) return undefined;
  const { blocks } = await fetchJson("/v1/forks/lost");
  const found = blocks.find(({ id }) => id.startsWith(digits));
  if (found === undefined) return undefined;
  const [block] = await Promise.all([fetchLostBlock(found.id), loadProducerNames()]);
  const { height, id, view, producer, time, transactions, outcomes, winner } = block;
  const kept = outcomes.length < transactions ? `, of which this node has kept the first ${outcomes.length}` : "";
  const content = [
    createElement("p", "above", renderLink(buildPageRoute("forks"), "Forks")),
    createElement("h2", "", `Block ${height}, lost`),
    createElement("p", "", renderFullTime(time), ", by ", renderProducerName(producer), `, in view ${view}`),
    createElement("p", "", describeWhyBlockLost(block, formatProducerName)),
    renderDefinitionList([
      ["id", renderWithCopyButton(id, "block id")],
      ["lost to", renderBlockLink(winner.id, `block ${winner.height}`)],
    ]),
    createElement("h3", "", `${formatCount(transactions, "transaction")}${kept}`),
    ...(outcomes.length === 0 ? [] : [renderOutcomesTable(outcomes)]),
    renderApiLinks(`/v1/forks/lost/${id}`),
  ];
  return { title: `Lost block ${height}`, content };
}

export function renderOutcomesTable(outcomes: readonly LostOutcome[]): HTMLElement {
  const rows = outcomes.map((each) => {
    const { id, height, transaction } = each;
    const outcome = describeLostTransaction(each, formatDateTime);
    return renderRow(
      height === undefined ? renderShortId(id) : renderLink(buildPageRoute("tx", id), renderShortId(id)),
      transaction === undefined
        ? createElement("span", "faint", "not kept")
        : renderOperationsCell(transaction, undefined),
      height === undefined ? outcome : renderBlockLink(height, outcome),
    );
  });
  return renderTable(["Transaction", "Operations", "Outcome"], rows);
}
