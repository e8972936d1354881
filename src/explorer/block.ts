/** A block with its transactions. */
import type { SignersAnswer } from "../api/history.ts";
import { buildPageRoute } from "./pageRoutes.ts";
import { fetchJson, NodeError, type BlockResponse } from "./nodeApi.ts";
import { fetchAuthorNames, renderWithAuthor } from "./application/authors.ts";
import {
  renderBlockLink,
  type Child,
  renderWithCopyButton,
  formatCount,
  renderDefinitionList,
  renderCollapsible,
  createElement,
  renderFullTime,
  renderLink,
  renderProducerName,
  cacheProducerNames,
  renderRow,
  renderShortId,
  renderTable,
  type View,
} from "./dom.ts";
import { renderLostBlockView } from "./history/lostBlock.ts";
import { renderOperationsCell } from "./operations.ts";
import { addCurrentRequestStatuses } from "./approvalRequests.ts";
import { pollUntilCommitted } from "./pollUntilCommitted.ts";

/** Number of transactions that the page lists for a block. */
const TRANSACTIONS_SHOWN = 200;
const NO_RECEIPTS_NOTE =
  "This node has no receipts for this block, so it cannot show which transactions failed. Use a node that has all blocks.";

/** @throws NodeError */
export async function renderBlockView(ref: string): Promise<View> {
  const request = `/v1/blocks/${encodeURIComponent(ref)}` as const;
  try {
    const { first, view } = await pollUntilCommitted(request, renderBlockDetails);
    return { title: `Block ${first.height}`, ...view };
  } catch (error) {
    const lost =
      error instanceof NodeError && error.code === "BLOCK_NOT_FOUND" ? await renderLostBlockView(ref) : undefined;
    if (lost === undefined) throw error;
    return lost;
  }
}

async function renderBlockDetails(block: BlockResponse): Promise<Node[]> {
  const signed = await fetchJson(`/v1/blocks/${encodeURIComponent(block.id)}/signers`).catch(() => undefined);
  cacheProducerNames([...(signed?.signers ?? []), ...(signed?.producer ? [signed.producer] : [])]);
  const { height, header, transactions = [], receipts } = block;
  const fields = Object.entries(header).map(([name, value]): [string, Child] => [name, renderHeaderField(name, value)]);
  const names = await fetchAuthorNames(transactions.slice(0, TRANSACTIONS_SHOWN).flatMap(({ author }) => author ?? []));
  const rows = transactions
    .slice(0, TRANSACTIONS_SHOWN)
    .map((each, index) =>
      renderRow(
        { number: String(index) },
        renderLink(buildPageRoute("tx", each.id), renderShortId(each.id)),
        renderWithAuthor(renderOperationsCell(each, receipts?.[index]), each, names.get(each.author ?? "")),
      ),
    );
  const list = renderTable(["#", "Transaction", "Operations"], rows);
  void addCurrentRequestStatuses(list);
  const certificate = block.certificate === null ? "none" : `${Math.floor((block.certificate.length * 3) / 4)} bytes`;
  const first = rows.length < block.transactionCount ? `, the first ${rows.length}` : "";
  const neighbours = createElement("p", "above", renderBlockLink(height + 1, "next block"));
  if (height > 0) neighbours.prepend(renderBlockLink(height - 1, "previous block"), " · ");
  return [
    neighbours,
    createElement("h2", "", `Block ${height}, ${block.status}`),
    createElement(
      "p",
      "",
      renderFullTime(header.time),
      ", by ",
      renderProducerName(header.producer),
      formatEngineSuffix(block),
    ),
    renderDefinitionList([
      ["id", renderWithCopyButton(block.id, "block id")],
      ...(height === 0 ? [] : [["signed by", renderSigners(block, signed)] as const]),
    ]),
    createElement("h3", "", `${formatCount(block.transactionCount, "transaction")}${first}`),
    ...(block.status === "irreversible" && rows.length > 0 && receipts === null
      ? [createElement("p", "bad", NO_RECEIPTS_NOTE)]
      : []),
    ...(rows.length > 0 ? [list] : []),
    renderCollapsible("Header", renderDefinitionList([...fields, ["certificate", certificate]])),
  ];
}

/** Formats the name of the consensus engine that committed a block. Empty for the genesis block, which has none. */
function formatEngineSuffix({ height, engine }: BlockResponse): string {
  return height === 0 || engine === undefined ? "" : `, under ${engine}`;
}

function renderSigners({ height, status }: BlockResponse, signed: SignersAnswer | undefined): Child {
  if (signed === undefined) return createElement("span", "faint", "not available from this node");
  const { certifiedHeight, signers } = signed;
  if (certifiedHeight === null)
    return createElement(
      "span",
      "faint",
      status === "pending" ? "no quorum yet" : "this node has not received the certificate yet",
    );
  const names = signers.flatMap(({ key }, index) => [index === 0 ? "" : ", ", renderProducerName(key)]);
  const later = [
    " (they signed ",
    renderBlockLink(certifiedHeight, `block ${certifiedHeight}`),
    ", which also commits all earlier blocks)",
  ];
  return createElement("span", "", ...names, ...(certifiedHeight === height ? [] : later));
}

function renderHeaderField(name: string, value: unknown): Child {
  if (name === "time" && typeof value === "number")
    return createElement("span", "", renderFullTime(value), " ", createElement("span", "faint", `(${value} ms)`));
  if (typeof value !== "string") return JSON.stringify(value);
  return name === "parent"
    ? renderWithCopyButton(value, name, renderBlockLink(value, createElement("code", "", value)))
    : renderWithCopyButton(value, name);
}
