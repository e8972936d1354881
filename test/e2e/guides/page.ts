/** Reads the code blocks of a page of docs/guides. */
import { readFileSync } from "node:fs";

export interface Block {
  /** The nearest heading above the block. */
  readonly heading: string;
  /** The word after the opening fence. Shell blocks have `sh`, or `console` if they show output, too. */
  readonly language: string;
  readonly text: string;
}

export interface Command {
  /** A command, or a comment that has a line of its own. */
  readonly line: string;
  /** The lines that a `console` block shows as the output of the command. */
  readonly shown: readonly string[];
}

/** @param name of the guide's file, without `.md` */
export function readGuide(name: string): string {
  return readFileSync(new URL(`../../../docs/guides/${name}.md`, import.meta.url), "utf8");
}

export function blocksOf(page: string): Block[] {
  let heading = "";
  return [...page.matchAll(/^#+ ([^\n]+)$|^( *)```(\w*)\n(.*?)^ *```$/gms)].flatMap(
    ([, title, indent = "", language = "", text = ""]) => {
      if (title === undefined)
        return [{ heading, language, text: text.replaceAll(new RegExp(`^${indent}`, "gm"), "") }];
      heading = title;
      return [];
    },
  );
}

/** Returns the commands of a shell block, and nothing for other blocks. An indented line continues a command. */
export function commandsOf({ language, text }: Block): Command[] {
  if (language === "sh")
    return text
      .trim()
      .split(/\n+(?=\S)/)
      .map((line) => ({ line, shown: [] }));
  if (language !== "console") return [];
  return text
    .split(/^(?:\$ |(?=# ))/m)
    .filter((part) => part !== "")
    .map((part) => {
      // Output can be indented, too, so here only a backslash continues a command.
      const [line = "", ...shown] = part.trimEnd().split(/(?<!\\)\n/);
      return { line, shown };
    });
}

/** These parts of a line differ from run to run, so each is replaced by a placeholder, in this order. */
const VARYING: readonly (readonly [name: string, pattern: RegExp, placeholder: string])[] = [
  ["absolute paths", /(?<=^|[\s[(])\/[\w./-]+/g, "/"],
  ["hashes, keys and fingerprints", /\b(?:[0-9a-f]{8,}|(?:[0-9a-f]{5}-)+[0-9a-f]{5})\b/g, "0"],
  ["numbers, also in times, ports and names", /(?:(?<= )[+-])?\d+(?:\.\d+)*/g, "0"],
  ["units", /\b0 (?:ms|s|min|h|bytes|[kMG]B)\b/g, "0 unit"],
  ["lists of numbered nodes, such as signers", /\bnode0(?: 0)?(?:, node0(?: 0)?)+\b/g, "node0"],
  ["the verdict of `cairn status`, which a slow disk changes", /^health {2}.*/g, "health"],
  ["spacing", /\s+/g, " "],
];

/**
 * Tells whether any line of the output is the shown line, so neither the order of lines nor further lines matter. Words must
 * be equal, except for the parts in `VARYING`, and `...` stands for any text.
 */
export function hasLine(output: string, shown: string): boolean {
  const plain = (line: string): string =>
    VARYING.reduce((text, [, pattern, placeholder]) => text.replaceAll(pattern, placeholder), line).trim();
  const parts = plain(shown).split(/ ?\.\.\. ?/);
  const pattern = new RegExp(`^${parts.map((part) => part.replaceAll(/[^\w ]/g, "\\$&")).join(".*")}$`);
  return shown.trim() === "" || output.split("\n").some((line) => pattern.test(plain(line)));
}
