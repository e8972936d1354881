/** Compares two texts line by line, and formats the result as the hunks of a unified diff. */
import { structuredPatch, type StructuredPatchHunk } from "diff";

/** Number of unchanged lines that are shown before and after a change. */
const CONTEXT_LINES = 3;
/** Number of added and removed lines up to which a shortest diff is searched, whose time grows with their square. */
const EDITS_MAX = 4_000;

/**
 * Lists the lines of a diff, which is empty for equal texts. Each begins with "@@", " ", "-" or "+". If the texts differ
 * in too many lines, it removes all of one and adds all of the other.
 */
export function diffLines(before: string, after: string): string[] {
  const options = { context: CONTEXT_LINES, maxEditLength: EDITS_MAX };
  const hunks = structuredPatch("", "", before, after, "", "", options)?.hunks ?? [replaceAllLines(before, after)];
  return hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
    `@@ -${formatRange(oldStart, oldLines)} +${formatRange(newStart, newLines)} @@`,
    ...lines,
  ]);
}

function replaceAllLines(before: string, after: string): StructuredPatchHunk {
  const [removed, added] = [markLines("-", before), markLines("+", after)];
  return { oldStart: 1, oldLines: removed.length, newStart: 1, newLines: added.length, lines: [...removed, ...added] };
}

function markLines(mark: string, text: string): string[] {
  const lines = text === "" ? [] : text.replace(/\n$/, "").split("\n");
  return lines.map((line) => mark + line);
}

/** An empty range names the line before it. */
function formatRange(start: number, count: number): string {
  return `${count === 0 ? start - 1 : start},${count}`;
}
