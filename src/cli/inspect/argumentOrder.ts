/** Reorders `cairn inspect WHERE blocks`, because commander requires a subcommand directly after its parent command. */
import { existsSync } from "node:fs";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { Failure } from "../../system/failure.ts";

/**
 * Moves the subcommand to the front of the arguments after `cairn inspect`. Flags may appear anywhere. Throws a usage
 * error if the user wrote the subcommand before the node.
 */
export function moveSubcommandFirst(words: readonly string[], { commands }: CommandUnknownOpts): string[] {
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
  const isCommand = (word: string | undefined): boolean => commands.some((each) => each.name() === word);
  if (what !== undefined) {
    const [first, second] = [words[where as number], words[what] as string];
    if (isCommand(second) || !isCommand(first)) return [second, ...words.toSpliced(what, 1)];
    if (wantsHelp) return [first as string, "--help"];
    throw new Failure("invalid", `the node comes before the command: cairn inspect ${second} ${first}`);
  }
  if (where === undefined || wantsHelp) return [...words];
  // A lone operand is the node, also if its directory has the name of a subcommand.
  const only = words[where] as string;
  if (isCommand(only) && !existsSync(only))
    throw new Failure("invalid", `name a node's directory or URL before the command: cairn inspect WHERE ${only}`);
  return ["summary", ...words];
}
