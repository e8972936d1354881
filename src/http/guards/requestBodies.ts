/**
 * Reads request bodies, and limits their total memory. A body counts against the limit only until the mempool has its
 * transactions or the response is sent, not while the request waits for a block.
 */
import { isUtf8 } from "node:buffer";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { HARD_LIMITS } from "../../../chain/constants.ts";
import { BYTES_TYPE, NDJSON } from "../../api/schemas.ts";
import { STORE_HASH_HINT, NODE_TRANSACTION_BYTES } from "../../application/transactionSize.ts";
import { NOT_JSON, parseStrictJson } from "../../application/parseJson.ts";
import { PROPOSAL_BODY_BYTES } from "../../api/limits.ts";
import { SMALL_BODY_BYTES } from "../../directory/httpLimits.ts";
import { toRequestHook, createMempoolFullFailure, HttpError, createHttpError } from "../errors.ts";
import { ResourceBudget } from "./resourceBudget.ts";
import { isReadRequest } from "./activeRequests.ts";

/** Takes the body out of the request, so that it can be freed while the request waits for a block. */
export function detachBody(request: FastifyRequest): unknown {
  const { body } = request;
  request.body = undefined;
  return body;
}

export function createBodyBudget(total: number, clientPercent: number): ResourceBudget {
  return new ResourceBudget({
    total,
    clientPercent,
    unit: "bytes under way",
    full: ["BUSY", "too many large requests at once; try again"],
    free: SMALL_BODY_BYTES,
    modest: PROPOSAL_BODY_BYTES,
  });
}

/**
 * Refuses large bodies before reading them if the budget or the mempool is full. Repeatedly reading bodies that the
 * mempool then rejects would leave no time for blocks.
 * @param roomBytes returns the mempool's free capacity, in bytes
 */
export function installBodyLimits(app: FastifyInstance, budget: ResourceBudget, roomBytes: () => number): void {
  const check = toRequestHook((request, reply) => {
    const bytes = getMaxBodyBytes(request);
    if (bytes <= SMALL_BODY_BYTES) return;
    const others = budget.used;
    budget.reserve(reply.raw, bytes);
    // Accept the body if the other pending bodies leave any mempool capacity, even too little for it, because a batch
    // can be accepted in part.
    if (others < roomBytes() || isReadRequest(request)) return;
    budget.forceReserve(reply.raw, 0);
    throw new HttpError(createMempoolFullFailure());
  });
  app.addHook("onRequest", check);
  installBodyParsers(app);
}

/** Returns the maximum size of a request's body: its Content-Length, or the route's limit for a chunked body. */
function getMaxBodyBytes({ headers, routeOptions }: FastifyRequest): number {
  const { bodyLimit, config } = routeOptions;
  if (config.declared?.readsWhileAnswering === true) return 0;
  if (headers["transfer-encoding"] !== undefined) return bodyLimit;
  const length = Number(headers["content-length"] ?? 0);
  return Number.isFinite(length) ? Math.min(length, bodyLimit) : bodyLimit;
}

/** Responses to `Expect: 100-continue` requests for which 100 Continue has not been sent yet. */
const pendingContinues = new WeakMap<IncomingMessage, ServerResponse>();

export function awaits100Continue(request: IncomingMessage): boolean {
  return pendingContinues.has(request);
}

/** Installs parsers that decode JSON bodies and keep other bodies as bytes. */
function installBodyParsers(app: FastifyInstance): void {
  // Node.js would send 100 Continue at once. Deferring it lets a request be refused by its headers alone (RFC 9110,
  // 10.1.1).
  app.server.on("checkContinue", (request, response) => {
    pendingContinues.set(request, response);
    app.server.emit("request", request, response);
  });
  app.removeAllContentTypeParsers();
  app.addContentTypeParser("application/json", (request: FastifyRequest) => readBody(request).then(parseJsonBody));
  app.addContentTypeParser([BYTES_TYPE, NDJSON], (request: FastifyRequest) => {
    if (request.routeOptions.config.declared?.readsWhileAnswering !== true) return readBody(request);
    send100Continue(request.raw);
    return Promise.resolve(request.raw);
  });
}

function send100Continue(request: IncomingMessage): void {
  pendingContinues.get(request)?.writeContinue();
  pendingContinues.delete(request);
}

/**
 * Number of body chunks that are concatenated at a time, so that a client that sends single bytes cannot create
 * millions of objects.
 */
const CHUNKS_PER_CONCAT = 256;

/** Reads a whole body. Rejects with HttpError if it exceeds the limit of its route, or does not come completely. */
function readBody({ raw, headers, routeOptions: { bodyLimit, url } }: FastifyRequest): Promise<Buffer> {
  const announced = Number(headers["content-length"]);
  const tooLarge = (): Error => createHttpError("BODY_TOO_LARGE", describeBodyTooLarge(bodyLimit, url));
  if (announced > bodyLimit) return Promise.reject(tooLarge());
  send100Continue(raw);
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let joined = 0;
    let bytes = 0;
    const take = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes > bodyLimit) return end(tooLarge());
      if (chunks.push(chunk) === joined + CHUNKS_PER_CONCAT) chunks.push(Buffer.concat(chunks.splice(joined++)));
    };
    const broken = (): void => end(createHttpError("INVALID_CONTENT_LENGTH"));
    const end = (error?: Error): void => {
      raw.off("data", take).off("end", end).off("error", broken);
      if (error !== undefined) reject(error);
      else if (!Number.isNaN(announced) && bytes !== announced) broken();
      else resolve(chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks));
    };
    raw.on("data", take).on("end", end).on("error", broken);
  });
}

function describeBodyTooLarge(limit: number, url: string | undefined): string {
  const text = `the body is larger than the ${limit} bytes that this endpoint takes`;
  if (url !== "/v1/transactions") return text;
  const setting = `production.transactionBytes (default ${NODE_TRANSACTION_BYTES}, at most ${HARD_LIMITS.transactionBytes})`;
  return `${text}. The setting ${setting} limits the size of a transaction. Better ${STORE_HASH_HINT}`;
}

function parseJsonBody(body: Buffer): unknown {
  if (!isUtf8(body)) throw createHttpError("NOT_JSON");
  const json = parseStrictJson(body.toString().replace(/^\ufeff/, ""));
  if (json.ok) return json.value;
  throw json.error === NOT_JSON ? createHttpError("NOT_JSON") : createHttpError("NOT_JSON", `the body ${json.error}`);
}
