/** Text of files as editors and shells save it: UTF-8 or UTF-16, with or without a byte order mark. */
import { fromUtf8 } from "./bytes.ts";

/**
 * Detects a file's text encoding. Files for Cairn begin with an ASCII character, so in UTF-16 one of the first two
 * bytes is 0.
 */
export function detectEncoding([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (first === undefined || second === undefined) return "utf-8";
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== 0) ? "utf-16be" : "utf-8";
}

/** Decodes a UTF-8 or UTF-16 file; undefined for any other encoding. */
export function decodeFileText(bytes: Uint8Array): string | undefined {
  const encoding = detectEncoding(bytes);
  return encoding === "utf-8" ? fromUtf8(bytes) : fromUtf16(bytes, encoding);
}

function fromUtf16(bytes: Uint8Array, encoding: "utf-16le" | "utf-16be"): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
