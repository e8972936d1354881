/**
 * Replaces the library functions that handle bytes or serve only Node.js. In the runtime, UTF-8 data is represented as
 * strings. `../packing/guestLibrary.ts` lists the replaced modules.
 */
import { err, ok, type Result } from "../../../base/result.ts";
import { bytesToBinary, textToBinary, binaryToText } from "./binaryText.ts";
import { host } from "./host.ts";

const identity = <T>(value: T): T => value;

export const utf8 = identity;
export const fromUtf8KeepingBom = identity;
export const toBinaryString = textToBinary;
export const fromBinaryString = binaryToText;
export const noteDefinition = identity;
export const toOriginal = identity;
export const checkInheritedCode = identity;

export function fromUtf8(text: string): string {
  return text.charCodeAt(0) === 0xfeff ? text.slice(1) : text;
}

export class SlabAllocator {
  readonly encodeUtf8 = identity;
}

export const NOT_JSON = "is not JSON";

/** Parses JSON whose numbers and nesting the host has already checked. */
export function parseJson(text: string): Result<unknown, string> {
  try {
    return ok(JSON.parse(text) as unknown);
  } catch {
    return err(NOT_JSON);
  }
}

export function sha256(data: string | Uint8Array): string {
  return host.hash(encodeHashInput(data), "");
}

export function saltedHash(salt: string, data: string | Uint8Array): string {
  if (typeof salt !== "string" || !/^(?:[0-9a-f]{2}){16,}$/.test(salt))
    throw new TypeError("the salt comes first, and has at least 32 lower-case hex digits; newSalt() makes a salt");
  return host.hash(encodeHashInput(data), salt);
}

function encodeHashInput(data: string | Uint8Array): string {
  if (typeof data === "string") return `t${data.toWellFormed()}`;
  if (!(data instanceof Uint8Array)) throw new TypeError("data to hash is a string or a Uint8Array");
  return `b${bytesToBinary(data)}`;
}
