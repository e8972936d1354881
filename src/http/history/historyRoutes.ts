/** Routes for a chain's history: past producers, the signers of a block, and lost (discarded) blocks. */
import { setImmediate as turn } from "node:timers/promises";
import type { FastifyInstance } from "fastify";
import { blockSignersRoute, lostBlockRoute, producerHistoryRoute } from "../../api/history.ts";
import type { TransactionState } from "../../node/reads/types.ts";
import type { KeptLostBlock } from "../../node/reads/discardedBlockLog.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";
import { holdReservationsUntilDone } from "../guards/resourceBudget.ts";
import { requireBlock } from "../routes/blockRoutes.ts";
import { serveRoute } from "../serve.ts";
import { toLostBlockJson } from "./lostBlockJson.ts";
import { ProducerHistory, describeBlockSigners } from "./producerHistory.ts";

/** Response memory reserved for a request for a block of an abandoned fork, in bytes. */
const LOST_BLOCK_RESPONSE_BYTES = 1024 * 1024;

export function addHistoryRoutes(app: FastifyInstance, { api, answers }: HttpContext): void {
  const history = new ProducerHistory(api);

  serveRoute(app, producerHistoryRoute, (_, reply) => holdReservationsUntilDone(reply.raw, history.getHistory()));

  serveRoute(app, blockSignersRoute, async ({ params }, reply) => {
    const { block, certificate } = requireBlock(api, params.ref);
    return describeBlockSigners(
      block.header,
      certificate,
      await holdReservationsUntilDone(reply.raw, history.getHistory()),
    );
  });

  serveRoute(app, lostBlockRoute, async ({ params: { id } }, reply) => {
    const kept = api.lostBlock(id);
    if (kept === undefined) throw createHttpError("BLOCK_NOT_FOUND", `this node has no record of a lost block ${id}`);
    answers.reserve(reply, LOST_BLOCK_RESPONSE_BYTES);
    return toLostBlockJson(kept, await holdReservationsUntilDone(reply.raw, readTransactionStates(kept)), api.json);
  });

  async function readTransactionStates({ transactions }: KeptLostBlock): Promise<TransactionState[]> {
    const states: TransactionState[] = [];
    for (const { id } of transactions) {
      // Yield to the event loop between lookups, because each may read a block.
      await turn();
      states.push(await api.transaction(id));
    }
    return states;
  }
}
