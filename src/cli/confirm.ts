/** Asks the user to confirm a step that cannot be undone, such as a signature. */
import { fstatSync } from "node:fs";
import { createInterface } from "node:readline";
import { hasTerminal, writeToTerminal } from "../system/controllingTerminal.ts";
import { escapeKeepingColours } from "../system/displayText.ts";
import { Failure } from "../system/failure.ts";
import { print } from "./terminal.ts";

export interface ConfirmFlags {
  readonly yes?: boolean;
  readonly json?: boolean;
}

/** An open pipe that is silent for this long counts as empty input, since scripts inherit pipes that nobody closes. */
const PIPE_TIMEOUT_MS = 10_000;
/** Shorter timeout for a socket as standard input: a parent process leaves it open, but writes any answer at once. */
const SOCKET_TIMEOUT_MS = 250;

/** Prints the text to be confirmed. Also writes it to the terminal if standard output is JSON or redirected. */
export function printBeforeConfirm(text: string, { yes, json }: ConfirmFlags): void {
  if (json !== true) print(text);
  if (yes !== true && process.stdin.isTTY && (json === true || !process.stdout.isTTY)) showToUser(`${text}\n`);
}

/**
 * Asks for confirmation, and throws a Failure (exit status 1) if declined. `--yes` confirms, as does empty input from
 * a script.
 * @param refusal the error message if declined, such as "nothing was signed"
 * @param isExplicit if true, empty input does not confirm
 */
export async function confirm(
  question: string,
  refusal: string,
  { yes }: ConfirmFlags,
  isExplicit = false,
): Promise<void> {
  if (yes === true) return;
  const prompt = `${question} [y/N] `;
  const answer = await (process.stdin.isTTY ? readTerminalAnswer(prompt) : readPipedAnswer(prompt, isExplicit));
  if (answer === undefined ? !isExplicit : /^y(?:es)?$/i.test(answer.trim())) return;
  const why = answer === undefined ? "this step needs an answer" : "standard input does not say yes";
  throw new Failure("refused", process.stdin.isTTY ? refusal : `${refusal}: ${why}; in a script, add --yes`);
}

/** Reads an answer from the terminal. Ctrl-D is an empty answer. */
function readTerminalAnswer(prompt: string): Promise<string> {
  const lines = createInterface({ input: process.stdin, terminal: false });
  showToUser(prompt);
  return new Promise<string>((resolve) => lines.once("line", resolve).once("close", () => resolve(""))).finally(() =>
    lines.close(),
  );
}

/** Reads the first line of standard input, or as much of it as arrives; undefined if nothing arrives. */
function readPipedAnswer(prompt: string, isExplicit: boolean): Promise<string | undefined> {
  const { stdin } = process;
  if (!stdin.readable) return Promise.resolve(undefined);
  // On Windows, Node.js reports no descriptor as a pipe, and a late "no" must not pass for empty input.
  const isPipe = process.platform === "win32" || fstatSync(0).isFIFO();
  return new Promise((resolve) => {
    let text: string | undefined;
    const end = (): void => {
      for (const timer of timers) clearTimeout(timer);
      stdin.destroy();
      resolve(text?.split("\n")[0]);
    };
    // Prompt on a silent pipe too, because a person may be at the other end, as with `ssh HOST cairn ...`.
    const otherwise = `Without an answer in ${PIPE_TIMEOUT_MS / 1000} s, the command ${isExplicit ? "ends" : "goes on"}.`;
    const timers = [setTimeout(end, isPipe ? PIPE_TIMEOUT_MS : SOCKET_TIMEOUT_MS)];
    if (isPipe)
      timers.push(
        setTimeout(() => process.stderr.write(escapeKeepingColours(`${otherwise}\n${prompt}\n`)), SOCKET_TIMEOUT_MS),
      );
    stdin.once("end", end).once("error", end);
    stdin.on("data", (chunk: Buffer) => {
      text = (text ?? "") + chunk.toString("latin1");
      if (text.includes("\n") || text.length > "yes\r".length) end();
    });
  });
}

/** Writes to the user's terminal, even if the command's output is redirected. */
function showToUser(text: string): void {
  if (!process.stderr.isTTY && hasTerminal()) writeToTerminal(text);
  else process.stderr.write(escapeKeepingColours(text));
}
