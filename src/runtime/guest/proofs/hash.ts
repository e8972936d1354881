/** Replaces `base/hash.ts` for the verifier of proofs in the runtime, where the node computes hashes. */
import { bytesToBinary } from "../binaryText.ts";
import { host } from "../host.ts";
import { concatBytes, fromTrustedHex } from "./bytes.ts";

export const HASH_BYTES = 32;

export function sha256Hex(bytes: Uint8Array): string {
  return host.hash(`b${bytesToBinary(bytes)}`, "");
}

export function sha256(bytes: Uint8Array): Uint8Array {
  return fromTrustedHex(sha256Hex(bytes));
}

export function sha256Into(bytes: Uint8Array, out: Uint8Array, at: number): void {
  out.set(sha256(bytes), at);
}

export function sha256Parts(parts: Iterable<Uint8Array>): Uint8Array {
  return sha256(concatBytes(...parts));
}
