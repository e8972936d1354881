/**
 * The messages about nodes: addresses, evidence, and the notices in which a producer says that it has started, is running
 * or is about to stop. An idle producer sends nothing else that all nodes receive (docs/design/network.md, "Silent
 * producers").
 */
import { type Decoded, message, nested, uint } from "../../base/codec.ts";
import { clockReadingMessage } from "../messages/clockReading.ts";
import { type Result, ok } from "../../base/result.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { EVIDENCE_MAX_BYTES } from "../bft/evidence.ts";
import { type FrameError, type MessageTable, encodedAsBytes, failUndecodable } from "../messages/declaration.ts";
import { type SignDigest, decodeSignedEnvelope, signAndEncode } from "../messages/signed.ts";
import { type AddressRecord, decodeAddressRecords } from "../../net/transport/addressMessages.ts";

const NOTICE_FIELDS = {
  /** Time of signing, ms. Each new announcement of a node has a greater value. */
  at: uint(1),
  clock: nested(2, clockReadingMessage),
};
export const nodeStartingMessage = message("NodeStarting", NOTICE_FIELDS);
export const nodePresenceMessage = message("NodePresence", NOTICE_FIELDS);
export const nodeStoppingMessage = message("NodeStopping", NOTICE_FIELDS);

export type NoticeKind = "nodeStarting" | "nodePresence" | "nodeStopping";

export interface Notice extends Decoded<typeof nodePresenceMessage> {
  readonly kind: NoticeKind;
  readonly signer: string;
}

export const NOTICES = {
  nodeStarting: declareNotice(64, "nodeStarting", nodeStartingMessage),
  nodePresence: declareNotice(65, "nodePresence", nodePresenceMessage),
  nodeStopping: declareNotice(66, "nodeStopping", nodeStoppingMessage),
};

export const PEER_MESSAGES = {
  ...NOTICES,
  // Evidence is self-verifying, so any peer may send it.
  evidence: { ...encodedAsBytes(40, EVIDENCE_MAX_BYTES), from: "anybody", by: "both" },
  // Any peer may relay address records, because each is signed by the node that it describes. The transport numbers
  // this message, so its decoder takes the first byte, too.
  addresses: {
    decode(payload): Result<{ records: AddressRecord[] }, FrameError> {
      const records = decodeAddressRecords(payload);
      return records === undefined ? failUndecodable("addresses") : ok({ records });
    },
    from: "anybody",
  },
} satisfies MessageTable;

export function isLivenessNotice([firstByte]: Uint8Array): boolean {
  return Object.values(NOTICES).some(({ number }) => number === firstByte);
}

/** Signs and encodes this node's announcement that it is starting, running or stopping. */
export function encodeLivenessNotice(
  chainId: string,
  { kind, signer, ...notice }: Notice,
  signDigest: SignDigest,
): Uint8Array {
  const { number, codec } = NOTICES[kind];
  return signAndEncode(number, chainId, signer, kind, codec.encode(notice), signDigest);
}

type DecodedNotice = Result<{ kind: "notice"; notice: Notice; claim: SignatureClaim }, FrameError>;

/** Declares a notice. The role that is checked is the signer's, not the relaying neighbour's. */
function declareNotice(number: number, kind: NoticeKind, codec: typeof nodePresenceMessage) {
  const decode = (bytes: Uint8Array, chainId: string): DecodedNotice => {
    const opened = decodeSignedEnvelope(chainId, kind, codec, bytes);
    if (!opened.ok) return opened;
    const { content, signer, attachment, claim } = opened.value;
    if (attachment.length > 0) return failUndecodable("a notice with an attachment");
    return ok({ kind: "notice", notice: { kind, signer, ...content }, claim });
  };
  return { number, codec, decode, from: "producers", by: "broadcast" } as const;
}
