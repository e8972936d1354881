/** Prints command output as text or JSON, and handles errors of the output streams. */
import { styleText } from "node:util";
import { indentJson } from "../../base/indentedJson.ts";
import { ignoreStreamErrors } from "../system/logOutput.ts";
import { escapeKeepingColours } from "../system/displayText.ts";
import { getSystemErrorCode, describeWriteError } from "../system/systemError.ts";
import { EXIT, type ExitStatus } from "./error.ts";

/** The styles whose codes `escapeKeepingColours` lets through. */
type Style = "bold" | "dim" | "red" | "green" | "yellow" | "cyan";

/** Prints to standard output, with control characters escaped. */
export function print(text: string): void {
  process.stdout.write(`${escapeKeepingColours(text)}\n`);
}

/**
 * Maximum length of JSON that is pretty-printed. Indentation can quadruple the length, which could exceed V8's string
 * limit.
 */
const INDENTED_LENGTH_MAX = 32 * 1024 * 1024;

export function formatJson(value: unknown): string {
  const plain = JSON.stringify(value ?? null);
  return plain.length > INDENTED_LENGTH_MAX ? plain : indentJson(value);
}

export function printJson(value: unknown): void {
  print(formatJson(value));
}

/**
 * Prints a value as JSON with `--json`, and otherwise as text.
 * @returns exit status 0
 */
export function printResult<T>(
  { json }: { readonly json?: boolean | undefined },
  value: T,
  textOf: (value: T) => string,
): ExitStatus {
  if (json) printJson(value);
  else print(textOf(value));
  return EXIT.ok;
}

export function printError(text: string): void {
  process.stderr.write(`${escapeKeepingColours(text)}\n`);
}

export function colourize(style: Style, text: string): string {
  return styleText(style, text);
}

/** Formats a table whose columns are as wide as their widest cell. Rows have as many cells as the head. */
export function formatTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  // The last column is not padded, because one long receipt or value there would lengthen every row.
  const widths = head
    .slice(0, -1)
    .map((title, column) => rows.reduce((most, row) => Math.max(most, row[column]?.length ?? 0), title.length));
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .trimEnd();
  return [colourize("bold", line(head)), ...rows.map(line)].join("\n");
}

/** Formats pairs of a name and a value as two aligned columns. */
export function formatFields(entries: readonly (readonly [name: string, value: string])[]): string {
  const width = Math.max(...entries.map(([name]) => name.length));
  return entries.map(([name, value]) => `${name.padEnd(width)}  ${value}`).join("\n");
}

/** Formats a duration, such as 42 s, 3 min 5 s or 2 h 10 min. */
export function formatSeconds(seconds: number): string {
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  if (hours > 0) return `${hours} h ${minutes} min`;
  return minutes > 0 ? `${minutes} min ${Math.floor(seconds % 60)} s` : `${Math.ceil(seconds)} s`;
}

/**
 * Exits when standard output cannot be written: with success on a closed pipe (`cairn ... | head`), with an error
 * otherwise. Write errors on standard error are ignored.
 */
export function exitOnOutputError(): void {
  process.stderr.on("error", () => undefined);
  process.stdout.on("error", onOutputError);
}

/** Lets a command that runs long continue when nobody reads its output, or when the output cannot be written. */
export function ignoreOutputErrors(): void {
  process.stdout.off("error", onOutputError);
  for (const stream of [process.stdout, process.stderr]) ignoreStreamErrors(stream);
}

/**
 * Calls `stop` once both stdout and stderr are closed pipes, as when `ssh HOST cairn devnet` disconnects. A closed
 * terminal sends a signal instead.
 */
export function stopWhenPipesClose(stop: () => void): void {
  let isRead = true;
  const onClosed = (stream: NodeJS.WriteStream, then: () => void): void => {
    stream.on("error", (error) => {
      if (getSystemErrorCode(error) === "EPIPE") then();
    });
  };
  onClosed(process.stdout, () => {
    if (isRead) printError(`nothing reads standard output any more; to end the command: kill ${process.pid}`);
    isRead = false;
  });
  onClosed(process.stderr, () => {
    if (!isRead) stop();
  });
}

function onOutputError(error: Error): void {
  if (getSystemErrorCode(error) === "EPIPE") process.exit(EXIT.ok);
  printError(`cairn: ${describeWriteError("standard output", error)}`);
  process.exit(EXIT.unreachable);
}
