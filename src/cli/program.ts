/** The tree of all commands. Each folder declares its own commands in `commands.ts`. */
import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { VERSION } from "../node/release.ts";
import { redactSecrets } from "../system/displayText.ts";
import { addAllCommands } from "./actions.ts";
import { printCompletion } from "./completion.ts";
import type { ExitStatus } from "./error.ts";
import { ALIAS_PREFIX, formatExamples } from "./flags.ts";
import { colourize } from "./terminal.ts";

/**
 * Builds the commander program with all commands.
 * @param finish receives the exit status of the command that has run
 */
export function makeProgram(finish: (status: ExitStatus) => void): Command {
  const program = new Command("cairn")
    .description("A permissioned blockchain node with Raft, VSR or BFT consensus.")
    .version(VERSION)
    .exitOverride()
    .showHelpAfterError("(add --help to see the usage)")
    .showSuggestionAfterError()
    .configureOutput({
      outputError: (text, write) =>
        write(colourize("red", redactSecrets(text).replace(/^(error: unknown option '[^=\n]*)=.*/, "$1'"))),
    })
    .addHelpText("after", HELP);
  addAllCommands(program, finish);
  program
    .command("completion")
    .description("print a shell completion script")
    .argument("<shell>", "bash")
    .addHelpText(...formatExamples("cairn completion bash > ~/.local/share/bash-completion/completions/cairn"))
    .action((shell: string) => printCompletion(shell, program));
  program.command("version", { hidden: true }).description(`${ALIAS_PREFIX}cairn --version`);
  program.command("sim").description("run the simulator: cairn sim --help").allowUnknownOption();
  program.command("bench").description("run benchmarks: cairn bench --help").allowUnknownOption();
  program.helpCommand("help [command]", "print the help of a command");
  return groupCommandsForHelp(program);
}

/** The commands grouped by task, in the order in which `--help` lists them. */
const HELP_GROUPS: Readonly<Record<string, string>> = {
  "Try it:": "devnet kv status",
  "Found or join a chain:": "member found join init testnet keys",
  "Run and monitor a node:": "start wait doctor config peers routes blocks",
  "Govern a chain:": "producers followers code",
  "Write an application:": "new dev clock call query console pack freeze",
  "Read, prove and copy:": "tx collections documents inspect audit follow",
  "Back up and recover:": "backup snapshot import recover",
  "Other commands:": "sim bench completion help",
};

function groupCommandsForHelp(program: Command): Command {
  const places = Object.entries(HELP_GROUPS).flatMap(([group, names]) =>
    names.split(" ").map((name) => ({ group, name })),
  );
  const getHelpPosition = (command: CommandUnknownOpts): number =>
    places.findIndex(({ name }) => name === command.name());
  // commander lists groups and commands in the order of this array.
  const commands = program.commands as Command[];
  commands.sort((a, b) => getHelpPosition(a) - getHelpPosition(b));
  for (const command of program.createHelp().visibleCommands(program))
    command.helpGroup(places[getHelpPosition(command)]?.group ?? "Commands:");
  return program.configureHelp({ subcommandTerm: (command) => command.name() });
}

const HELP = `
A duration is a whole number with a unit: 500ms, 30s, 5m, 12h or 7d.
Exit status: 0 success; 1 refused, not found or not verified; 2 wrong usage; 3 a node or file is unavailable.

Examples:
  cairn devnet                      run a cluster of five nodes on this machine
  cairn kv put greeting hello       write to it, from another terminal
  cairn kv get greeting
  cairn status                      show the health of a node
  cairn inspect devnet/node0 forks  inspect a node's directory`;
