/** `/v1/query`: queries of an application that is not built in. The input is in the URL, or in the body if it is long. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { queryRoute, queryWithBodyRoute } from "../../api/query.ts";
import type { Received } from "../../api/route.ts";
import { parseJson } from "../../application/parseJson.ts";
import { LIST_BYTES } from "../../directory/limits.ts";
import type { HttpContext } from "../context.ts";
import { HttpError, httpError, JSON_TYPE } from "../errors.ts";
import { takeBody } from "../guards/bodies.ts";
import { serve } from "../serve.ts";
import { needLinearizable } from "./kvRoutes.ts";

export function addQueryRoutes(app: FastifyInstance, context: HttpContext): void {
  const { api } = context;

  const answer = async (
    name: string,
    input: unknown,
    query: Received<typeof queryWithBodyRoute, "query">,
    reply: FastifyReply,
  ) => {
    if (query.linearizable) await needLinearizable(api, query.at);
    let time = "";
    const asked = api.ask(name, input, query.at, (now) => (time = `,"now":${now}`));
    if (!asked.ok) {
      const { code, message, applicationCode } = asked.error;
      const details = applicationCode !== undefined && { details: { applicationCode } };
      throw new HttpError({ statusCode: code === "UNKNOWN_QUERY" ? 404 : 400, code, message, ...details });
    }
    const readAt = api.status()[query.at].height;
    const result = JSON.stringify(asked.value) ?? 'null,"isUndefined":true';
    const text = `{"result":${result},"height":${readAt}${time}}`;
    if (text.length > LIST_BYTES)
      throw httpError("QUERY_TOO_LARGE", `${name}: the answer is too long; ask for less at a time`);
    return reply.type(JSON_TYPE).send(text);
  };

  serve(app, queryRoute, ({ params, query }, reply) => answer(params.name, inputOf(query.input), query, reply));

  serve(app, queryWithBodyRoute, (request, reply) => {
    const input = takeBody(request);
    if (input === undefined || Buffer.isBuffer(input))
      throw httpError("UNSUPPORTED_MEDIA_TYPE", "the body must be the input of the query, as application/json");
    return answer(request.params.name, input, request.query, reply);
  });
}

/** The input of a query, from the text of its parameter. */
function inputOf(text: string | undefined): unknown {
  if (text === undefined) return {};
  const json = parseJson(text);
  if (json.ok) return json.value;
  throw httpError("INVALID_REQUEST", `input: ${json.error}; it must be JSON such as {"id":"a"}`);
}
