/** Queries and dry runs of an application that is not built in. A query's input is in the URL, or in the body if it is long. */
import { setTimeout as sleep } from "node:timers/promises";
import type { FastifyInstance, FastifyReply } from "fastify";
import { dryRunRoute } from "../../api/dryRun.ts";
import { queryRoute, queryWithBodyRoute } from "../../api/query.ts";
import type { Received } from "../../api/route.ts";
import { decodeTransaction, type Transaction } from "../../../chain/block/transaction.ts";
import { parseJson } from "../../application/parseJson.ts";
import { LIST_BYTES } from "../../directory/limits.ts";
import type { ReaderCall, ReaderOutcome } from "../../node/queries/readerCall.ts";
import { ReadInterrupted } from "../../node/queries/statePins.ts";
import type { PinnedState } from "../../node/api.ts";
import { type HttpContext, isKv } from "../context.ts";
import { HttpError, httpError, JSON_TYPE } from "../errors.ts";
import { takeBody } from "../guards/bodies.ts";
import { clientOf, working } from "../guards/budget.ts";
import { refusalOf, resultText, tooLong } from "../json/queryJson.ts";
import { Nonces, transactionFromJson } from "../json/transactionJson.ts";
import { serve } from "../serve.ts";
import { needLinearizable } from "./kvRoutes.ts";

/** Attempts of a call that is interrupted, and the time between them, in which a large change reaches the database. */
const ATTEMPTS = 5;
const RETRY_MS = 250;

export function addQueryRoutes(app: FastifyInstance, context: HttpContext): void {
  const { api } = context;

  const answer = async (
    name: string,
    input: unknown,
    query: Received<typeof queryWithBodyRoute, "query">,
    reply: FastifyReply,
  ) => {
    if (query.linearizable) await needLinearizable(api, query.at);
    const { json, height, now } = await working(reply.raw, runCall(context, reply, { name, input }, query.at));
    if (!json.ok)
      throw new HttpError({ statusCode: json.error.code === "UNKNOWN_QUERY" ? 404 : 400, ...refusalOf(json.error) });
    const text = `{${resultText(json.value)},"height":${height}${now === undefined ? "" : `,"now":${now}`}}`;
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
    const call = { payload, author, transactionBytes: context.transactionBytes };
    const { json, height } = await working(reply.raw, runCall(context, reply, call, at));
    if (!json.ok) throw new HttpError({ statusCode: 400, ...json.error });
    const text = `${json.value?.slice(0, -1)},"height":${height}}`;
    if (text.length > LIST_BYTES) throw httpError("QUERY_TOO_LARGE", "the dry run: its changes are too long to show");
    context.answers.hold(reply, text.length);
    return reply.type(JSON_TYPE).send(text);
  });
}

/** Runs a call in line if it is short, and else in a thread. Its state is pinned only when its turn has come. */
async function runCall(
  { api, readers, threads, closing }: HttpContext,
  { raw }: FastifyReply,
  call: ReaderCall,
  at: "irreversible" | "head",
): Promise<ReaderOutcome & { readonly height: number }> {
  const client = clientOf(raw.req.socket.remoteAddress);
  const runInTurn = <T>(run: (state: PinnedState) => T) =>
    readers.run(client, async () => {
      if (closing.hasBegun) throw httpError("STOPPING");
      if (raw.destroyed) throw httpError("BUSY");
      const state = api.pinState(at);
      try {
        return { outcome: await run(state), height: state.height };
      } finally {
        state.release();
      }
    });
  for (let attempt = 1; ; attempt++) {
    try {
      const short = await runInTurn((state) => state.runInLine(call));
      if (short.outcome !== undefined) return { ...short.outcome, height: short.height };
      const long = await threads.run(client, () => runInTurn((state) => state.runInThread(call)));
      return { ...long.outcome, height: long.height };
    } catch (error) {
      if (!(error instanceof ReadInterrupted)) throw error;
      if (attempt === ATTEMPTS) throw httpError("BUSY", `the call was interrupted: ${error.message}; try again`);
      await sleep(RETRY_MS);
    }
  }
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
