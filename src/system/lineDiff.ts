/** Compares two texts line by line, and formats the result as the hunks of a unified diff. */
import { diff } from "node:util";

export type DiffLine = readonly [mark: " " | "-" | "+", text: string];

/** Number of unchanged lines that are shown before and after a change. */
const CONTEXT_LINES = 3;
/** Number of lines of both texts up to which a shortest diff is searched, whose memory grows with their square. */
const SEARCHED_LINES_MAX = 6_000;

/** Lists the lines of both texts. If their differing parts are very long, one replaces the other in whole. */
export function diffLines(before: string, after: string): DiffLine[] {
  const [old, next] = [toLines(before), toLines(after)];
  const shortest = Math.min(old.length, next.length);
  let [head, tail] = [0, 0];
  while (head < shortest && old[head] === next[head]) head++;
  while (head + tail < shortest && old.at(-1 - tail) === next.at(-1 - tail)) tail++;
  const [removed, added] = [old.slice(head, old.length - tail), next.slice(head, next.length - tail)];
  const mark = (sign: DiffLine[0], lines: readonly string[]) => lines.map((text): DiffLine => [sign, text]);
  const changed =
    removed.length > 0 && added.length > 0 && removed.length + added.length <= SEARCHED_LINES_MAX
      ? diff(removed, added).map(([side, text]): DiffLine => [side === 0 ? " " : side === 1 ? "-" : "+", text])
      : [...mark("-", removed), ...mark("+", added)];
  return [...mark(" ", old.slice(0, head)), ...changed, ...mark(" ", old.slice(old.length - tail))];
}

function toLines(text: string): string[] {
  return text === "" ? [] : text.replace(/\n$/, "").split("\n");
}

export function formatHunks(lines: readonly DiffLine[]): string[] {
  const hunks: { readonly old: number; readonly next: number; readonly lines: DiffLine[] }[] = [];
  let [old, next, wasShown] = [0, 0, false];
  for (const [at, line] of lines.entries()) {
    const around = lines.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1);
    const isShown = around.some(([mark]) => mark !== " ");
    if (isShown && !wasShown) hunks.push({ old, next, lines: [] });
    if (isShown) hunks.at(-1)?.lines.push(line);
    wasShown = isShown;
    if (line[0] !== "+") old++;
    if (line[0] !== "-") next++;
  }
  return hunks.flatMap((hunk) => {
    const formatRange = (linesBefore: number, otherMark: string): string => {
      const { length } = hunk.lines.filter(([mark]) => mark !== otherMark);
      return `${linesBefore + Math.min(length, 1)},${length}`;
    };
    const header = `@@ -${formatRange(hunk.old, "+")} +${formatRange(hunk.next, "-")} @@`;
    return [header, ...hunk.lines.map((line) => line.join(""))];
  });
}
