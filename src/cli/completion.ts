/** `cairn completion bash`: a script that completes commands and flags. */
import type { Command, CommandUnknownOpts } from "@commander-js/extra-typings";
import { Failure } from "../system/failure.ts";
import { print } from "./terminal.ts";

export function printCompletion(shell: string, program: Command): void {
  if (shell !== "bash") throw new Failure("invalid", `completion ${shell}: only bash is supported`);
  const cases = listCompletions(program).map(([path, words]) => `    "${path}") words="${words.join(" ")}" ;;`);
  print(`_cairn() {
  local path="" word words="" current="\${COMP_WORDS[COMP_CWORD]}"
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$word" in -*) ;; *) _cairn_words "$path $word" && path="$path $word" ;; esac
  done
  _cairn_words "$path"
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
  [[ \${#COMPREPLY[@]} -gt 0 ]] || mapfile -t COMPREPLY < <(compgen -f -- "$current")
}
_cairn_words() {
  case "$1" in
${cases.join("\n")}
    *) return 1 ;;
  esac
}
complete -o filenames -F _cairn cairn`);
}

/**
 * Lists the subcommands and flags of a command and of its descendants, by command path such as " kv put" ("" is the
 * root).
 */
function listCompletions(command: CommandUnknownOpts, path = ""): [path: string, words: string[]][] {
  const help = command.createHelp();
  // Leave out the `help` subcommand, which commander adds to every command group.
  const commands = help.visibleCommands(command).filter((each) => command.commands.includes(each));
  const options = help.visibleOptions(command).flatMap(({ long }) => long ?? []);
  const words = [...commands.map((each) => each.name()), ...options];
  return [[path, words], ...commands.flatMap((each) => listCompletions(each, `${path} ${each.name()}`))];
}
