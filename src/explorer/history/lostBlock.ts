/** The view of a block on an abandoned fork: why it lost, and the outcomes of its transactions. */
import type { LostBlockAnswer, LostOutcome } from "../../api/history.ts";
import { outcomeText, whyLostText } from "../../client/lostBlockText.ts";
import { addressOf } from "../address.ts";
import { ask } from "../answers.ts";
import {
  blockLink,
  copyable,
  countText,
  definitionList,
  element,
  fullTime,
  jsonLinks,
  link,
  producerName,
  producerText,
  rememberNames,
  row,
  shortId,
  table,
  timeText,
  type View,
} from "../dom.ts";
import { operationsText } from "../operations.ts";

/** Loads the names of former producers. If the request fails, the page shows their keys. */
export async function learnNames(): Promise<void> {
  const history = await ask("/v1/producers/history").catch(() => undefined);
  rememberNames(history?.producers ?? []);
}

export function askLost(id: string): Promise<LostBlockAnswer> {
  return ask(`/v1/forks/lost/${encodeURIComponent(id)}`);
}

/** @param digits the beginning of the block's id. @returns undefined if the node keeps no such block */
export async function lostBlockView(digits: string): Promise<View | undefined> {
  if (digits.length < 8) return undefined;
  const { blocks } = await ask("/v1/forks/lost");
  const found = blocks.find(({ id }) => id.startsWith(digits));
  if (found === undefined) return undefined;
  const [block] = await Promise.all([askLost(found.id), learnNames()]);
  const { height, id, view, producer, time, transactions, outcomes, winner } = block;
  const kept = outcomes.length < transactions ? `, of which this node has kept the first ${outcomes.length}` : "";
  const content = [
    element("p", "above", link(addressOf("forks"), "Forks")),
    element("h2", "", `Block ${height}, lost`),
    element("p", "", fullTime(time), ", by ", producerName(producer), `, in view ${view}`),
    element("p", "", whyLostText(block, producerText)),
    definitionList([
      ["id", copyable(id, "block id")],
      ["lost to", blockLink(winner.id, `block ${winner.height}`)],
    ]),
    element("h3", "", `${countText(transactions, "transaction")}${kept}`),
    ...(outcomes.length === 0 ? [] : [outcomesTable(outcomes)]),
    jsonLinks(`/v1/forks/lost/${id}`),
  ];
  return { title: `Lost block ${height}`, content };
}

export function outcomesTable(outcomes: readonly LostOutcome[]): HTMLElement {
  const rows = outcomes.map((each) => {
    const { id, height, transaction } = each;
    const outcome = outcomeText(each, timeText);
    return row(
      height === undefined ? shortId(id) : link(addressOf("tx", id), shortId(id)),
      transaction === undefined ? element("span", "faint", "not kept") : operationsText(transaction, undefined),
      height === undefined ? outcome : blockLink(height, outcome),
    );
  });
  return table(["Transaction", "Operations", "Outcome"], rows);
}
