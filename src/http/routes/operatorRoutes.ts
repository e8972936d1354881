/** Implements the operator routes that `src/api/operator.ts` declares. */
import type { FastifyInstance } from "fastify";
import {
  acceptBlockRoute,
  transferLeadershipRoute,
  rejectBlockRoute,
  rejectedBlocksRoute,
  banPeerRoute,
  unbanPeerRoute,
} from "../../api/operator.ts";
import type { NodeApi } from "../../node/apiTypes.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";
import { serveRoute } from "../serve.ts";

export function addPeerRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serveRoute(app, banPeerRoute, ({ params }) => setPeerBanned(api, params.peer, true));

  serveRoute(app, unbanPeerRoute, ({ params }) => setPeerBanned(api, params.peer, false));

  serveRoute(app, transferLeadershipRoute, () => {
    const outcome = api.passLead();
    if (outcome === "notLeader") {
      const { leader, producers } = api.status().consensus;
      const name = producers.find(({ key }) => key === leader)?.name ?? "the leader";
      throw createHttpError("NOT_LEADER", `this node is not the leader; ask ${name}`);
    }
    if (outcome === "impossible") {
      const isBft = api.engine === "bft";
      throw createHttpError("NOT_IMPLEMENTED", isBft ? "under bft, leaders take turns" : "there is no other producer");
    }
    return { asked: true };
  });
}

export function addRejectionRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serveRoute(app, rejectedBlocksRoute, () => ({ rejected: api.rejectedBlocks() }));

  serveRoute(app, rejectBlockRoute, (request) => {
    const { id } = request.params;
    const outcome = api.rejectBlock(id);
    if (outcome === "irreversible") {
      throw createHttpError("BLOCK_IRREVERSIBLE", `block ${id} is irreversible: it cannot be rejected`);
    }
    if (outcome === "full") throw createHttpError("TOO_MANY_REJECTED");
    return { id, rejected: true };
  });

  serveRoute(app, acceptBlockRoute, (request) => {
    const { id } = request.params;
    api.acceptBlock(id);
    return { id, rejected: false };
  });
}

function setPeerBanned(api: NodeApi, key: string, off: boolean) {
  const outcome = api.setPeerOff(key, off);
  if (outcome === "self")
    throw createHttpError("PEER_IS_SELF", `${key} is this node's own key: it has no link to itself`);
  if (outcome === "full") throw createHttpError("TOO_MANY_OFF");
  return { key, off };
}
