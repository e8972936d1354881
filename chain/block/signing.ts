/**
 * Computes signing digests with domain separation: a hash of (kind, chain id, content). A signature is therefore not
 * valid for any other kind of message or chain [S8].
 */
import { concatBytes, fromTrustedHex, utf8 } from "../../base/bytes.ts";
import { sha256 } from "../../base/hash.ts";
import { ScratchBuffer } from "../../base/byteAllocators.ts";
import { FORMAT_VERSION } from "../constants.ts";

export const SIGNED_KINDS = [
  "block",
  "transaction",
  "producerChange",
  "proposalOpening",
  "proposalWithdrawal",
  "requestVote",
  "vote",
  "ack",
  "heartbeat",
  "heartbeatReply",
  "timeoutNow",
  "prepare",
  "commit",
  "viewChange",
  "summary",
  "startViewChange",
  "doViewChange",
  "commitNotice",
  "recovery",
  "recoveryResponse",
  "nodeStarting",
  "nodePresence",
  "nodeStopping",
  "seqno",
  "addresses",
  "readIndexReply",
  "snapshotRoot",
  "followerDecision",
  "nodeReport",
  "voucher",
  "documentRequest",
  "documentCopy",
  "documentAccess",
] as const;
export type SignedKind = (typeof SIGNED_KINDS)[number];

/** A signature to be checked: is it valid for this key and digest? */
export interface SignatureClaim {
  /** Ed25519 public key, hex. */
  readonly key: string;
  readonly digest: Uint8Array;
  readonly signature: Uint8Array;
}

/** Cached domain separation prefixes of the last chain. Most processes serve a single chain. */
let prefixCache = { chainId: "", byKind: new Map<SignedKind, Uint8Array>() };
/** Reused memory for the input of the hash. */
const digestInput = new ScratchBuffer();

/** Digest to be signed for `content` of this kind on this chain, 32 bytes. */
export function computeSigningDigest(kind: SignedKind, chainId: string, content: Uint8Array): Uint8Array {
  const prefix = getDomainPrefix(kind, chainId);
  const input = digestInput.borrow(prefix.length + content.length);
  input.set(prefix);
  input.set(content, prefix.length);
  return sha256(input);
}

function getDomainPrefix(kind: SignedKind, chainId: string): Uint8Array {
  if (prefixCache.chainId !== chainId) prefixCache = { chainId, byKind: new Map() };
  const known = prefixCache.byKind.get(kind);
  if (known !== undefined) return known;
  const prefix = concatBytes(utf8(`cairn/${FORMAT_VERSION}/${kind}\0`), fromTrustedHex(chainId));
  prefixCache.byKind.set(kind, prefix);
  return prefix;
}
