/** Reads text files in each encoding that editors write, and says where a file is in another one. */
import { readFileSync, statSync } from "node:fs";
import { fromUtf8 } from "../../base/bytes.ts";
import { fileText } from "../../base/fileText.ts";
import { Failure } from "./failure.ts";
import { messageOf, whyNotRead } from "./systemError.ts";

/** Throws the system's error, or one that says why the file is not text. */
export function readText(file: string, maxBytes = Number.POSITIVE_INFINITY): string {
  if (statSync(file).size > maxBytes) throw tooLong(maxBytes);
  return decodeText(readFileSync(file), maxBytes);
}

/** Throws an error that says why the bytes are not text. Its message follows the name of the file. */
export function decodeText(bytes: Uint8Array, maxBytes = Number.POSITIVE_INFINITY): string {
  if (bytes.length > maxBytes) throw tooLong(maxBytes);
  const text = fileText(bytes);
  if (text !== undefined) return text;
  const line = lineOfBadByte(bytes);
  throw new Error(`it is not UTF-8 (line ${line}); if an editor wrote it, save it as UTF-8 there`);
}

function tooLong(maxBytes: number): Error {
  return new Error(`it is larger than ${maxBytes} bytes`);
}

/** The line with the first wrong byte. Lines can be checked one by one, since no character of UTF-8 contains a newline. */
function lineOfBadByte(bytes: Uint8Array): number {
  const lines = Buffer.from(bytes).toString("latin1").split("\n");
  return 1 + lines.findIndex((line) => fromUtf8(Buffer.from(line, "latin1")) === undefined);
}

/** Why text is not JSON, in one line. The platform's message may quote several lines of the text. */
export function jsonFault(error: unknown): string {
  return messageOf(error).replace(/\s+/g, " ");
}

/** Longest JSON file: a proof of a head with 1,000 changes of 100 producers fits. */
const JSON_FILE_MAX_BYTES = 16 * 1024 * 1024;

/** Throws a Failure. */
export function readJson(file: string, maxBytes = JSON_FILE_MAX_BYTES): unknown {
  try {
    return JSON.parse(readText(file, maxBytes));
  } catch (error) {
    const why = error instanceof SyntaxError ? `${file} is not JSON: ${jsonFault(error)}` : whyNotRead(file, error);
    throw new Failure("unavailable", why);
  }
}
