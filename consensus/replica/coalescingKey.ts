/**
 * Decides which queued outgoing messages a newer one replaces when a connection's send queue is full
 * (docs/design/network.md, "Lanes"): older consensus messages of the same sender, recipients and kind, and older hello
 * messages. Blocks, requests and transactions are never replaced.
 */
import { toHex } from "../../base/bytes.ts";
import type { Lane } from "../../net/types.ts";
import { findEnvelopeEnd } from "../../net/transport/envelope.ts";
import { isHello } from "../sync/streamMessages.ts";
import { SIGNED_CONTENT_KINDS } from "../messages/engineMessages.ts";
import { SYNC_MESSAGES } from "../sync/messages.ts";

const REPLACED = [...Object.values(SIGNED_CONTENT_KINDS), SYNC_MESSAGES.certificate];
const REPLACED_KINDS = new Set(REPLACED.map(({ number }) => number));

/** Returns the key by which a queued message replaces older ones; undefined if it replaces none. */
export function getCoalescingKey(lane: Lane, frame: Uint8Array): string | undefined {
  switch (lane) {
    case "urgent": {
      const end = findEnvelopeEnd(frame);
      const kind = end === undefined ? undefined : frame[end];
      return REPLACED_KINDS.has(kind) ? `${kind} ${toHex(frame.subarray(0, end))}` : undefined;
    }
    case "chain":
      return isHello(frame) ? "hello" : undefined;
    case "bulk":
      return undefined;
    default:
      return lane satisfies never;
  }
}
