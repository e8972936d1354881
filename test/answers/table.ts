/** The table of answers as text. Each line is a cell: `question | situation | answer`. */

/** Answers by `question | situation`. */
export type Table = Map<string, string>;

export function formatTable(table: Table): string {
  return [...table].map(([cell, answer]) => `${cell} | ${answer}\n`).join("");
}

export function parseTable(text: string): Table {
  const lines = text.trim().split("\n");
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(" | ")), line.split(" | ").at(-1)]));
}
