/** Compares two texts line by line, and formats the result as the hunks of a unified diff. */
import { diff } from "node:util";

export type DiffLine = readonly [mark: " " | "-" | "+", text: string];

/** Number of unchanged lines that are shown before and after a change. */
const CONTEXT_LINES = 3;
/** Number of lines of both texts up to which a shortest diff is searched, whose memory grows with their square. */
const SEARCHED_LINES_MAX = 6_000;

/** Lists the lines of both texts. */
export function diffLines(before: string, after: string): DiffLine[] {
  return compareLines(toLines(before), toLines(after));
}

function compareLines(old: readonly string[], next: readonly string[]): DiffLine[] {
  const shortest = Math.min(old.length, next.length);
  let [head, tail] = [0, 0];
  while (head < shortest && old[head] === next[head]) head++;
  while (head + tail < shortest && old.at(-1 - tail) === next.at(-1 - tail)) tail++;
  const changed = compareDifferingLines(old.slice(head, old.length - tail), next.slice(head, next.length - tail));
  return [...mark(" ", old.slice(0, head)), ...changed, ...mark(" ", old.slice(old.length - tail))];
}

/** Cuts long texts in two at a line that both have, so that each search stays short. */
function compareDifferingLines(old: readonly string[], next: readonly string[]): DiffLine[] {
  const places = Map.groupBy(next.keys(), (at) => next[at]);
  const shared = [...old.keys()].filter((at) => places.has(old[at]));
  if (shared.length === 0) return [...mark("-", old), ...mark("+", next)];
  if (old.length + next.length <= SEARCHED_LINES_MAX)
    return diff(old, next).map(([side, text]): DiffLine => [side === 0 ? " " : side === 1 ? "-" : "+", text]);
  const unique = shared.filter((at) => places.get(old[at])?.length === 1);
  const candidates = unique.length > 0 ? unique : shared;
  const cut = candidates[candidates.length >> 1] as number;
  const distance = (at: number): number => Math.abs(at - cut);
  const match = (places.get(old[cut]) as number[]).reduce((best, at) => (distance(at) < distance(best) ? at : best));
  return [
    ...compareLines(old.slice(0, cut), next.slice(0, match)),
    [" ", old[cut] as string],
    ...compareLines(old.slice(cut + 1), next.slice(match + 1)),
  ];
}

function mark(sign: DiffLine[0], lines: readonly string[]): DiffLine[] {
  return lines.map((text) => [sign, text]);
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
