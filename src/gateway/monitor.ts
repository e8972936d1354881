/** The health and the metrics of a gateway. Health needs no token, and so shows no more than the names of webhooks. */
import type { FastifyInstance } from "fastify";
import { Counter, Gauge, Registry } from "@prometheus-io/client";
import { STATUS } from "./answers.ts";
import type { GatewayChain } from "./chain.ts";
import type { Webhook } from "./webhook.ts";

/** Time that a health check waits for a node, ms. */
const CHECK_TIMEOUT_MS = 3_000;

export class GatewayMonitor {
  readonly registry = new Registry();
  readonly #chain: GatewayChain;
  readonly #webhooks: readonly Webhook[];
  readonly #answers: Counter<"caller" | "status">;
  /** The check that is under way. Requests share it, so that strangers cannot load the nodes. */
  #check: Promise<boolean> | undefined;

  constructor(chain: GatewayChain, webhooks: readonly Webhook[]) {
    this.#chain = chain;
    this.#webhooks = webhooks;
    const registers = [this.registry];
    this.#answers = new Counter({
      name: "cairn_gateway_answers_total",
      help: "Answers, by caller and HTTP status.",
      labelNames: ["caller", "status"],
      registers,
    });
    const addForWebhooks = (
      kind: typeof Counter | typeof Gauge,
      name: string,
      help: string,
      read: (webhook: Webhook) => number,
    ): void => {
      const collect = (): void => {
        metric.reset();
        for (const webhook of webhooks) metric.inc({ webhook: webhook.name }, read(webhook));
      };
      const metric: Counter<"webhook"> | Gauge<"webhook"> = new kind({
        name: `cairn_gateway_webhook_${name}`,
        help,
        labelNames: ["webhook"],
        registers,
        collect,
      });
    };
    addForWebhooks(Counter, "deliveries_total", "Events that the receiver has taken.", (each) => each.deliveries);
    addForWebhooks(Counter, "failures_total", "Attempts that have failed.", (each) => each.failures);
    addForWebhooks(Gauge, "held_up", "1 while events do not arrive.", (each) => Number(!each.isHealthy));
  }

  countAnswer(caller: string | undefined, status: number): void {
    this.#answers.inc({ caller: caller ?? "", status });
  }

  addHealthRoutes(app: FastifyInstance): void {
    // A receiver that is down is no reason to send calls elsewhere, so only `/health` counts the webhooks.
    for (const [path, webhooks] of [
      ["/health/ready", []],
      ["/health", this.#webhooks],
    ] as const)
      app.get(path, async (_, reply) => {
        const hasNode = await (this.#check ??= this.#hasReadyNode().finally(() => (this.#check = undefined)));
        const heldUp = webhooks.filter(({ isHealthy }) => !isHealthy).map(({ name }) => name);
        return reply.code(hasNode && heldUp.length === 0 ? STATUS.done : STATUS.repeat).send({ hasNode, heldUp });
      });
  }

  #hasReadyNode(): Promise<boolean> {
    const checks = this.#chain.nodes.map(async (node) => {
      await node.get("/health/ready", { timeoutMs: CHECK_TIMEOUT_MS });
      this.#chain.requireOwnChain(node.caller.chainId ?? this.#chain.id);
      return true;
    });
    return Promise.any(checks).catch(() => false);
  }
}
