/** The passphrase of a key file. It comes from the file that CAIRN_PASSPHRASE_FILE names, or else from the terminal. */
// oxlint-disable-next-line no-restricted-imports -- This file reads the terminal.
import { closeSync, openSync, readSync, writeSync } from "node:fs";
import { ReadStream } from "node:tty";
import { err, ok, type Result } from "../../../base/result.ts";
import { harmless } from "../../system/shownText.ts";
import { whyNotRead } from "../../system/systemError.ts";
import { type FirstLine, readFirstLine } from "../../system/textFile.ts";

export const PASSPHRASE_VARIABLE = "CAIRN_PASSPHRASE_FILE";

/** OpenSSL reads at most this much of a passphrase. */
const PASSPHRASE_MAX_BYTES = 1023;
const KEY = { interrupt: 3, end: 4, backspace: 8, newline: 10, enter: 13, eraseLine: 21, delete: 127 } as const;

/** Gives the passphrase of a key file, or says why there is none. */
export type PassphraseSource = (keyFile: string) => Result<Uint8Array, string>;

export const passphraseOfUser: PassphraseSource = (keyFile) => {
  const file = process.env[PASSPHRASE_VARIABLE];
  return file ? readPassphrase(file, "open") : typed(`Passphrase of ${keyFile}: `);
};

/** The passphrase for a file that is about to be written. A person types it twice. */
export function newPassphrase(keyFile: string, file = process.env[PASSPHRASE_VARIABLE]): Result<Uint8Array, string> {
  if (file) return readPassphrase(file, "encrypt");
  const first = typed(`New passphrase of ${keyFile}: `);
  if (!first.ok) return first;
  const second = typed("The same again: ");
  return !second.ok || Buffer.compare(first.value, second.value) === 0 ? second : err("the two passphrases differ");
}

/** Cache of passphrase files, because a pipe can be read only once, and a command may open several keys. */
const linesRead = new Map<string, FirstLine>();
const rawLines = new WeakMap<Uint8Array, Uint8Array>();

/** Reads a passphrase from the first line of a file. A line that is not text is used as raw bytes. */
function readPassphrase(file: string, purpose: "open" | "encrypt"): Result<Uint8Array, string> {
  let line: FirstLine;
  try {
    line = linesRead.get(file) ?? readFirstLine(file, 4 * PASSPHRASE_MAX_BYTES);
  } catch (error) {
    return err(whyNotRead(file, error));
  }
  const { text, raw } = line;
  const what = `the first line of ${file}`;
  const asTyped = checked(text === undefined ? raw : Buffer.from(text), what);
  const passphrase = asTyped.ok || purpose === "encrypt" ? asTyped : checked(raw, what);
  if (!passphrase.ok) return passphrase;
  linesRead.set(file, line);
  if (Buffer.compare(raw, passphrase.value) !== 0) rawLines.set(passphrase.value, raw);
  return passphrase;
}

/**
 * Lists the forms in which a passphrase may have encrypted a key. OpenSSL and release 0.4.0 take the raw bytes of a file's
 * line, with its byte order mark and carriage return.
 */
export function listPassphraseForms(passphrase: Uint8Array): Uint8Array[] {
  const raw = rawLines.get(passphrase);
  return raw === undefined ? [passphrase] : [passphrase, raw];
}

/** Asks on the controlling terminal, without echo, so that standard input stays free for data. */
function typed(prompt: string): Result<Uint8Array, string> {
  let mode: ReadStream;
  try {
    // A stream makes its descriptor non-blocking, so this one only switches the echo, and another one reads.
    mode = new ReadStream(openSync("/dev/tty", "r")).setRawMode(true);
  } catch {
    return err(`there is no terminal to ask for the passphrase; put it into a file, and set ${PASSPHRASE_VARIABLE}`);
  }
  try {
    return withOpen("/dev/tty", "r+", (terminal) => {
      writeSync(terminal, harmless(prompt));
      const line = editedLine(bytesOf(terminal));
      writeSync(terminal, "\r\n");
      return line === undefined ? err("no passphrase was given") : checked(line, "the passphrase");
    });
  } finally {
    mode.setRawMode(false).destroy();
  }
}

/** Turns keystrokes into a line, with backspace and Ctrl-U applied; undefined after Ctrl-C or Ctrl-D. */
function editedLine(keys: Iterable<number>): number[] | undefined {
  const line: number[] = [];
  for (const key of keys) {
    if (key === KEY.enter || key === KEY.newline) return line;
    if (key === KEY.interrupt || key === KEY.end) break;
    if (key === KEY.eraseLine) line.length = 0;
    else if (key === KEY.backspace || key === KEY.delete) {
      const lastCharacter = line.findLastIndex((byte) => (byte & 0xc0) !== 0x80);
      line.length = Math.max(0, lastCharacter);
    } else if (line.length <= PASSPHRASE_MAX_BYTES) line.push(key);
  }
  return undefined;
}

function checked(line: ArrayLike<number>, what: string): Result<Uint8Array, string> {
  if (line.length === 0) return err(`${what} is empty`);
  return line.length > PASSPHRASE_MAX_BYTES
    ? err(`${what} is longer than ${PASSPHRASE_MAX_BYTES} bytes`)
    : ok(Uint8Array.from(line));
}

function* bytesOf(descriptor: number): Generator<number> {
  const byte = Buffer.alloc(1);
  while (readSync(descriptor, byte) === 1) yield byte.readUInt8();
}

function withOpen<T>(file: string, flags: string, use: (descriptor: number) => T): T {
  const descriptor = openSync(file, flags);
  try {
    return use(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
