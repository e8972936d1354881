/**
 * Limits concurrent streams. Extra slots are reserved for clients with a token, so anonymous clients cannot lock out
 * the operator.
 */
import type { FastifyReply } from "fastify";
import { STREAMS_RESERVED } from "../../directory/limits.ts";
import type { HttpContext } from "../context.ts";
import { Budget } from "./budget.ts";

export class StreamBudget {
  readonly #open: Budget;
  readonly #reserve: Budget;
  readonly #hasToken: HttpContext["hasToken"];

  /** @param unit name of the counted resource, such as "streams", for error messages */
  constructor(total: number, unit: string, { clientPercent, hasToken }: HttpContext) {
    const message = `this node serves ${total} ${unit} at once; try again`;
    this.#open = new Budget({ total, clientPercent, unit, full: ["TOO_MANY_STREAMS", message] });
    this.#reserve = new Budget({ total: STREAMS_RESERVED, clientPercent, unit, full: ["TOO_MANY_STREAMS", message] });
    this.#hasToken = hasToken;
  }

  /** Reserves stream slots until the response ends. Throws HttpError if the limit is reached. */
  reserve({ raw, request }: FastifyReply, amount = 1): void {
    try {
      this.#open.reserve(raw, amount);
    } catch (error) {
      if (!this.#hasToken(request)) throw error;
      this.#reserve.reserve(raw, amount);
    }
  }
}
