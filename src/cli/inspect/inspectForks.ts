/** `cairn inspect WHERE forks`: draws the tree of uncommitted blocks. */
import type { ForkView } from "../../api/chain.ts";
import type { Source } from "../../inspect/source/source.ts";
import { printable, shortId } from "../../system/shownText.ts";
import type { ExitStatus } from "../error.ts";
import { colour } from "../terminal.ts";
import { type InspectFlags, showResult } from "./inspectFlags.ts";
import { lostText, lostWithOutcomes } from "./inspectLost.ts";
import { type NameOf, namesIn } from "./inspectNames.ts";

export async function inspectForks(source: Source, flags: InspectFlags): Promise<ExitStatus> {
  const root = await source.forks();
  const lost = await lostWithOutcomes(source);
  const nameOf = namesIn(await source.producerHistory());
  return showResult(flags, { ...root, lost }, () => `${drawForks(root, nameOf)}\n\n${lostText(lost, nameOf)}`);
}

/** Draws the blocks above the irreversible one as a tree that is indented only where it forks. */
export function drawForks(root: ForkView, nameOf: NameOf = shortId): string {
  const lines: string[] = [];
  drawRun(root, "", "", lines, nameOf);
  return lines.join("\n");
}

/** Draws a block and the blocks that follow it up to the next fork, then the branches there. */
function drawRun(start: ForkView, first: string, rest: string, lines: string[], nameOf: NameOf): void {
  let node = start;
  let prefix = first;
  for (;;) {
    lines.push(`${prefix}${forkText(node, lines.length === 0, nameOf)}`);
    prefix = rest;
    const [only] = node.children;
    if (only === undefined || node.children.length > 1) break;
    node = only;
  }
  // The best branch, which is the longest in most cases, comes last.
  const children = node.children.toSorted((a, b) => Number(a.onBestChain) - Number(b.onBestChain));
  for (const [index, child] of children.entries()) {
    const isLast = index === children.length - 1;
    drawRun(child, `${rest}${isLast ? "└─ " : "├─ "}`, `${rest}${isLast ? "   " : "│  "}`, lines, nameOf);
  }
}

function forkText(
  { height, id, view, producer, transactions, isHead, invalid }: ForkView,
  isRoot: boolean,
  nameOf: NameOf,
): string {
  const marks = [
    isRoot ? colour("green", "irreversible") : "",
    isHead ? colour("cyan", "head") : "",
    invalid === undefined ? "" : colour("red", `invalid: ${printable(invalid)}`),
  ].filter((mark) => mark !== "");
  const text = `${height}  ${shortId(id)}  view ${view}  by ${nameOf(producer)}  ${transactions} tx`;
  return marks.length === 0 ? text : `${text}  ${marks.join(", ")}`;
}
