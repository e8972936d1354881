/** Replaces `src/accounts/chains/signature.ts` in the runtime, where the node verifies signatures. */
import type { SignatureClaim } from "../../../../chain/block/signing.ts";
import { host } from "../host.ts";
import { toHex } from "./bytes.ts";

export function verifySignature({ key, digest, signature }: SignatureClaim): boolean {
  return host.fact("signature", key + toHex(digest) + toHex(signature)) === "true";
}
