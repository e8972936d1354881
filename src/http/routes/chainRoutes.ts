/** `/v1/forks` and `/v1/genesis`. */
import type { FastifyInstance } from "fastify";
import { type ChainReports, forksRoute, type GenesisAnswer, genesisRoute, lostBlocksRoute } from "../../api/chain.ts";
import { serve } from "../serve.ts";

export function addChainRoutes(app: FastifyInstance, node: ChainReports): void {
  serve(app, forksRoute, () => node.forks());

  serve(app, lostBlocksRoute, () => ({ blocks: node.lostBlocks() }));

  serve(app, genesisRoute, ({ headers }, reply) => {
    void reply.header("vary", "accept");
    // The value as it was read: saved to a file, it is the chain's genesis.json.
    const genesis = node.genesis.value as GenesisAnswer;
    if (headers.accept?.includes("initial-state=omit") !== true) return genesis;
    return { ...genesis, application: { ...genesis.application, initialState: undefined } };
  });
}
