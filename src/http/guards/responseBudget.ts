/**
 * Limits the memory of responses that clients have not read yet. A buffered response is counted when it is sent, and a
 * streamed response is refused unless its route has reserved memory.
 */
import type { ServerResponse } from "node:http";
import { Readable, Stream } from "node:stream";
import { setImmediate as eventLoop } from "node:timers/promises";
import type { FastifyInstance, FastifyReply } from "fastify";
import { ANSWER_TEXT_BYTES, CHUNK_BYTES, SMALL_ANSWER_BYTES } from "../../directory/httpLimits.ts";
import { splitBuffer, coalesceIntoChunks } from "../json/blockJson.ts";
import { ResourceBudget } from "./resourceBudget.ts";
import { isReadRequest } from "./activeRequests.ts";

export class ResponseBudget {
  readonly #budget: ResourceBudget;
  readonly #smallBytes: number;
  /** Responses for which the route has reserved memory. */
  readonly #reserved = new WeakSet<ServerResponse>();
  /** Bytes of serialized text that clients have not read yet. */
  #textBytes = 0;
  /** Resolves when any client has read its pending chunk of response text. */
  #drained: PromiseWithResolvers<void> | undefined;

  /**
   * Creates the budget.
   * @param smallBytes responses up to this size are not counted
   */
  constructor(total: number, clientPercent: number, smallBytes = SMALL_ANSWER_BYTES) {
    this.#smallBytes = smallBytes;
    this.#budget = new ResourceBudget({
      total,
      clientPercent,
      unit: "bytes of answers under way",
      full: ["BUSY", "too many large answers at once; try again"],
      free: smallBytes,
    });
  }

  /** Sets the bytes that are reserved for a response. Throws HttpError if the budget is exhausted. */
  reserve({ raw }: FastifyReply, bytes: number): void {
    this.#budget.reserve(raw, bytes);
    this.#reserved.add(raw);
  }

  /** Reserves bytes even beyond the limit, for a response that cannot be refused because its work is already done. */
  forceReserve({ raw }: FastifyReply, bytes: number): void {
    this.#budget.forceReserve(raw, bytes);
    this.#reserved.add(raw);
  }

  /**
   * Streams text with backpressure. Each chunk is counted on top of the memory that the route reserved for the source
   * data, because JSON can be many times as long.
   */
  sendText(reply: FastifyReply, type: string, pieces: Iterable<string>): FastifyReply {
    const text = reply.request.method === "HEAD" ? [] : coalesceIntoChunks(pieces);
    return reply.type(type).send(Readable.from(this.#streamChunks(reply.raw, text)));
  }

  async *#streamChunks(response: ServerResponse, pieces: Iterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
    const held = this.#budget.getReserved(response);
    while (held > 0 && this.#mustWait(response)) await this.#waitForDrain();
    if (response.destroyed) return;
    for (const piece of pieces) {
      this.#budget.forceReserve(response, held + piece.length);
      this.#textBytes += piece.length;
      try {
        yield* splitBuffer(piece);
      } finally {
        this.#budget.forceReserve(response, held);
        this.#textBytes -= piece.length;
        this.#drained?.resolve();
        this.#drained = undefined;
      }
      // A short chunk is the last one, so return without yielding to the event loop, which is slow on a busy node.
      if (piece.length < CHUNK_BYTES) return;
      await eventLoop();
      while (this.#mustWait(response)) await this.#waitForDrain();
      if (response.destroyed) return;
    }
  }

  /**
   * Whether a response must pause because unread text exceeds the memory limit. The pause ends when clients read the
   * text or are disconnected.
   */
  #mustWait(response: ServerResponse): boolean {
    return this.#textBytes > ANSWER_TEXT_BYTES && this.#budget.isOverdrawn(response) && !response.destroyed;
  }

  #waitForDrain(): Promise<void> {
    return (this.#drained ??= Promise.withResolvers()).promise;
  }

  install(app: FastifyInstance): void {
    app.addHook("onSend", (request, reply, payload, done) => {
      if (payload instanceof Stream && !this.#reserved.has(reply.raw))
        throw new Error(`${request.routeOptions.url} sends a stream, and has not said what it holds`);
      if (typeof payload !== "string" && !Buffer.isBuffer(payload)) return done();
      const length = Buffer.byteLength(payload);
      if (length <= this.#smallBytes || request.method === "HEAD") return done();
      if (isReadRequest(request) && reply.statusCode === 200) this.reserve(reply, length);
      else this.forceReserve(reply, length);
      // The response is sent in chunks, because a single write shows no progress until the client has read all of it.
      const bytes = typeof payload === "string" ? Buffer.from(payload) : payload;
      void reply.header("content-length", length);
      done(null, Readable.from(splitBuffer(bytes)));
    });
  }
}
