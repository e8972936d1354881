/** The terminal of the process, which the user sees and types on even if the standard streams are redirected. */
import { spawnSync } from "node:child_process";
// oxlint-disable-next-line no-restricted-imports -- This file reads the terminal.
import { closeSync, openSync, readSync } from "node:fs";
import { isatty, ReadStream, WriteStream } from "node:tty";
import { escapeKeepingColours } from "./displayText.ts";

/**
 * This program copies keystrokes up to Enter, Ctrl-C or Ctrl-D. It takes one byte at a time, so that it leaves later lines
 * for the next prompt.
 */
const CONSOLE_READER = `
  const callback = (_, byte) => {
    fs.writeSync(1, byte);
    if ([3, 4, 10, 13].includes(byte[0])) process.exit();
  };
  new tty.ReadStream(0, { onread: { buffer: Buffer.alloc(1), callback } }).setRawMode(true).resume();`;

/** Windows has a device for each direction, and sets its mode only if it is open for both. */
function openTerminal(device: "CONIN$" | "CONOUT$"): number {
  if (process.platform !== "win32") return openSync("/dev/tty", "r+");
  // Services and CI jobs have a console that nobody sees, so a prompt there would wait for ever.
  if (![0, 1, 2].some((stream) => isatty(stream))) throw new Error("no standard stream is a console");
  return openSync(`\\\\.\\${device}`, "r+");
}

/** A process loses its terminal when that closes, or when the session's first shell exits. */
export function hasTerminal(): boolean {
  try {
    closeSync(openTerminal("CONIN$"));
    return true;
  } catch {
    return false;
  }
}

/** Writes text with its control characters escaped. Throws if there is no terminal. */
export function writeToTerminal(text: string): void {
  const screen = new WriteStream(openTerminal("CONOUT$")).on("error", () => undefined);
  screen.write(escapeKeepingColours(text));
  screen.destroy();
}

/**
 * Shows a prompt, and yields the keystrokes of one line as bytes, without echo. The caller stops at the end of the line.
 * Throws if there is no terminal.
 */
export function* readHiddenKeys(prompt: string): Generator<number> {
  // The stream makes its descriptor non-blocking, so a second descriptor reads the input.
  const mode = new ReadStream(openTerminal("CONIN$")).setRawMode(true);
  const keyboard = openTerminal("CONIN$");
  try {
    writeToTerminal(prompt);
    yield* process.platform === "win32" ? readConsole(keyboard) : readByteByByte(keyboard);
  } finally {
    closeSync(keyboard);
    mode.setRawMode(false).destroy();
    writeToTerminal("\n");
  }
}

function* readByteByByte(keyboard: number): Generator<number> {
  const byte = Buffer.alloc(1);
  while (readSync(keyboard, byte) === 1) yield byte.readUInt8();
}

/**
 * A plain read of a Windows console gives its code page, which spells "ö" differently and turns "密" into "?". Only a
 * stream gives UTF-8. Streams are asynchronous, so another process reads one.
 */
function readConsole(keyboard: number): Uint8Array {
  const { stdout, error } = spawnSync(process.execPath, ["--eval", CONSOLE_READER], {
    stdio: [keyboard, "pipe", "inherit"],
    env: {},
  });
  if (error !== undefined) throw error;
  return stdout;
}
