/** Reads a key file's passphrase from the file in CAIRN_PASSPHRASE_FILE, or else from the terminal. */
import { err, ok, type Result } from "../../../base/result.ts";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { type FileEncoding, getFileEncoding } from "../../../base/fileText.ts";
import { readHiddenKeys } from "../../system/controllingTerminal.ts";
import { describeReadError } from "../../system/systemError.ts";
import { type FirstLine, readFirstLine } from "../../system/textFile.ts";

export const PASSPHRASE_VARIABLE = "CAIRN_PASSPHRASE_FILE";

/** OpenSSL reads at most this much of a passphrase. */
const PASSPHRASE_MAX_BYTES = 1023;
const KEY_CODES = { interrupt: 3, end: 4, backspace: 8, newline: 10, enter: 13, eraseLine: 21, delete: 127 } as const;

/** Gives the passphrase of a key file, or says why there is none. */
export type PassphraseSource = (keyFile: string) => Result<Uint8Array, string>;

export const readUserPassphrase: PassphraseSource = (keyFile) => {
  const file = process.env[PASSPHRASE_VARIABLE];
  return file ? readPassphrase(file, "open") : promptPassphrase(`Passphrase of ${keyFile}: `);
};

/** Reads the passphrase for a key file that is about to be written. On a terminal, prompts twice to confirm it. */
export function readNewPassphrase(
  keyFile: string,
  file = process.env[PASSPHRASE_VARIABLE],
): Result<Uint8Array, string> {
  if (file) return readPassphrase(file, "encrypt");
  const first = promptPassphrase(`New passphrase of ${keyFile}: `);
  if (!first.ok) return first;
  const second = promptPassphrase("The same again: ");
  return !second.ok || Buffer.compare(first.value, second.value) === 0 ? second : err("the two passphrases differ");
}

/** Cache of passphrase files, because a pipe can be read only once, and a command may open several keys. */
const passphraseCache = new Map<string, FirstLine>();
const rawLines = new WeakMap<Uint8Array, Uint8Array>();

/** Reads a passphrase from the first line of a file. A line that is not text is used as raw bytes. */
function readPassphrase(file: string, purpose: "open" | "encrypt"): Result<Uint8Array, string> {
  let line: FirstLine;
  try {
    line = passphraseCache.get(file) ?? readFirstLine(file, 4 * PASSPHRASE_MAX_BYTES, getPassphraseEncoding);
  } catch (error) {
    return err(describeReadError(file, error));
  }
  const { text, raw } = line;
  const what = `the first line of ${file}`;
  const asTyped = validatePassphrase(text === undefined ? raw : Buffer.from(text), what);
  const passphrase = asTyped.ok || purpose === "encrypt" ? asTyped : validatePassphrase(raw, what);
  if (!passphrase.ok) return passphrase;
  passphraseCache.set(file, line);
  if (Buffer.compare(raw, passphrase.value) !== 0) rawLines.set(passphrase.value, raw);
  return passphrase;
}

/**
 * Unlike other files, a passphrase file counts as UTF-16 if just one of its first two bytes is zero. Stored keys are
 * encrypted with the text that this gives, also where the file has random bytes, so the rule can never change.
 */
function getPassphraseEncoding(bytes: Uint8Array): FileEncoding {
  const [first, second] = bytes;
  if (second === undefined || (first === 0) === (second === 0)) return getFileEncoding(bytes);
  return first === 0 ? "utf-16be" : "utf-16le";
}

/**
 * Lists the passphrase variants to try. OpenSSL and release 0.4.0 encrypt with the raw bytes of the file's line,
 * including any byte order mark and carriage return.
 */
export function listPassphraseEncodings(passphrase: Uint8Array): Uint8Array[] {
  const raw = rawLines.get(passphrase);
  // Systems differ in whether they write "ä" as one code point or as two.
  const text = fromUtf8(passphrase);
  const spellings = text === undefined ? [] : [text.normalize("NFC"), text.normalize("NFD")];
  return [passphrase, ...(raw ? [raw] : []), ...spellings.filter((each) => each !== text).map((each) => utf8(each))];
}

/** Asks on the controlling terminal, without echo, so that standard input stays free for data. */
function promptPassphrase(prompt: string): Result<Uint8Array, string> {
  let line: number[] | undefined;
  try {
    line = applyLineEditing(readHiddenKeys(prompt));
  } catch {
    return err(`there is no terminal to ask for the passphrase; put it into a file, and set ${PASSPHRASE_VARIABLE}`);
  }
  return line === undefined ? err("no passphrase was given") : validatePassphrase(line, "the passphrase");
}

/** Turns keystrokes into a line, with backspace and Ctrl-U applied; undefined after Ctrl-C or Ctrl-D. */
function applyLineEditing(keys: Iterable<number>): number[] | undefined {
  const line: number[] = [];
  for (const key of keys) {
    if (key === KEY_CODES.enter || key === KEY_CODES.newline) return line;
    if (key === KEY_CODES.interrupt || key === KEY_CODES.end) break;
    if (key === KEY_CODES.eraseLine) line.length = 0;
    else if (key === KEY_CODES.backspace || key === KEY_CODES.delete) {
      const lastCharacter = line.findLastIndex((byte) => (byte & 0xc0) !== 0x80);
      line.length = Math.max(0, lastCharacter);
    } else if (line.length <= PASSPHRASE_MAX_BYTES) line.push(key);
  }
  return undefined;
}

function validatePassphrase(line: ArrayLike<number>, what: string): Result<Uint8Array, string> {
  if (line.length === 0) return err(`${what} is empty`);
  return line.length > PASSPHRASE_MAX_BYTES
    ? err(`${what} is longer than ${PASSPHRASE_MAX_BYTES} bytes`)
    : ok(Uint8Array.from(line));
}
