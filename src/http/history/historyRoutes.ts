/** Routes that explain the past of a chain: its producers, the signers of a block, and a block that lost. */
import { setImmediate as turn } from "node:timers/promises";
import type { FastifyInstance } from "fastify";
import { blockSignersRoute, lostBlockRoute, producerHistoryRoute } from "../../api/history.ts";
import type { TransactionState } from "../../node/api.ts";
import type { KeptLostBlock } from "../../node/reads/lostBlocks.ts";
import type { HttpContext } from "../context.ts";
import { httpError } from "../errors.ts";
import { working } from "../guards/budget.ts";
import { foundBlock } from "../routes/blockRoutes.ts";
import { serve } from "../serve.ts";
import { lostBlockJson } from "./lostBlockJson.ts";
import { ProducerHistory, signersOf } from "./producerHistory.ts";

/** Memory that the answer for a lost block may take. */
const LOST_ANSWER_BYTES = 1024 * 1024;

export function addHistoryRoutes(app: FastifyInstance, { api, answers }: HttpContext): void {
  const history = new ProducerHistory(api);

  serve(app, producerHistoryRoute, (_, reply) => working(reply.raw, history.answer()));

  serve(app, blockSignersRoute, async ({ params }, reply) => {
    const { block, certificate } = foundBlock(api, params.ref);
    return signersOf(block.header, certificate, await working(reply.raw, history.answer()));
  });

  serve(app, lostBlockRoute, async ({ params: { id } }, reply) => {
    const kept = api.lostBlock(id);
    if (kept === undefined) throw httpError("BLOCK_NOT_FOUND", `this node has no record of a lost block ${id}`);
    answers.hold(reply, LOST_ANSWER_BYTES);
    return lostBlockJson(kept, await working(reply.raw, statesOf(kept)), api.json);
  });

  async function statesOf({ transactions }: KeptLostBlock): Promise<TransactionState[]> {
    const states: TransactionState[] = [];
    for (const { id } of transactions) {
      // Each lookup may read a block, so other work gets a turn in between.
      await turn();
      states.push(await api.transaction(id));
    }
    return states;
  }
}
