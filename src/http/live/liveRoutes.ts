/** `POST /v1/live`: the answers of queries as server-sent events. */
import type { FastifyInstance } from "fastify";
import { liveBody, liveRoute } from "../../api/liveQueries.ts";
import { EVENT_STREAM } from "../../api/schemas.ts";
import type { HttpContext } from "../context.ts";
import type { ActiveRequests } from "../guards/activeRequests.ts";
import { parseQueriesBody } from "../json/queryJson.ts";
import { serveRoute } from "../serve.ts";
import type { LiveQueries } from "./liveQueries.ts";

export function addLiveRoutes(
  app: FastifyInstance,
  { bodies }: HttpContext,
  live: LiveQueries,
  requests: ActiveRequests,
): void {
  app.addHook("preClose", async () => live.close());

  serveRoute(app, liveRoute, (request, reply) => {
    const data = parseQueriesBody(request, liveBody);
    const events = live.open(data.queries, reply, data.once === true);
    // A live stream has its own limits, so stop counting it against the body and request limits. A one-shot poll counts
    // as an ordinary request.
    if (data.once !== true) {
      bodies.forceReserve(reply.raw, 0);
      requests.exemptFromLimit(reply.raw);
      void reply.header("connection", "close");
    }
    return reply.type(EVENT_STREAM).header("x-accel-buffering", "no").send(events);
  });
}
