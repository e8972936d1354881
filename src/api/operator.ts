/** Routes for an operator's decisions about one node: bans of peers, rejections of blocks and leadership transfer. */
import { z } from "zod";
import { route } from "./route.ts";
import { hex, EXAMPLE_ID, idParams, EXAMPLE_PEER_KEY } from "./schemas.ts";

const peerParams = z.object({ peer: hex.meta({ description: "the peer's key", example: EXAMPLE_PEER_KEY }) });

const peerBanSchema = z.object({ key: hex, off: z.boolean() });

export const banPeerRoute = route({
  method: "POST",
  path: "/v1/peers/:peer/off",
  right: "operate",
  operationId: "switchPeerOff",
  tag: "node",
  summary: "Bans a peer on this node: closes and refuses its connections",
  description: "The peer need not be known or connected. The request is idempotent, and the ban survives a restart.",
  params: peerParams,
  answer: peerBanSchema,
  example: { key: EXAMPLE_PEER_KEY, off: true },
  errors: ["PEER_IS_SELF", "TOO_MANY_OFF", "NOT_KEPT"],
});

export const unbanPeerRoute = route({
  method: "POST",
  path: "/v1/peers/:peer/on",
  right: "operate",
  operationId: "switchPeerOn",
  tag: "node",
  summary: "Lifts the ban on a peer",
  description: "The node dials the peer's known addresses at once.",
  params: peerParams,
  answer: peerBanSchema,
  example: { key: EXAMPLE_PEER_KEY, off: false },
  errors: ["PEER_IS_SELF", "NOT_KEPT"],
});

export const transferLeadershipRoute = route({
  method: "POST",
  path: "/v1/lead/pass",
  right: "operate",
  operationId: "passLead",
  tag: "node",
  summary: "Transfers leadership to another producer",
  description:
    "This node stays a producer. If no other producer takes over within an election timeout, it stays the " + "leader.",
  answer: z.object({ asked: z.boolean() }),
  example: { asked: true },
  errors: ["NOT_LEADER", "NOT_IMPLEMENTED"],
});

export const rejectedBlocksRoute = route({
  method: "GET",
  path: "/v1/blocks/rejected",
  right: "read",
  operationId: "rejectedBlocks",
  tag: "node",
  summary: "Blocks that the operator of this node rejected",
  answer: z.object({ rejected: z.array(hex).describe("ids, oldest decision first") }),
  example: { rejected: [EXAMPLE_ID] },
});

const rejectionSchema = z.object({ id: hex, rejected: z.boolean() });

export const rejectBlockRoute = route({
  method: "POST",
  path: "/v1/blocks/:id/reject",
  right: "operate",
  operationId: "rejectBlock",
  tag: "node",
  summary: "Rejects a block that is not irreversible, on this node alone",
  description: "A block that the node does not have yet is refused when it arrives. The rejection survives a restart.",
  params: idParams,
  answer: rejectionSchema,
  example: { id: EXAMPLE_ID, rejected: true },
  errors: ["BLOCK_IRREVERSIBLE", "TOO_MANY_REJECTED", "NOT_KEPT"],
});

export const acceptBlockRoute = route({
  method: "POST",
  path: "/v1/blocks/:id/accept",
  right: "operate",
  operationId: "acceptBlock",
  tag: "node",
  summary: "Undoes the rejection of a block",
  description: "A block that the node already has is accepted after the node's next restart.",
  params: idParams,
  answer: rejectionSchema,
  example: { id: EXAMPLE_ID, rejected: false },
  errors: ["NOT_KEPT"],
});
