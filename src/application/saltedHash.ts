/**
 * Hashes to store on the chain instead of documents and personal data. They give the same results in an application, in
 * Node.js and in a web page.
 */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 as digest } from "@noble/hashes/sha2.js";
import { fromHex, toHex, utf8 } from "../../base/bytes.ts";

/** Minimum length of a salt, below which brute force could find it. */
export const SALT_BYTES = 16;

/** SHA-256 of bytes, or of a string in UTF-8, as 64 hex digits. Anybody who guesses the data can confirm the guess. */
export function sha256(data: string | Uint8Array): string {
  return toHex(digest(toBytes(data)));
}

/**
 * HMAC-SHA256 of data with a secret salt as the key, as 64 hex digits. Without the salt, nobody can confirm a guess.
 * @param salt at least 32 hex digits, such as the result of `newSalt` from `cairn-ledger/client`
 */
export function saltedHash(salt: string, data: string | Uint8Array): string {
  const key = typeof salt === "string" ? fromHex(salt) : undefined;
  if (key === undefined || key.length < SALT_BYTES)
    throw new TypeError("the salt comes first, and has at least 32 lower-case hex digits; newSalt() makes a salt");
  return toHex(hmac(digest, key, toBytes(data)));
}

function toBytes(data: string | Uint8Array): Uint8Array {
  return typeof data === "string" ? utf8(data) : data;
}
