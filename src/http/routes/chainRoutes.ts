/** `/v1/forks` and `/v1/genesis`. */
import type { FastifyInstance } from "fastify";
import { type ChainReports, forksRoute, type GenesisAnswer, genesisRoute, lostBlocksRoute } from "../../api/chain.ts";
import { serveRoute } from "../serve.ts";

export function addChainRoutes(app: FastifyInstance, node: ChainReports): void {
  serveRoute(app, forksRoute, () => node.forks());

  serveRoute(app, lostBlocksRoute, () => ({ blocks: node.lostBlocks() }));

  serveRoute(app, genesisRoute, ({ headers }, reply) => {
    void reply.header("vary", "accept");
    // Serves the genesis as it was loaded, so that a client can save the response as the chain's genesis.json.
    const genesis = node.genesis.value as GenesisAnswer;
    if (headers.accept?.includes("initial-state=omit") !== true) return genesis;
    return { ...genesis, application: { ...genesis.application, initialState: undefined } };
  });
}
