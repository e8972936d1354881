/** Entry point of the command `cairn`: parses the command line, and turns errors into an exit status. */
import { type Command, CommanderError, InvalidArgumentError } from "@commander-js/extra-typings";
import { redactSecrets, toPrintable } from "../system/displayText.ts";
import { getErrorMessage, getFirstError } from "../system/systemError.ts";
import { Failure } from "../system/failure.ts";
import { restrictNewFiles } from "../system/ownership.ts";
import { EXIT, EXIT_BY_KIND, type ExitStatus, toFailure } from "./error.ts";
import { moveSubcommandFirst } from "./inspect/argumentOrder.ts";
import { makeProgram } from "./program.ts";
import { exitOnOutputError, printError } from "./terminal.ts";

/** Subcommands that are developer tools and parse their own arguments. No other production code imports them. */
const TOOL_COMMANDS: Readonly<Record<string, () => Promise<{ run(argv: string[]): Promise<number> }>>> = {
  sim: () => import("../../tools/sim/command.ts"),
  bench: () => import("../../tools/bench/command.ts"),
};

/** Runs a command line, without the program's own name. Resolves with the exit status; never rejects. */
export async function main(argv: readonly string[]): Promise<number> {
  exitOnOutputError();
  try {
    assertUtf8Arguments(argv);
    const [first = "", ...rest] = argv;
    if (Object.hasOwn(TOOL_COMMANDS, first)) return await (await TOOL_COMMANDS[first]!()).run(rest);
    restrictNewFiles();
    rejectCommandSynonym(first, rest[0]);
    let status: ExitStatus = EXIT.ok;
    const program = makeProgram((ended) => (status = ended));
    await program.parseAsync(normalizeArguments(argv, program), { from: "user" });
    return status;
  } catch (error) {
    return reportCommandError(getFirstError(error));
  }
}

/**
 * Rewrites the word order of `inspect`, which commander cannot parse directly, and adds a default `list`. With its own
 * default command, commander would take a misspelt subcommand for an argument.
 */
function normalizeArguments(argv: readonly string[], { commands }: Command): readonly string[] {
  const [first, ...rest] = argv;
  if ((first === "requests" || first === "accounts") && /^(?:$|--(?!help$))/.test(rest[0] ?? ""))
    return [first, "list", ...rest];
  const command = commands.find((each) => each.name() === first);
  return command?.name() === "inspect" ? ["inspect", ...moveSubcommandFirst(rest, command)] : argv;
}

/**
 * Rejects arguments that are not valid UTF-8. Node.js replaces invalid bytes with U+FFFD, so distinct keys would
 * collide.
 */
function assertUtf8Arguments(argv: readonly string[]): void {
  const unreadable = argv.find((text) => text.includes("\ufffd"));
  if (unreadable === undefined) return;
  const what = `${JSON.stringify(unreadable)} has bytes that are not UTF-8`;
  throw new Failure("invalid", `${what}; use a UTF-8 locale (LANG=C.UTF-8), or tx submit with {"base64url": ...}`);
}

/**
 * Names that other key-value stores use for the `cairn kv` subcommands. They differ too much for commander's spelling
 * suggestions.
 */
const SYNONYMS: Readonly<Record<string, string>> = {
  set: "put",
  del: "delete",
  remove: "delete",
  rm: "delete",
  ls: "list",
};

function rejectCommandSynonym(group: string, word = ""): void {
  if (group !== "kv" || !Object.hasOwn(SYNONYMS, word)) return;
  throw new Failure("invalid", `there is no cairn kv ${word}; did you mean cairn kv ${SYNONYMS[word]}?`);
}

/** Errors repeat their input, and have no colours of their own. */
function escapeColours(line: string): string {
  return line.replaceAll("\x1b", toPrintable("\x1b"));
}

function reportCommandError(error: unknown): number {
  // commander prints this error only if a flag's parser throws it, and then throws another one.
  const expected = error instanceof InvalidArgumentError ? new Failure("invalid", error.message) : toFailure(error);
  if (expected !== undefined) {
    for (const line of redactSecrets(expected.message).split("\n")) printError(`cairn: ${escapeColours(line)}`);
    return EXIT_BY_KIND[expected.kind];
  }
  // commander has already printed the message. It also throws for --help and --version, with exit code 0.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  printError(
    `cairn: internal error: ${error instanceof Error ? (error.stack ?? error.message) : getErrorMessage(error)}`,
  );
  return EXIT.unreachable;
}
