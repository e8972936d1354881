/** The wrapper of a message that its sender signs, so that it can be relayed. */
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { type Decoded, type Message, bytes, fixedBytes, hash, message } from "../../base/codec.ts";
import { type Result, mapOk } from "../../base/result.ts";
import { type SignatureClaim, type SignedKind, computeSigningDigest } from "../../chain/block/signing.ts";
import { SIGNATURE_BYTES } from "../../chain/constants.ts";
import { QC_MAX_BYTES } from "./bft.ts";
import type { FrameError } from "./declaration.ts";

/**
 * Maximum size of signed content. The largest is VSR's recovery response, which lists up to 400 producers' incarnations
 * in about 18 kB.
 */
const SIGNED_CONTENT_MAX_BYTES = 32 * 1024;

export const signedMessage = message("Signed", {
  signer: hash(1),
  content: bytes(2, SIGNED_CONTENT_MAX_BYTES),
  signature: fixedBytes(3, SIGNATURE_BYTES),
  /** Unsigned data: the certificate of the block that a view change reports. */
  attachment: bytes(4, QC_MAX_BYTES),
});

export type SignDigest = (digest: Uint8Array) => Uint8Array;

/** Signs encoded content, and encodes it with its signature. @param number first byte of the message */
export function signAndEncode(
  number: number,
  chainId: string,
  signer: string,
  kind: SignedKind,
  content: Uint8Array,
  signDigest: SignDigest,
  attachment: Uint8Array = EMPTY_BYTES,
): Uint8Array {
  const signature = signDigest(computeSigningDigest(kind, chainId, content));
  return signedMessage.encodeAs(number, { signer, content, signature, attachment });
}

interface DecodedSigned<T> extends Omit<Decoded<typeof signedMessage>, "content"> {
  readonly content: T;
  /** The signature, which remains to be checked. */
  readonly claim: SignatureClaim;
}

export function decodeSignedEnvelope<T>(
  chainId: string,
  kind: SignedKind,
  codec: Message<T>,
  bytes: Uint8Array,
): Result<DecodedSigned<T>, FrameError> {
  const outer = signedMessage.decode(bytes);
  if (!outer.ok) return outer;
  const { signer, content, signature } = outer.value;
  const claim = { key: signer, digest: computeSigningDigest(kind, chainId, content), signature };
  return mapOk(codec.decode(content), (decoded) => ({ ...outer.value, content: decoded, claim }));
}
