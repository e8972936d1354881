/** A block with its transactions. */
import type { SignersAnswer } from "../api/history.ts";
import { addressOf } from "./address.ts";
import { ask, NodeError, type ShownBlock } from "./answers.ts";
import { namesOf, withAuthor } from "./application/authors.ts";
import {
  blockLink,
  type Child,
  copyable,
  countText,
  definitionList,
  details,
  element,
  fullTime,
  link,
  producerName,
  rememberNames,
  row,
  shortId,
  table,
  type View,
} from "./dom.ts";
import { lostBlockView } from "./history/lostBlock.ts";
import { operationsText } from "./operations.ts";
import { tellSinceThen } from "./requests.ts";
import { followUntilCommitted } from "./uncommitted.ts";

/** Number of transactions that the page lists for a block. */
const TRANSACTIONS_SHOWN = 200;
const NO_RECEIPTS =
  "This node has no receipts for this block, so it cannot show which transactions failed. Use a node that has all blocks.";

/** @throws NodeError */
export async function blockView(ref: string): Promise<View> {
  const request = `/v1/blocks/${encodeURIComponent(ref)}` as const;
  try {
    const { first, view } = await followUntilCommitted(request, blockDetails);
    return { title: `Block ${first.height}`, ...view };
  } catch (error) {
    const lost = error instanceof NodeError && error.code === "BLOCK_NOT_FOUND" ? await lostBlockView(ref) : undefined;
    if (lost === undefined) throw error;
    return lost;
  }
}

async function blockDetails(block: ShownBlock): Promise<Node[]> {
  const signed = await ask(`/v1/blocks/${encodeURIComponent(block.id)}/signers`).catch(() => undefined);
  rememberNames([...(signed?.signers ?? []), ...(signed?.producer ? [signed.producer] : [])]);
  const { height, header, transactions = [], receipts } = block;
  const fields = Object.entries(header).map(([name, value]): [string, Child] => [name, fieldOf(name, value)]);
  const names = await namesOf(transactions.slice(0, TRANSACTIONS_SHOWN).flatMap(({ author }) => author ?? []));
  const rows = transactions
    .slice(0, TRANSACTIONS_SHOWN)
    .map((each, index) =>
      row(
        { number: String(index) },
        link(addressOf("tx", each.id), shortId(each.id)),
        withAuthor(operationsText(each, receipts?.[index]), each, names.get(each.author ?? "")),
      ),
    );
  const list = table(["#", "Transaction", "Operations"], rows);
  void tellSinceThen(list);
  const certificate = block.certificate === null ? "none" : `${Math.floor((block.certificate.length * 3) / 4)} bytes`;
  const first = rows.length < block.transactionCount ? `, the first ${rows.length}` : "";
  const neighbours = element("p", "above", blockLink(height + 1, "next block"));
  if (height > 0) neighbours.prepend(blockLink(height - 1, "previous block"), " · ");
  return [
    neighbours,
    element("h2", "", `Block ${height}, ${block.status}`),
    element("p", "", fullTime(header.time), ", by ", producerName(header.producer), underEngine(block)),
    definitionList([
      ["id", copyable(block.id, "block id")],
      ...(height === 0 ? [] : [["signed by", signersText(block, signed)] as const]),
    ]),
    element("h3", "", `${countText(block.transactionCount, "transaction")}${first}`),
    ...(block.status === "irreversible" && rows.length > 0 && receipts === null
      ? [element("p", "bad", NO_RECEIPTS)]
      : []),
    ...(rows.length > 0 ? [list] : []),
    details("Header", definitionList([...fields, ["certificate", certificate]])),
  ];
}

/** No engine commits block 0. */
function underEngine({ height, engine }: ShownBlock): string {
  return height === 0 || engine === undefined ? "" : `, under ${engine}`;
}

function signersText({ height, status }: ShownBlock, signed: SignersAnswer | undefined): Child {
  if (signed === undefined) return element("span", "faint", "not available from this node");
  const { certifiedHeight, signers } = signed;
  if (certifiedHeight === null)
    return element(
      "span",
      "faint",
      status === "pending" ? "no quorum yet" : "this node has not received the certificate yet",
    );
  const names = signers.flatMap(({ key }, index) => [index === 0 ? "" : ", ", producerName(key)]);
  const later = [
    " (they signed ",
    blockLink(certifiedHeight, `block ${certifiedHeight}`),
    ", which also commits all earlier blocks)",
  ];
  return element("span", "", ...names, ...(certifiedHeight === height ? [] : later));
}

function fieldOf(name: string, value: unknown): Child {
  if (name === "time" && typeof value === "number")
    return element("span", "", fullTime(value), " ", element("span", "faint", `(${value} ms)`));
  if (typeof value !== "string") return JSON.stringify(value);
  return name === "parent"
    ? copyable(value, name, blockLink(value, element("code", "", value)))
    : copyable(value, name);
}
