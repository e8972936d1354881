/** `POST /v1/live`: the answers of queries as server-sent events. */
import type { FastifyInstance } from "fastify";
import { liveBody, liveRoute } from "../../api/live.ts";
import { EVENT_STREAM } from "../../api/schemas.ts";
import { httpError } from "../errors.ts";
import type { HttpContext } from "../context.ts";
import { takeBody } from "../guards/bodies.ts";
import type { RequestsInWork } from "../guards/requests.ts";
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
    const body = takeBody(request);
    if (body === undefined || Buffer.isBuffer(body))
      throw httpError(
        "UNSUPPORTED_MEDIA_TYPE",
        'the body must be application/json, such as {"queries":[{"name":"list"}]}',
      );
    const { data, error } = liveBody.safeParse(body);
    if (data === undefined) {
      const [issue] = error.issues;
      throw httpError("INVALID_REQUEST", `${issue?.path.join(".") || "the body"}: ${issue?.message}`);
    }
    const events = live.open(data.queries, reply, data.once === true);
    // Live queries have bounds of their own, and leave those of other requests alone. A poll is a request like others.
    if (data.once !== true) {
      bodies.keep(reply.raw, 0);
      requests.exempt(reply.raw);
      void reply.header("connection", "close");
    }
    return reply.type(EVENT_STREAM).header("x-accel-buffering", "no").send(events);
  });
}
