/** Queries and dry runs of an application that is not built in. A query's input is in the URL, or in the body if it is long. */
import { setTimeout as sleep } from "node:timers/promises";
import type { FastifyInstance, FastifyReply } from "fastify";
import { dryRunRoute } from "../../api/dryRun.ts";
import type { Failure } from "../../api/errorCodes.ts";
import { queryBatchBody, queryBatchRoute, queryRoute, queryWithBodyRoute } from "../../api/query.ts";
import type { ParsedRequestPart } from "../../api/route.ts";
import { NDJSON } from "../../api/schemas.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { decodeTransaction, type Transaction } from "../../../chain/block/transaction.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { LIST_BYTES } from "../../directory/httpLimits.ts";
import type { QueryCall, ReaderCall, ReaderOutcome, PinnedState } from "../../node/queries/readOnlyCall.ts";
import { ReadInterrupted } from "../../node/queries/statePins.ts";
import { type HttpContext, isKvApplication } from "../context.ts";
import { toErrorBody, HttpError, createHttpError, JSON_TYPE } from "../errors.ts";
import { detachBody } from "../guards/requestBodies.ts";
import { toClientKey, holdReservationsUntilDone } from "../guards/resourceBudget.ts";
import { toRefusalJson, serializeQueryResult, parseQueriesBody, createQueryTooLargeError } from "../json/queryJson.ts";
import { NoncePool, transactionFromJson } from "../json/transactionJson.ts";
import { serveRoute } from "../serve.ts";
import { awaitLinearizable } from "./kvRoutes.ts";

/**
 * Number of attempts of an interrupted query, and the delay between them, which lets a large write reach the database.
 */
const ATTEMPTS_MAX = 5;
const RETRY_MS = 250;
/** Limits on the response size and run time of a batch. Queries beyond them are skipped. */
const BATCH_MAX_LENGTH = 64 * 1024;
const BATCH_MAX_MS = 250;
/**
 * Run time after which a batch yields to other requests from the same IP address, since a proxy's clients share one
 * address.
 */
const BATCH_TURN_MS = 10;
const SKIPPED_QUERY_LINE = "null\n";

export function addQueryRoutes(app: FastifyInstance, context: HttpContext): void {
  const { api } = context;

  const answer = async (
    name: string,
    input: unknown,
    query: ParsedRequestPart<typeof queryWithBodyRoute, "query">,
    reply: FastifyReply,
  ) => {
    if (query.linearizable) await awaitLinearizable(api, query.at);
    const outcome = await holdReservationsUntilDone(
      reply.raw,
      runQueryOrDryRun(context, reply, { name, input }, query.at),
    );
    const members = formatQueryAnswer(name, outcome, outcome.height);
    if (!members.ok) throw new HttpError(members.error);
    return reply.type(JSON_TYPE).send(`{${members.value}}`);
  };

  serveRoute(app, queryRoute, ({ params, query }, reply) =>
    answer(params.name, parseQueryInput(query.input), query, reply),
  );

  serveRoute(app, queryWithBodyRoute, (request, reply) => {
    const input = detachBody(request);
    if (input === undefined || Buffer.isBuffer(input))
      throw createHttpError("UNSUPPORTED_MEDIA_TYPE", "the body must be the input of the query, as application/json");
    return answer(request.params.name, input, request.query, reply);
  });

  serveRoute(app, queryBatchRoute, async (request, reply) => {
    const calls = parseQueriesBody(request, queryBatchBody).queries.map(({ name, input = {} }) => ({ name, input }));
    const { at, linearizable } = request.query;
    if (linearizable) await awaitLinearizable(api, at);
    const text = await holdReservationsUntilDone(reply.raw, runQueryBatch(context, reply, calls, at));
    return reply.type(NDJSON).send(text);
  });

  const nonces = new NoncePool(api.json);
  serveRoute(app, dryRunRoute, async (request, reply) => {
    const { payload, author: signer } = parseDryRunBody(detachBody(request), context, nonces);
    const { author = signer, scheduled: isScheduled, time, at, linearizable } = request.query;
    if (linearizable) await awaitLinearizable(api, at);
    const { transactionBytes } = context;
    const call = { payload, author: isScheduled ? undefined : author, isScheduled, time, transactionBytes };
    const { json, height } = await holdReservationsUntilDone(reply.raw, runQueryOrDryRun(context, reply, call, at));
    if (!json.ok) throw new HttpError({ statusCode: 400, ...json.error });
    const text = `${json.value?.slice(0, -1)},"height":${height}}`;
    if (text.length > LIST_BYTES)
      throw createHttpError("QUERY_TOO_LARGE", "the dry run: its changes are too long to show");
    context.answers.reserve(reply, text.length);
    return reply.type(JSON_TYPE).send(text);
  });
}

/** Formats the JSON members of a query's response, or returns the failure. */
function formatQueryAnswer(name: string, { json, now }: ReaderOutcome, height: number): Result<string, Failure> {
  if (!json.ok)
    return err({ statusCode: json.error.code === "UNKNOWN_QUERY" ? 404 : 400, ...toRefusalJson(json.error) });
  const text = `${serializeQueryResult(json.value)},"height":${height}${now === undefined ? "" : `,"now":${now}`}`;
  return text.length > LIST_BYTES ? err({ statusCode: 400, ...createQueryTooLargeError(name) }) : ok(text);
}

function formatBatchLine(members: ReturnType<typeof formatQueryAnswer>): string {
  if (members.ok) return `{"status":200,${members.value}}\n`;
  return `${JSON.stringify({ status: members.error.statusCode, ...toErrorBody(members.error) })}\n`;
}

/** Pins a state for reading. Throws HttpError if the server is closing or the client has disconnected. */
function pinState({ api, shutdown }: HttpContext, { raw }: FastifyReply, at: "irreversible" | "head"): PinnedState {
  if (shutdown.hasBegun) throw createHttpError("STOPPING");
  if (raw.destroyed) throw createHttpError("BUSY");
  return api.pinState(at);
}

/**
 * Runs a batch of queries on the consensus thread. Skips a long-running query, because it would delay all other
 * answers.
 */
async function runQueryBatch(
  context: HttpContext,
  reply: FastifyReply,
  calls: readonly QueryCall[],
  at: "irreversible" | "head",
): Promise<string> {
  let [text, count, workMs] = ["", 0, 0];
  const runNext = (): void => {
    const [call, began, state] = [calls[count] as QueryCall, performance.now(), pinState(context, reply, at)];
    try {
      const outcome = state.runInLine(call);
      text +=
        outcome === undefined
          ? SKIPPED_QUERY_LINE
          : formatBatchLine(formatQueryAnswer(call.name, outcome, state.height));
    } finally {
      state.release();
    }
    count++;
    workMs += performance.now() - began;
  };
  const hasMore = (): boolean => count < calls.length && text.length < BATCH_MAX_LENGTH && workMs < BATCH_MAX_MS;
  const client = toClientKey(reply.raw.req.socket.remoteAddress);
  const runTurn = (untilMs: number) => context.readers.run(client, runNext, () => hasMore() && workMs < untilMs);
  try {
    while (hasMore()) await runTurn(workMs + BATCH_TURN_MS);
  } catch (error) {
    if (!(error instanceof ReadInterrupted)) throw error;
  }
  return text + SKIPPED_QUERY_LINE.repeat(calls.length - count);
}

/**
 * Runs a short query or dry run on the consensus thread, and a long one in a worker. The state is pinned only when the
 * call starts.
 */
export async function runQueryOrDryRun(
  context: HttpContext,
  reply: FastifyReply,
  call: ReaderCall,
  at: "irreversible" | "head",
): Promise<ReaderOutcome & { readonly height: number }> {
  const { readers, threads } = context;
  const client = toClientKey(reply.raw.req.socket.remoteAddress);
  const runInTurn = <T>(run: (state: PinnedState) => T) =>
    readers.run(client, async () => {
      const state = pinState(context, reply, at);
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
      if (attempt === ATTEMPTS_MAX)
        throw createHttpError("BUSY", `the call was interrupted: ${error.message}; try again`);
      await sleep(RETRY_MS);
    }
  }
}

/** Parses the transaction in the body of a dry run. Throws HttpError. */
function parseDryRunBody(body: unknown, context: HttpContext, nonces: NoncePool): Transaction {
  if (isKvApplication(context)) throw createHttpError("NO_COLLECTIONS", "the built-in application has no dry runs");
  if (body === undefined || Buffer.isBuffer(body))
    throw createHttpError("UNSUPPORTED_MEDIA_TYPE", 'the body must be application/json, such as {"open":{"id":"a"}}');
  const bytes = transactionFromJson(body, nonces, 1);
  if (!bytes.ok) throw new HttpError({ statusCode: 400, code: bytes.error.code, message: bytes.error.message });
  const decoded = decodeTransaction(bytes.value);
  if (!decoded.ok) throw createHttpError("INVALID_REQUEST", "the body is not a transaction");
  return decoded.value;
}

function parseQueryInput(text: string | undefined): unknown {
  if (text === undefined) return {};
  const json = parseStrictJson(text);
  if (json.ok) return json.value;
  throw createHttpError("INVALID_REQUEST", `input: ${json.error}; it must be JSON such as {"id":"a"}`);
}
