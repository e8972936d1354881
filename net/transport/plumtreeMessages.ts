/** Messages about the broadcast tree between neighbours (`proto/transport.proto`). */
import { type Decoded, hash, message, optional, repeated } from "../../base/codec.ts";

/** Maximum number of ids in an announcement. */
export const ANNOUNCED_MAX = 64;

/** Types of the broadcast tree's messages. The type is the first byte of the payload. */
export const KIND = { announcement: 56, graft: 57, prune: 58 } as const;

/** Announces broadcasts that the sender has, by the SHA-256 of their payloads. Sent over backup links. */
export const announcementMessage = message("Announcement", { ids: repeated(hash(1), ANNOUNCED_MAX) });
/**
 * Asks the peer to send full broadcasts over this link instead of announcements. With an id, also requests that
 * broadcast.
 */
export const graftMessage = message("Graft", { id: optional(hash(1)) });
/**
 * Asks the peer to send only announcements over this link, because the message with this id had already arrived over a
 * different link.
 */
export const pruneMessage = message("Prune", { id: hash(1) });

export type TreeMessage =
  | ({ readonly kind: "announcement" } & Decoded<typeof announcementMessage>)
  | ({ readonly kind: "graft" } & Decoded<typeof graftMessage>)
  | ({ readonly kind: "prune" } & Decoded<typeof pruneMessage>);

export function encodeAnnouncement(ids: readonly string[]): Uint8Array {
  return announcementMessage.encodeAs(KIND.announcement, { ids });
}

export function encodeGraft(id: string | undefined): Uint8Array {
  return graftMessage.encodeAs(KIND.graft, id === undefined ? {} : { id });
}

export function encodePrune(id: string): Uint8Array {
  return pruneMessage.encodeAs(KIND.prune, { id });
}

export function isTreeMessage(payload: Uint8Array): boolean {
  const [kind] = payload;
  return kind === KIND.announcement || kind === KIND.graft || kind === KIND.prune;
}

export function decodeTreeMessage(payload: Uint8Array): TreeMessage | undefined {
  const content = payload.subarray(1);
  switch (payload[0]) {
    case KIND.announcement: {
      const decoded = announcementMessage.decode(content);
      return decoded.ok ? { kind: "announcement", ...decoded.value } : undefined;
    }
    case KIND.graft: {
      const decoded = graftMessage.decode(content);
      return decoded.ok ? { kind: "graft", ...decoded.value } : undefined;
    }
    case KIND.prune: {
      const decoded = pruneMessage.decode(content);
      return decoded.ok ? { kind: "prune", ...decoded.value } : undefined;
    }
    default:
      return undefined;
  }
}
