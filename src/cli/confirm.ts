/** Asks the user to confirm a step that cannot be undone, such as a signature. */
import { createInterface } from "node:readline";
import { hasTerminal, writeToTerminal } from "../system/controllingTerminal.ts";
import { escapeKeepingColours } from "../system/displayText.ts";
import { Failure } from "../system/failure.ts";
import { print } from "./terminal.ts";

export interface ConfirmFlags {
  readonly yes?: boolean;
  readonly json?: boolean;
}

/** Prints the text to be confirmed. Also writes it to the terminal if standard output is JSON or redirected. */
export function printBeforeConfirm(text: string, { yes, json }: ConfirmFlags): void {
  if (json !== true) print(text);
  if (yes !== true && process.stdin.isTTY && (json === true || !process.stdout.isTTY)) showToUser(`${text}\n`);
}

/**
 * Asks for confirmation, and throws a Failure (exit status 1) unless `--yes` is given or a person types yes. Only a
 * terminal is asked, because scripts inherit pipes that nobody writes to or closes.
 * @param refusal the error message if declined, such as "nothing was signed"
 */
export async function confirm(question: string, refusal: string, { yes }: ConfirmFlags): Promise<void> {
  if (yes === true) return;
  if (!process.stdin.isTTY) {
    const remedy = "In a script, add --yes. To be asked, use a terminal, as with ssh -t or docker exec -it";
    throw new Failure("refused", `${refusal}: this step needs a yes, and standard input is not a terminal\n${remedy}`);
  }
  if (!/^y(?:es)?$/i.test((await readTerminalAnswer(`${question} [y/N] `)).trim()))
    throw new Failure("refused", refusal);
}

/** Reads an answer from the terminal. Ctrl-D is an empty answer. */
function readTerminalAnswer(prompt: string): Promise<string> {
  const lines = createInterface({ input: process.stdin, terminal: false });
  showToUser(prompt);
  return new Promise<string>((resolve) => lines.once("line", resolve).once("close", () => resolve(""))).finally(() =>
    lines.close(),
  );
}

/** Writes to the user's terminal, even if the command's output is redirected. */
function showToUser(text: string): void {
  if (!process.stderr.isTTY && hasTerminal()) writeToTerminal(text);
  else process.stderr.write(escapeKeepingColours(text));
}
