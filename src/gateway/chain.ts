/** The one chain that a gateway serves, as its nodes show it. */
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../client/index.ts";
import { Problem, STATUS } from "./answers.ts";
import type { GatewaySettings } from "./settings.ts";

/** Time after which a request is answered with "repeat it", ms. It is below the usual limits of clients and proxies. */
export const TIME_LIMIT_MS = 20_000;
/** Interval at which a waiting call checks which chain the nodes run, ms. */
const CHAIN_CHECK_MS = 1_000;

export class GatewayChain {
  readonly id: string;
  readonly client: CairnClient;
  /** One client for each node, for questions that every node has to answer. */
  readonly nodes: readonly CairnClient[];

  constructor({ chain, nodes }: GatewaySettings) {
    const token = Object.fromEntries(nodes.flatMap((node) => (node.token ? [[node.url, node.token]] : [])));
    const onStale = (error: Error): never => {
      throw error;
    };
    const urls = nodes.map(({ url }) => url);
    this.id = chain;
    this.client = new CairnClient(urls, { token, onStale });
    this.nodes = nodes.map((node) => new CairnClient(node.url, { token: node.token, onStale }));
  }

  /** Throws a Problem if a node's chain, by default that of the last answer, is another, as after a recovery. */
  requireOwnChain(chainId = this.client.caller.chainId): void {
    if (chainId === undefined || chainId === this.id) return;
    const detail = `a node runs the chain ${chainId}; if that continues this gateway's chain, its operator sets chain to it`;
    throw new Problem(STATUS.repeat, "OTHER_CHAIN", detail);
  }

  /** Waits for an outcome, but throws a Problem once the nodes run another chain, which decides it only at its expiry. */
  async awaitOnOwnChain<T extends object>(outcome: Promise<T>): Promise<T> {
    for (;;) {
      const settled = await Promise.race([outcome, sleep(CHAIN_CHECK_MS, undefined, { ref: false })]);
      this.requireOwnChain();
      if (settled !== undefined) return settled;
    }
  }

  /** Runs a query that sees every write which was done before. Throws ClientError or a Problem. */
  async query(name: string, input: unknown, deadline: number): Promise<unknown> {
    const how = { json: input, timeoutMs: Math.max(1, deadline - Date.now()) };
    const answer = await this.client.post(`/v1/query/${name}?linearizable=true`, how);
    this.requireOwnChain();
    return (answer as { readonly result?: unknown }).result ?? null;
  }
}
