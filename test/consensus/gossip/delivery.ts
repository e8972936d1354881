/** Gossip frames for tests of single protocols, which stand in for the inbox. */
import {
  decodeGossip,
  findFrameFeature,
  type GossipFrame,
  type GossipMessage,
} from "../../../consensus/gossip/messages.ts";

export function decoded({ lane, frame }: GossipFrame): GossipMessage {
  const message = decodeGossip(findFrameFeature(lane, frame), frame);
  if (message === undefined) throw new Error("the frame does not decode");
  return message;
}
