/** What signatures cover: a hash of (kind, chain id, content). So a signature cannot be used for anything else [S8]. */
import { concatBytes, hexBytes, utf8 } from "../../base/bytes.ts";
import { sha256 } from "../../base/hash.ts";
import { Scratch } from "../../base/memory.ts";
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
let prefixes = { chainId: "", byKind: new Map<SignedKind, Uint8Array>() };
/** Reused memory for the input of the hash. */
const digestInput = new Scratch();

/** Digest to be signed for `content` of this kind on this chain, 32 bytes. */
export function signingDigest(kind: SignedKind, chainId: string, content: Uint8Array): Uint8Array {
  const prefix = prefixOf(kind, chainId);
  const input = digestInput.take(prefix.length + content.length);
  input.set(prefix);
  input.set(content, prefix.length);
  return sha256(input);
}

function prefixOf(kind: SignedKind, chainId: string): Uint8Array {
  if (prefixes.chainId !== chainId) prefixes = { chainId, byKind: new Map() };
  const known = prefixes.byKind.get(kind);
  if (known !== undefined) return known;
  const prefix = concatBytes(utf8(`cairn/${FORMAT_VERSION}/${kind}\0`), hexBytes(chainId));
  prefixes.byKind.set(kind, prefix);
  return prefix;
}
