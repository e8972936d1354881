/**
 * Limits concurrent streams. Extra slots are reserved for clients with a token, so anonymous clients cannot lock out
 * the operator.
 */
import type { FastifyReply } from "fastify";
import { STREAMS_RESERVED } from "../../directory/httpLimits.ts";
import type { HttpContext } from "../context.ts";
import { ResourceBudget } from "./resourceBudget.ts";

export class StreamBudget {
  readonly #open: ResourceBudget;
  readonly #reserve: ResourceBudget;
  readonly #hasToken: HttpContext["hasToken"];

  /** @param unit name of the counted resource, such as "streams", for error messages */
  constructor(total: number, unit: string, { clientPercent, hasToken }: HttpContext) {
    const message = `this node serves ${total} ${unit} at once; try again`;
    this.#open = new ResourceBudget({ total, clientPercent, unit, full: ["TOO_MANY_STREAMS", message] });
    this.#reserve = new ResourceBudget({
      total: STREAMS_RESERVED,
      clientPercent,
      unit,
      full: ["TOO_MANY_STREAMS", message],
    });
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
