/** Matches certificates with their blocks, without knowing the producers or the engine. */
import { sha256Hex } from "../../base/hash.ts";
import type { LoadedBlock } from "../inspect/exportChain.ts";
import { findCertifiedHeader } from "../inspect/replay/chainVerifier.ts";

/**
 * The certificate that came with a block, unless it is that of another block. Nodes give the first certificate at or above
 * a height, so a certificate of a higher block comes again with that block. No signature is checked here.
 */
export function getOwnCertificate({ block, certificate }: LoadedBlock): Uint8Array | undefined {
  const header = certificate && findCertifiedHeader(certificate);
  // A certificate that does not decode stays, so that the verification names it.
  return header === undefined || sha256Hex(header) === block.id ? certificate : undefined;
}

/** Finds the certificates that BFT blocks carry for earlier blocks, by the id of the certified block. */
export function findCarriedCertificates(entries: readonly Pick<LoadedBlock, "block">[]): Map<string, Uint8Array> {
  const carried = new Map<string, Uint8Array>();
  for (const {
    block: { proof },
  } of entries) {
    const header = proof && findCertifiedHeader(proof);
    if (proof && header) carried.set(sha256Hex(header), proof);
  }
  return carried;
}
