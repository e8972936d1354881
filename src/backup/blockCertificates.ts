/** Matches certificates with their blocks, without knowing the producers or the engine. */
import { sha256Hex } from "../../base/hash.ts";
import type { LoadedBlock } from "../inspect/exportChain.ts";
import { findCertifiedHeader } from "../inspect/replay/chainVerifier.ts";

/**
 * Returns the certificate delivered with a block, unless it certifies another block. Nodes return the first certificate
 * at or above a height, so a higher block's certificate arrives again with that block. Verifies no signatures.
 */
export function getMatchingCertificate({ block, certificate }: LoadedBlock): Uint8Array | undefined {
  const header = certificate && findCertifiedHeader(certificate);
  // Also return a certificate that cannot be decoded, so that verification reports it.
  return header === undefined || sha256Hex(header) === block.id ? certificate : undefined;
}

/**
 * Collects the certificates of earlier blocks that are embedded in BFT blocks, keyed by the id of the certified block.
 */
export function findEmbeddedCertificates(entries: readonly Pick<LoadedBlock, "block">[]): Map<string, Uint8Array> {
  const carried = new Map<string, Uint8Array>();
  for (const {
    block: { proof },
  } of entries) {
    const header = proof && findCertifiedHeader(proof);
    if (proof && header) carried.set(sha256Hex(header), proof);
  }
  return carried;
}
