/** `cairn inspect WHERE forks`: draws the tree of uncommitted blocks. */
import type { ForkView } from "../../api/chain.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";
import type { ExitStatus } from "../error.ts";
import { colourize } from "../terminal.ts";
import { type InspectFlags, outputResult } from "./inspectFlags.ts";
import { formatLostBlocks, fetchLostBlocks } from "./inspectLostBlocks.ts";
import { type ProducerNameLookup, createNameLookup } from "./producerNames.ts";

export async function inspectForks(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const root = await source.getForks();
  const lost = await fetchLostBlocks(source);
  const nameOf = createNameLookup(await source.getProducerHistory());
  return outputResult(
    flags,
    { ...root, lost },
    () => `${drawForks(root, nameOf)}\n\n${formatLostBlocks(lost, nameOf)}`,
  );
}

/** Draws the blocks above the irreversible one as a tree that is indented only where it forks. */
export function drawForks(root: ForkView, nameOf: ProducerNameLookup = shortenId): string {
  const lines: string[] = [];
  drawBranch(root, "", "", lines, nameOf);
  return lines.join("\n");
}

/** Draws a block and its descendants up to the next fork, and then each branch of that fork recursively. */
function drawBranch(start: ForkView, first: string, rest: string, lines: string[], nameOf: ProducerNameLookup): void {
  let node = start;
  let prefix = first;
  for (;;) {
    lines.push(`${prefix}${formatForkBlock(node, lines.length === 0, nameOf)}`);
    prefix = rest;
    const [only] = node.children;
    if (only === undefined || node.children.length > 1) break;
    node = only;
  }
  // Draw the branch that leads to the node's head last; it is usually the longest.
  const children = node.children.toSorted((a, b) => Number(a.onBestChain) - Number(b.onBestChain));
  for (const [index, child] of children.entries()) {
    const isLast = index === children.length - 1;
    drawBranch(child, `${rest}${isLast ? "└─ " : "├─ "}`, `${rest}${isLast ? "   " : "│  "}`, lines, nameOf);
  }
}

function formatForkBlock(
  { height, id, view, producer, transactions, isHead, invalid }: ForkView,
  isRoot: boolean,
  nameOf: ProducerNameLookup,
): string {
  const marks = [
    isRoot ? colourize("green", "irreversible") : "",
    isHead ? colourize("cyan", "head") : "",
    invalid === undefined ? "" : colourize("red", `invalid: ${toPrintable(invalid)}`),
  ].filter((mark) => mark !== "");
  const text = `${height}  ${shortenId(id)}  view ${view}  by ${nameOf(producer)}  ${transactions} tx`;
  return marks.length === 0 ? text : `${text}  ${marks.join(", ")}`;
}
