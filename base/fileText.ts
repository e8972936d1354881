/** Text of files as editors and shells save it: UTF-8, or UTF-16 with a byte order mark. */
import { getBOMEncoding } from "@exodus/bytes/encoding-browser.js";

export type FileEncoding = "utf-8" | "utf-16le" | "utf-16be";

/** Returns the encoding that a file's byte order mark names, or else UTF-8. */
export function getFileEncoding(start: Uint8Array): FileEncoding {
  return getBOMEncoding(start) ?? "utf-8";
}

/** Decodes a file without its byte order mark; undefined if any bytes are not valid in its encoding. */
export function decodeFileText(bytes: Uint8Array, encoding = getFileEncoding(bytes)): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
