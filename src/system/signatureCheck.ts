/** Verifies one Ed25519 signature, and packs batches of signatures for a worker thread. */
import { isUsableKey, isUsableSignature } from "../../chain/block/ed25519.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { getEd25519Library, type Ed25519Library } from "./ed25519Libraries.ts";

const LENGTH_BYTES = 4;

/** Whether `claim.signature` is a valid signature of `claim.digest` by `claim.key`. */
export function verifySignature(claim: SignatureClaim): boolean {
  return verifyWithLibrary(getEd25519Library(), claim);
}

export function verifyWithLibrary(library: Ed25519Library, { key, digest, signature }: SignatureClaim): boolean {
  return isUsableKey(key) && isUsableSignature(signature) && library.verify(key, digest, signature);
}

/**
 * Packs the key, digest and signature of each check into one buffer, with length prefixes. Posting the views to a
 * thread would copy their whole backing buffers.
 */
export function packSignatureClaims(claims: readonly SignatureClaim[]): ArrayBuffer {
  let size = 0;
  for (const { key, digest, signature } of claims)
    size += 3 * LENGTH_BYTES + Buffer.byteLength(key) + digest.length + signature.length;
  const packed = Buffer.from(new ArrayBuffer(size));
  let at = 0;
  const put = (bytes: Uint8Array): void => {
    packed.set(bytes, (at = packed.writeUInt32LE(bytes.length, at)));
    at += bytes.length;
  };
  for (const { key, digest, signature } of claims) {
    const length = packed.write(key, at + LENGTH_BYTES);
    at = packed.writeUInt32LE(length, at) + length;
    put(digest);
    put(signature);
  }
  return packed.buffer;
}

export function* unpackSignatureClaims(buffer: ArrayBuffer): Generator<SignatureClaim, void, undefined> {
  const packed = Buffer.from(buffer);
  let at = 0;
  const take = (): Buffer => packed.subarray(at + LENGTH_BYTES, (at += LENGTH_BYTES + packed.readUInt32LE(at)));
  while (at < packed.length) yield { key: take().toString(), digest: take(), signature: take() };
}
