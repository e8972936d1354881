/** Routes of `src/api/operator.ts`. */
import type { FastifyInstance } from "fastify";
import {
  acceptBlockRoute,
  passLeadRoute,
  rejectBlockRoute,
  rejectedBlocksRoute,
  switchPeerOffRoute,
  switchPeerOnRoute,
} from "../../api/operator.ts";
import type { NodeApi } from "../../node/api.ts";
import type { HttpContext } from "../context.ts";
import { httpError } from "../errors.ts";
import { serve } from "../serve.ts";

export function addPeerRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serve(app, switchPeerOffRoute, ({ params }) => setPeerOff(api, params.peer, true));

  serve(app, switchPeerOnRoute, ({ params }) => setPeerOff(api, params.peer, false));

  serve(app, passLeadRoute, () => {
    const outcome = api.passLead();
    if (outcome === "notLeader") {
      const { leader, producers } = api.status().consensus;
      const name = producers.find(({ key }) => key === leader)?.name ?? "the leader";
      throw httpError("NOT_LEADER", `this node is not the leader; ask ${name}`);
    }
    if (outcome === "impossible") {
      const isBft = api.engine === "bft";
      throw httpError("NOT_IMPLEMENTED", isBft ? "under bft, leaders take turns" : "there is no other producer");
    }
    return { asked: true };
  });
}

export function addRejectionRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serve(app, rejectedBlocksRoute, () => ({ rejected: api.rejectedBlocks() }));

  serve(app, rejectBlockRoute, (request) => {
    const { id } = request.params;
    const outcome = api.rejectBlock(id);
    if (outcome === "irreversible") {
      throw httpError("BLOCK_IRREVERSIBLE", `block ${id} is irreversible: it cannot be rejected`);
    }
    if (outcome === "full") throw httpError("TOO_MANY_REJECTED");
    return { id, rejected: true };
  });

  serve(app, acceptBlockRoute, (request) => {
    const { id } = request.params;
    api.acceptBlock(id);
    return { id, rejected: false };
  });
}

function setPeerOff(api: NodeApi, key: string, off: boolean) {
  const outcome = api.setPeerOff(key, off);
  if (outcome === "self") throw httpError("PEER_IS_SELF", `${key} is this node's own key: it has no link to itself`);
  if (outcome === "full") throw httpError("TOO_MANY_OFF");
  return { key, off };
}
