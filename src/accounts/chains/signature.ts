/** Verifies signatures outside the runtime, where `src/runtime/guest/proofs/signature.ts` takes this file's place. */
import { fromTrustedHex } from "../../../base/bytes.ts";
import { isUsableKey, isUsableSignature } from "../../../chain/block/ed25519.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { isValidSignature } from "../../client/light/ed25519.ts";

export function verifySignature({ key, digest, signature }: SignatureClaim): boolean {
  return isUsableKey(key) && isUsableSignature(signature) && isValidSignature(fromTrustedHex(key), digest, signature);
}
