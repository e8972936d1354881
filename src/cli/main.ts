/** Entry point of the command `cairn`: parses the command line, and turns errors into an exit status. */
import { type Command, CommanderError } from "@commander-js/extra-typings";
import { hideSecrets } from "../system/shownText.ts";
import { messageOf } from "../system/systemError.ts";
import { CliError, EXIT, type ExitStatus, toCliError } from "./error.ts";
import { subcommandFirst } from "./inspect/wordOrder.ts";
import { makeProgram } from "./program.ts";
import { endWithOutput, printError } from "./terminal.ts";

/** Commands that read their arguments themselves. They are tools, so no other file of the product loads them. */
const TOOLS: Readonly<Record<string, () => Promise<{ run(argv: string[]): Promise<number> }>>> = {
  sim: () => import("../../tools/sim/command.ts"),
  bench: () => import("../../tools/bench/command.ts"),
};

/** Runs a command line, without the program's own name. Resolves with the exit status; never rejects. */
export async function main(argv: readonly string[]): Promise<number> {
  endWithOutput();
  try {
    refuseUnreadable(argv);
    const [first = "", ...rest] = argv;
    if (Object.hasOwn(TOOLS, first)) return await (await TOOLS[first]!()).run(rest);
    refuseSynonym(first, rest[0]);
    let status: ExitStatus = EXIT.ok;
    const program = makeProgram((ended) => (status = ended));
    await program.parseAsync(forCommander(argv, program), { from: "user" });
    return status;
  } catch (error) {
    return statusOfError(error);
  }
}

/** Rewrites the command lines that commander cannot read as they are. */
function forCommander(argv: readonly string[], { commands }: Command): readonly string[] {
  const [first, ...rest] = argv;
  if (first === "version" || first === "-v") return ["--version"];
  const command = commands.find((each) => each.name() === first);
  return command?.name() === "inspect" ? ["inspect", ...subcommandFirst(rest, command)] : argv;
}

/** Refuses arguments that are not UTF-8: Node puts a U+FFFD for each wrong byte, so two keys would become one. */
function refuseUnreadable(argv: readonly string[]): void {
  const unreadable = argv.find((text) => text.includes("\ufffd"));
  if (unreadable === undefined) return;
  const what = `${JSON.stringify(unreadable)} has bytes that are not UTF-8`;
  throw new CliError(EXIT.usage, `${what}; use a UTF-8 locale (LANG=C.UTF-8), or tx submit with {"base64url": ...}`);
}

/** Names that other key-value stores use for our commands. Their spelling is too different for a suggestion. */
const SYNONYMS: Readonly<Record<string, string>> = {
  set: "put",
  del: "delete",
  remove: "delete",
  rm: "delete",
  ls: "list",
};

function refuseSynonym(group: string, word = ""): void {
  if (group !== "kv" || !Object.hasOwn(SYNONYMS, word)) return;
  throw new CliError(EXIT.usage, `there is no cairn kv ${word}; did you mean cairn kv ${SYNONYMS[word]}?`);
}

function statusOfError(error: unknown): number {
  const expected = toCliError(error);
  if (expected !== undefined) {
    for (const line of hideSecrets(expected.message).split("\n")) printError(`cairn: ${line}`);
    return expected.status;
  }
  // commander has printed what is wrong. --help and --version end with an error, too, but nothing is wrong then.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  printError(`cairn: internal error: ${error instanceof Error ? (error.stack ?? error.message) : messageOf(error)}`);
  return EXIT.unreachable;
}
