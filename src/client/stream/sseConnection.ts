/** A connection to a node's event stream. It reads only as fast as its events are consumed. */
import {
  type NodeResponse,
  readBoundedText,
  type HttpCaller,
  readChainIdHeader,
  type NoResponse,
  REDIRECT,
  findRedirectFailure,
} from "../request/httpRequest.ts";
import { parseRetryAfterMs } from "../../../base/httpSemantics.ts";
import { RESPONSE_MAX_BYTES, ERROR_BYTES } from "../request/responseLimits.ts";
import { formatShortMessage, findSystemErrorCode } from "../errors.ts";
import type { PlainRequestInit, PooledNode } from "../request/nodePool.ts";
import { SseParser, type ServerSentEvent } from "./sse.ts";
import { TimeLimit, untilAborted } from "../request/timeLimit.ts";

/** Time limit for the response headers, ms. */
const OPEN_TIMEOUT_MS = 10_000;
/** Time without any byte after which a connection counts as dead. Nodes send something every 15 s. */
export const IDLE_TIMEOUT_MS = 40_000;

interface StreamRequest {
  readonly path: string;
  readonly lastEventId?: string | undefined;
  /** JSON body. With a body, the request is a POST. */
  readonly body?: string;
}

type ChunkResult = Awaited<ReturnType<ReadableStreamDefaultReader<Uint8Array>["read"]>>;

/** Result of waiting for an event. */
export type NextEventResult =
  | { readonly kind: "event"; readonly event: ServerSentEvent }
  /** No event came in the given time. `hadBytes` is true if other bytes did, such as a comment. */
  | { readonly kind: "quiet"; readonly hadBytes: boolean }
  | { readonly kind: "end"; readonly why: string };

export class SseConnection {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #parser = new SseParser(RESPONSE_MAX_BYTES);
  readonly #decoder = new TextDecoder();
  readonly #abort: () => void;
  readonly #caller: HttpCaller;
  /** Id of the node's chain; undefined if the header `cairn-chain` is missing. */
  readonly chainId: string | undefined;
  /** True if the node may have lacked the newest blocks when the connection began. */
  readonly isStale: boolean;
  #events: Iterator<ServerSentEvent, void> | undefined;
  #reading: Promise<ChunkResult | Error> | undefined;

  private constructor(body: ReadableStream<Uint8Array>, response: Response, abort: () => void, caller: HttpCaller) {
    this.chainId = readChainIdHeader(response);
    this.isStale = response.headers.has("cairn-stale");
    this.#reader = body.getReader();
    this.#abort = abort;
    this.#caller = caller;
  }

  /** Opens a connection within a time limit. If the answer is not a stream, it is returned instead. Never rejects. */
  static async open(
    node: PooledNode,
    { path, lastEventId, body }: StreamRequest,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
    caller: HttpCaller,
  ): Promise<SseConnection | NodeResponse | NoResponse> {
    const { platform } = caller;
    const ended = new AbortController();
    const abort = (): void => ended.abort();
    const close = (): void => {
      signal?.removeEventListener("abort", abort);
      abort();
    };
    signal?.addEventListener("abort", abort);
    const limit = new TimeLimit(Math.min(timeoutMs, OPEN_TIMEOUT_MS), signal, platform);
    try {
      const headers = {
        accept: "text/event-stream",
        ...(lastEventId === undefined ? {} : { "last-event-id": lastEventId }),
        ...(body === undefined ? {} : { "content-type": "application/json" }),
      };
      const init: PlainRequestInit = {
        headers,
        redirect: REDIRECT,
        signal: ended.signal,
        ...(body !== undefined && { method: "POST", body }),
      };
      const response = await limit.race(node.fetch(path, init));
      const isStream = response.headers.get("content-type")?.toLowerCase().startsWith("text/event-stream") ?? false;
      if (response.status === 200 && isStream && response.body !== null) {
        return new SseConnection(response.body, response, close, caller);
      }
      const redirect = findRedirectFailure(response, node.url);
      const text = redirect === undefined ? ((await limit.race(readBoundedText(response, ERROR_BYTES))) ?? "") : "";
      close();
      const { status } = response;
      const retryAfterMs = parseRetryAfterMs(response.headers, platform.now());
      return (
        redirect ?? {
          kind: "answer",
          status,
          retryAfterMs,
          chainId: readChainIdHeader(response),
          text,
        }
      );
    } catch (error) {
      close();
      const why = signal?.aborted ? "aborted" : "unreachable";
      return {
        kind: "lost",
        why,
        message: `cannot reach ${node.url}: ${formatShortMessage(error)}`,
        systemCode: findSystemErrorCode(error),
      };
    } finally {
      limit.end();
    }
  }

  /** Waits for the next event for at most `quietMs`, and until the signal aborts. Never rejects. */
  async next(quietMs: number, signal?: AbortSignal): Promise<NextEventResult> {
    try {
      return await this.#readNextEvent(quietMs, signal);
    } catch (error) {
      return { kind: "end", why: formatShortMessage(error) };
    }
  }

  async #readNextEvent(quietMs: number, signal: AbortSignal | undefined): Promise<NextEventResult> {
    for (;;) {
      const event = this.#events?.next();
      if (event?.done === false) return { kind: "event", event: event.value };
      this.#events = undefined;
      // A pending read is reused after a timeout, so that its data is not lost.
      this.#reading ??= this.#reader.read().catch((error: unknown) => new Error(formatShortMessage(error)));
      const read = await this.#awaitWithTimeout(this.#reading, quietMs, signal);
      if (read === undefined) return { kind: "quiet", hadBytes: false };
      this.#reading = undefined;
      if (read instanceof Error) throw read;
      if (read.done) return { kind: "end", why: "the node ended the stream" };
      this.#events = this.#parser.push(this.#decoder.decode(read.value, { stream: true }));
      const first = this.#events.next();
      if (first.done === false) return { kind: "event", event: first.value };
      this.#events = undefined;
      return { kind: "quiet", hadBytes: true };
    }
  }

  /** Returns undefined after a timeout. */
  async #awaitWithTimeout<T>(promise: Promise<T>, ms: number, signal: AbortSignal | undefined): Promise<T | undefined> {
    const timer = new AbortController();
    try {
      const timeout = this.#caller.platform.sleep(ms, timer.signal).then(() => undefined);
      return await untilAborted(Promise.race([promise, timeout]), signal);
    } finally {
      timer.abort();
    }
  }

  close(): void {
    this.#abort();
    void this.#reader.cancel().catch(() => undefined);
  }
}
