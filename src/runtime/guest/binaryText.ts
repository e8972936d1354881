/** Conversions between text, bytes and binary strings, by built-in functions: loops are slow in the runtime. */

/** Bytes that one call of `String.fromCharCode` gets. */
const CHUNK_BYTES = 4_096;

/** The UTF-8 of a text, as a binary string. */
export function textToBinary(text: string): string {
  return unescape(encodeURIComponent(text.toWellFormed()));
}

/** Decodes a binary string as UTF-8; undefined if it is invalid. */
export function binaryToText(binary: string): string | undefined {
  try {
    return decodeURIComponent(escape(binary));
  } catch {
    return undefined;
  }
}

export function bytesToBinary(bytes: Uint8Array): string {
  let binary = "";
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    binary += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + CHUNK_BYTES)) as string;
  return binary;
}

export function binaryToBytes(binary: string): Uint8Array {
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}
