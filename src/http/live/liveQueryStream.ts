/**
 * The event stream of one client's live queries. Answers are not queued: after backpressure, a slow client receives
 * only the newest ones.
 */
import { Readable } from "node:stream";
import type { FastifyReply } from "fastify";
import { STREAM_KEEP_ALIVE_MS } from "../../directory/httpLimits.ts";
import { HttpError } from "../errors.ts";
import type { ResponseBudget } from "../guards/responseBudget.ts";
import { splitBuffer } from "../json/blockJson.ts";
import type { SharedLiveQuery } from "./sharedLiveQuery.ts";

/**
 * Events up to this total size are joined into one socket write; larger ones are sent from shared buffers without
 * copying. An idle stream reserves this many bytes.
 */
export const COALESCE_BYTES = 16 * 1024;

export class LiveQueryStream {
  readonly body: Readable;
  readonly #reply: FastifyReply;
  readonly #answers: ResponseBudget;
  readonly #isOnce: boolean;
  /** Digest of the last answer that was sent for each query. */
  #sentDigests: readonly string[] = [];
  #stale: string | undefined;
  #sentAt = performance.now();
  #hasRoom = true;
  #hasEnded = false;

  constructor(reply: FastifyReply, answers: ResponseBudget, isOnce: boolean) {
    this.#isOnce = isOnce;
    this.#reply = reply;
    this.#answers = answers;
    const read = (): void => {
      this.#hasRoom = true;
      answers.forceReserve(reply, COALESCE_BYTES);
    };
    this.body = new Readable({ read, highWaterMark: COALESCE_BYTES });
    // An initial comment flushes the response headers.
    this.body.push(": open\n\n");
  }

  /** Whether this is a one-shot stream (a poll) that has sent its answers. */
  get isComplete(): boolean {
    return this.#isOnce && this.#sentDigests.length > 0;
  }

  /**
   * Sends changed answers, a warning that the node is stale, or a keep-alive. Answers are withheld until all queries
   * are up to date.
   * @returns whether anything was sent
   */
  send(queries: readonly SharedLiveQuery[], stale: string | undefined, now: number): boolean {
    if (!this.#hasRoom || this.#hasEnded) return false;
    const pieces: Buffer[] = [];
    if (stale !== undefined && (stale !== this.#stale || this.#isKeepAliveDue(now)))
      pieces.push(Buffer.from(`stale: ${stale}\n\n`));
    const isNew = ({ digest }: SharedLiveQuery, index: number): boolean => digest !== this.#sentDigests[index];
    const last = queries.some(({ isDue }) => isDue) ? -1 : queries.findLastIndex(isNew);
    for (const [index, query] of queries.entries()) {
      if (index > last || !isNew(query, index)) continue;
      const time = query.now === undefined ? "" : `"now":${query.now},`;
      const more = index < last ? '"more":true,' : "";
      pieces.push(Buffer.from(`data: {"index":${index},"height":${query.height},${more}${time}`), query.answer);
    }
    if (pieces.length === 0 && this.#isKeepAliveDue(now)) pieces.push(Buffer.from(": keep-alive\n\n"));
    if (pieces.length > 0 && !this.#push(pieces, now)) return false;
    this.#stale = stale;
    if (last >= 0) this.#sentDigests = queries.map(({ digest }) => digest);
    return pieces.length > 0;
  }

  #isKeepAliveDue(now: number): boolean {
    return now >= this.#sentAt + STREAM_KEEP_ALIVE_MS;
  }

  /**
   * Writes buffers to the stream. Returns false if the memory limit for responses is reached; a later refresh then
   * retries.
   */
  #push(pieces: readonly Buffer[], now: number): boolean {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    try {
      this.#answers.reserve(this.#reply, Math.max(COALESCE_BYTES, bytes));
    } catch (error) {
      if (error instanceof HttpError) return false;
      throw error;
    }
    const chunks =
      bytes <= COALESCE_BYTES ? [Buffer.concat(pieces)] : pieces.flatMap((piece) => [...splitBuffer(piece)]);
    for (const chunk of chunks) this.#hasRoom = this.body.push(chunk);
    this.#sentAt = now;
    return true;
  }

  end(): void {
    if (!this.#hasEnded) this.body.push(null);
    this.#hasEnded = true;
  }
}
