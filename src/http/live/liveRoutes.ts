/** `POST /v1/live`: the answers of queries as server-sent events. */
import type { FastifyInstance } from "fastify";
import { liveBody, liveRoute } from "../../api/live.ts";
import { EVENT_STREAM } from "../../api/schemas.ts";
import type { HttpContext } from "../context.ts";
import type { RequestsInWork } from "../guards/requests.ts";
import { takeQueries } from "../json/queryJson.ts";
import { serve } from "../serve.ts";
import type { LiveQueries } from "./liveQueries.ts";

export function addLiveRoutes(
  app: FastifyInstance,
  { bodies }: HttpContext,
  live: LiveQueries,
  requests: RequestsInWork,
): void {
  app.addHook("preClose", async () => live.close());

  serve(app, liveRoute, (request, reply) => {
    const data = takeQueries(request, liveBody);
    const events = live.open(data.queries, reply, data.once === true);
    // A live stream has its own limits, so it releases its body and request budgets. A poll counts as an ordinary
    // request.
    if (data.once !== true) {
      bodies.keep(reply.raw, 0);
      requests.exempt(reply.raw);
      void reply.header("connection", "close");
    }
    return reply.type(EVENT_STREAM).header("x-accel-buffering", "no").send(events);
  });
}
