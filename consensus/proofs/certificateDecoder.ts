/** Decodes the certificates of every engine, without loading an engine. */
import { err, ok } from "../../base/result.ts";
import type { Genesis } from "../../chain/genesis.ts";
import { decodeQuorumCertificate } from "../bft/certificates.ts";
import { type CertificateDecoder, type DecodeCertificate, decodeCertificate } from "../certificate.ts";

/**
 * Creates decoders for the certificates of a chain, which check everything except signatures. Under BFT, a certificate
 * may show that a block is merely prepared, and not yet committed.
 */
export function createCertificateDecoder({ engine, chainId }: Pick<Genesis, "engine" | "chainId">): CertificateDecoder {
  return (findProducerSets) => {
    const context = { chainId, findProducerSets };
    /** Rejects a certificate whose kind does not match the engine of the block's producer set. */
    const ofOwnEngine = (decoded: ReturnType<DecodeCertificate>, isBft: boolean): ReturnType<DecodeCertificate> => {
      if (!decoded.ok) return decoded;
      const { configuration, height } = decoded.value.header;
      const own = findProducerSets(configuration, height)?.current.engine ?? engine;
      if ((own === "bft") === isBft) return decoded;
      return err({
        code: "CERTIFICATE_INVALID",
        detail: `not by ${own}, by which the producers of its block commit it`,
      });
    };
    const ofAcks: DecodeCertificate = (encoded) => ofOwnEngine(decodeCertificate(encoded, chainId, context), false);
    const ofVotes: DecodeCertificate = (encoded) => {
      const decoded = decodeQuorumCertificate(encoded, context);
      if (!decoded.ok) return decoded;
      const { ref, header, bytes, claims, commit } = decoded.value;
      return ofOwnEngine(ok({ ...ref, header, bytes, claims, isFinal: commit }), true);
    };
    const [usual, other] = engine === "bft" ? [ofVotes, ofAcks] : [ofAcks, ofVotes];
    return (encoded) => {
      const decoded = usual(encoded);
      if (decoded.ok || decoded.error.code === "PRODUCERS_UNKNOWN") return decoded;
      // Try the other kind of certificate. This is unambiguous, because no bytes decode as both kinds.
      const another = other(encoded);
      return another.ok || another.error.code === "PRODUCERS_UNKNOWN" ? another : decoded;
    };
  };
}
