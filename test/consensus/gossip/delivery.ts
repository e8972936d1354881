/** Gossip frames for tests of single protocols, which stand in for the inbox. */
import type { GossipFrame, GossipMessage } from "../../../consensus/gossip/messages.ts";
import { decodeFeatureFrame, findFrameFeature } from "../../../consensus/replica/protocols.ts";

export function decoded({ lane, frame }: GossipFrame): GossipMessage {
  const message = decodeFeatureFrame(findFrameFeature(lane, frame), frame);
  if (message === undefined) throw new Error("the frame does not decode");
  return message;
}
