/** The stream of one client's live queries. It has no queue: a slow reader gets the newest answers when it has room again. */
import { Readable } from "node:stream";
import type { FastifyReply } from "fastify";
import { STREAM_KEEP_ALIVE_MS } from "../../directory/limits.ts";
import { HttpError } from "../errors.ts";
import type { Answers } from "../guards/answers.ts";
import { bufferChunks } from "../json/blockJson.ts";
import type { SharedQuery } from "./sharedQuery.ts";

/** Size up to which events are joined, because a write to a socket costs more than a copy. Larger ones stay shared. An idle stream counts as holding this much. */
export const JOINED_BYTES = 16 * 1024;

export class LiveStream {
  readonly queries: readonly SharedQuery[];
  readonly body: Readable;
  readonly #reply: FastifyReply;
  readonly #answers: Answers;
  /** Version of each query's answer that the reader has got. */
  readonly #sent: number[];
  #stale: string | undefined;
  #sentAt = performance.now();
  #hasRoom = true;
  #hasEnded = false;

  constructor(queries: readonly SharedQuery[], reply: FastifyReply, answers: Answers) {
    this.queries = queries;
    this.#sent = queries.map(() => 0);
    this.#reply = reply;
    this.#answers = answers;
    const read = (): void => {
      this.#hasRoom = true;
      answers.keep(reply, JOINED_BYTES);
    };
    this.body = new Readable({ read, highWaterMark: JOINED_BYTES });
    // The head of the answer leaves with the first bytes.
    this.body.push(": open\n\n");
  }

  /** Sends the answers that have changed, the node's staleness, or a keep-alive. */
  send(stale: string | undefined, now: number): void {
    if (!this.#hasRoom || this.#hasEnded) return;
    const pieces: Buffer[] = [];
    const indexes: number[] = [];
    if (stale !== undefined && (stale !== this.#stale || this.#isQuiet(now)))
      pieces.push(Buffer.from(`stale: ${stale}\n\n`));
    for (const [index, query] of this.queries.entries()) {
      // A first answer waits until it is current, since the reader may have just written.
      if (query.version === this.#sent[index] || (query.isDue && this.#sent[index] === 0)) continue;
      const time = query.now === undefined ? "" : `"now":${query.now},`;
      pieces.push(Buffer.from(`data: {"index":${index},"height":${query.height},${time}`), query.answer);
      indexes.push(index);
    }
    if (pieces.length === 0 && this.#isQuiet(now)) pieces.push(Buffer.from(": keep-alive\n\n"));
    if (pieces.length > 0 && !this.#push(pieces, now)) return;
    this.#stale = stale;
    for (const index of indexes) this.#sent[index] = (this.queries[index] as SharedQuery).version;
  }

  #isQuiet(now: number): boolean {
    return now >= this.#sentAt + STREAM_KEEP_ALIVE_MS;
  }

  /** Returns false if the memory for answers is used up. A later round tries again. */
  #push(pieces: readonly Buffer[], now: number): boolean {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    try {
      this.#answers.hold(this.#reply, Math.max(JOINED_BYTES, bytes));
    } catch (error) {
      if (error instanceof HttpError) return false;
      throw error;
    }
    const chunks =
      bytes <= JOINED_BYTES ? [Buffer.concat(pieces)] : pieces.flatMap((piece) => [...bufferChunks(piece)]);
    for (const chunk of chunks) this.#hasRoom = this.body.push(chunk);
    this.#sentAt = now;
    return true;
  }

  end(): void {
    if (!this.#hasEnded) this.body.push(null);
    this.#hasEnded = true;
  }
}
