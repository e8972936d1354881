/** Queries and dry runs of an application that is not built in. A query's input is in the URL, or in the body if it is long. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { dryRunRoute } from "../../api/dryRun.ts";
import { queryRoute, queryWithBodyRoute } from "../../api/query.ts";
import type { Received } from "../../api/route.ts";
import { decodeTransaction, type Transaction } from "../../../chain/block/transaction.ts";
import { parseJson } from "../../application/parseJson.ts";
import { LIST_BYTES } from "../../directory/limits.ts";
import { type HttpContext, isKv } from "../context.ts";
import { HttpError, httpError, JSON_TYPE } from "../errors.ts";
import { takeBody } from "../guards/bodies.ts";
import { clientOf, working } from "../guards/budget.ts";
import { refusalOf, resultText, tooLong } from "../json/queryJson.ts";
import { Nonces, transactionFromJson } from "../json/transactionJson.ts";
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
    const text = await inTurn(context, reply, () => {
      let time = "";
      const asked = api.ask(name, input, query.at, (now) => (time = `,"now":${now}`));
      if (asked.ok) return `{${resultText(asked.value)},"height":${api.status()[query.at].height}${time}}`;
      throw new HttpError({ statusCode: asked.error.code === "UNKNOWN_QUERY" ? 404 : 400, ...refusalOf(asked.error) });
    });
    if (text.length > LIST_BYTES) throw httpError("QUERY_TOO_LARGE", tooLong(name).message);
    return reply.type(JSON_TYPE).send(text);
  };

  serve(app, queryRoute, ({ params, query }, reply) => answer(params.name, inputOf(query.input), query, reply));

  serve(app, queryWithBodyRoute, (request, reply) => {
    const input = takeBody(request);
    if (input === undefined || Buffer.isBuffer(input))
      throw httpError("UNSUPPORTED_MEDIA_TYPE", "the body must be the input of the query, as application/json");
    return answer(request.params.name, input, request.query, reply);
  });

  const nonces = new Nonces(api.json);
  serve(app, dryRunRoute, async (request, reply) => {
    const { payload, author: signer } = transactionIn(takeBody(request), context, nonces);
    const { author = signer, at, linearizable } = request.query;
    if (linearizable) await needLinearizable(api, at);
    const text = await inTurn(context, reply, () => {
      const ran = api.dryRun({ payload, author, transactionBytes: context.transactionBytes }, at);
      if (ran.ok) return JSON.stringify({ ...ran.value, height: api.status()[at].height });
      throw new HttpError({ statusCode: 400, ...ran.error });
    });
    if (text.length > LIST_BYTES) throw httpError("QUERY_TOO_LARGE", "the dry run: its changes are too long to show");
    context.answers.hold(reply, text.length);
    return reply.type(JSON_TYPE).send(text);
  });
}

/** Runs the application's code for a request in the readers' share of time, unless the answer has lost its use by then. */
function inTurn<T>({ readers, closing }: HttpContext, { raw }: FastifyReply, work: () => T): Promise<T> {
  const done = readers.run(clientOf(raw.req.socket.remoteAddress), () => {
    if (closing.hasBegun) throw httpError("STOPPING");
    if (raw.destroyed) throw httpError("BUSY");
    return work();
  });
  return working(raw, done);
}

/** The transaction in a body. Throws HttpError. */
function transactionIn(body: unknown, context: HttpContext, nonces: Nonces): Transaction {
  if (isKv(context)) throw httpError("NO_COLLECTIONS", "the built-in application has no dry runs");
  if (body === undefined || Buffer.isBuffer(body))
    throw httpError("UNSUPPORTED_MEDIA_TYPE", 'the body must be application/json, such as {"open":{"id":"a"}}');
  const bytes = transactionFromJson(body, nonces, 1);
  if (!bytes.ok) throw new HttpError({ statusCode: 400, code: bytes.error.code, message: bytes.error.message });
  const decoded = decodeTransaction(bytes.value);
  if (!decoded.ok) throw httpError("INVALID_REQUEST", "the body is not a transaction");
  return decoded.value;
}

/** The input of a query, from the text of its parameter. */
function inputOf(text: string | undefined): unknown {
  if (text === undefined) return {};
  const json = parseJson(text);
  if (json.ok) return json.value;
  throw httpError("INVALID_REQUEST", `input: ${json.error}; it must be JSON such as {"id":"a"}`);
}
