/** Tracks active requests and their connections, limits their number, and disconnects slow readers. */
import type { ServerResponse } from "node:http";
import { Socket } from "node:net";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { addCount } from "../../../base/counts.ts";
import { readAuthor } from "../../../chain/block/transaction.ts";
import type { Logger } from "../../system/logging.ts";
import { ResourceBudget, runAfterRequest } from "./resourceBudget.ts";
import { toRequestHook, createMempoolFullFailure, HttpError } from "../errors.ts";
import {
  REQUESTS_PER_AUTHOR,
  REQUESTS_MAX,
  SLOW_READER_BYTES,
  SLOW_READER_CHECK_MS,
  SLOW_READER_MS,
} from "../../directory/httpLimits.ts";

export interface SlowReaderLimits {
  /** A client that reads fewer than {@link SLOW_READER_BYTES} within this time is disconnected, ms. */
  readonly forMs: number;
  readonly checkMs: number;
}

/** Progress of a client in reading a response. */
interface ReadProgress {
  /** Bytes that have been flushed to the client's socket. */
  readonly taken: number;
  readonly at: number;
}

export function isReadRequest(request: FastifyRequest): boolean {
  const { method } = request;
  return method === "GET" || method === "HEAD" || request.routeOptions.config.declared?.right === "read";
}

export class ActiveRequests {
  readonly #log: Logger;
  #budget: ResourceBudget | undefined;
  /**
   * Open responses. If a response has unsent data, its value is the client's last read progress, used to detect slow
   * readers.
   */
  readonly #open = new Map<ServerResponse, ReadProgress | undefined>();
  readonly #bySocket = new WeakMap<Socket, Set<ServerResponse>>();
  /** Number of active submit requests, by the claimed author of their first transaction. */
  readonly #byAuthor = new Map<string, number>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Whether a connection has a response in progress, or a fully received request that awaits its response. */
  hasResponseInProgress(socket: Socket): boolean {
    for (const { req, headersSent } of this.#bySocket.get(socket) ?? []) if (req.complete || headersSent) return true;
    return false;
  }

  /** Exempts a request from the limit on active requests, because a different limit applies to it. */
  exemptFromLimit(response: ServerResponse): void {
    this.#budget?.forceReserve(response, 0);
  }

  /**
   * Counts a submission against its author. Submissions wait for blocks, so one author could occupy all request slots.
   * @throws HttpError if few slots are left and the author already holds {@link REQUESTS_PER_AUTHOR}
   */
  countSubmission(response: ServerResponse, transaction: Uint8Array): void {
    const author = readAuthor(transaction);
    if ((this.#byAuthor.get(author) ?? 0) >= REQUESTS_PER_AUTHOR && this.#budget?.isNearlyExhausted(response) === true)
      throw new HttpError(createMempoolFullFailure());
    addCount(this.#byAuthor, author, 1);
    runAfterRequest(response, () => addCount(this.#byAuthor, author, -1));
  }

  install(
    app: FastifyInstance,
    clientPercent: number,
    slow: SlowReaderLimits = { forMs: SLOW_READER_MS, checkMs: SLOW_READER_CHECK_MS },
  ) {
    const budget = new ResourceBudget({ total: REQUESTS_MAX, clientPercent, unit: "requests in work", full: ["BUSY"] });
    this.#budget = budget;
    const check = toRequestHook((_, { raw }) => {
      this.#trackResponse(raw);
      budget.reserve(raw);
    });
    app.addHook("onRequest", check);
    // Defer a pipelined read until the earlier responses on its connection are sent, because one packet can hold a
    // thousand requests.
    app.addHook("preValidation", (request, { raw }, done) => {
      if (raw.socket === null && isReadRequest(request)) raw.once("socket", () => setImmediate(done));
      else done();
    });
    const timer = setInterval(() => this.#disconnectSlowReaders(slow.forMs), slow.checkMs);
    app.addHook("onClose", async () => clearInterval(timer));
  }

  #trackResponse(response: ServerResponse): void {
    const { socket } = response.req;
    this.#open.set(response, undefined);
    const onSocket = this.#bySocket.get(socket) ?? this.#trackSocket(socket);
    onSocket.add(response);
    // The event "close" fires when the response is sent or the connection closes.
    response.once("close", () => {
      this.#open.delete(response);
      onSocket.delete(response);
    });
  }

  /** Closes queued pipelined responses when their connection closes, which not every release of Node.js does. */
  #trackSocket(socket: Socket): Set<ServerResponse> {
    const responses = new Set<ServerResponse>();
    this.#bySocket.set(socket, responses);
    const closeRest = (): void => responses.forEach((response) => response.destroy().emit("close"));
    if (socket instanceof Socket) socket.once("close", () => setImmediate(closeRest));
    return responses;
  }

  #disconnectSlowReaders(forMs: number): void {
    const now = performance.now();
    for (const [response, before] of this.#open) {
      const { socket } = response;
      if (socket === null || socket.writableLength === 0) {
        this.#open.set(response, undefined);
        continue;
      }
      const taken = socket.bytesWritten - socket.writableLength;
      if (before === undefined || taken - before.taken >= SLOW_READER_BYTES) {
        this.#open.set(response, { taken, at: now });
      } else if (now - before.at >= forMs) {
        this.#log.write("info", "http", "cuts off a slow reader", { url: response.req.url, taken });
        socket.destroy();
      }
    }
  }
}
