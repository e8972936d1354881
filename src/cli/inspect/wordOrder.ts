/** Users write `cairn inspect WHERE blocks`, but commander finds a subcommand only directly after its command. */
import type { CommandUnknownOpts } from "@commander-js/extra-typings";

/** Moves the subcommand to the front of the words that follow `cairn inspect`. Flags may stand anywhere among them. */
export function subcommandFirst(words: readonly string[], { commands }: CommandUnknownOpts): string[] {
  const withValue = new Set(
    commands.flatMap(({ options }) => options.flatMap((each) => (each.required ? each.long : []))),
  );
  const operands: number[] = [];
  let [wantsHelp, areFlagsOver] = [false, false];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as string;
    if (areFlagsOver || !/^-\D/.test(word)) operands.push(at);
    else if (word === "--") areFlagsOver = true;
    else if (withValue.has(word)) at++;
    else wantsHelp ||= word === "--help" || word === "-h";
  }
  const [where, what] = operands;
  if (what !== undefined) return [words[what] as string, ...words.toSpliced(what, 1)];
  // A single operand is a node, even if its directory has the name of a subcommand. Only help needs no node.
  return where === undefined || wantsHelp ? [...words] : ["summary", ...words];
}
