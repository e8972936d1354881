/**
 * Notices that a producer signs and broadcasts about itself: it has started, it is running, or it is about to stop. An
 * idle producer sends nothing else that all nodes receive (docs/design/network.md, "Silent producers").
 */
import { type Decoded, type Message, message, nested, uint } from "../../base/codec.ts";
import { clockReadingMessage } from "../messages/clockReading.ts";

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

export const NOTICES: Readonly<
  Record<NoticeKind, { readonly number: number; readonly codec: Message<Decoded<typeof nodePresenceMessage>> }>
> = {
  nodeStarting: { number: 64, codec: nodeStartingMessage },
  nodePresence: { number: 65, codec: nodePresenceMessage },
  nodeStopping: { number: 66, codec: nodeStoppingMessage },
};
const KIND_BY_NUMBER = new Map((Object.keys(NOTICES) as NoticeKind[]).map((kind) => [NOTICES[kind].number, kind]));

export function getLivenessNoticeKind(number: number): NoticeKind | undefined {
  return KIND_BY_NUMBER.get(number);
}
