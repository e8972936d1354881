/** Opens submission streams to the nodes that get frequent small submissions, and submits over them. */
import { type HeaderReader, parseRetryAfterMs } from "../../../base/httpSemantics.ts";
import { canBypassFetch } from "../request/directRequest.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { ABORTED, type BatchPart, type BatchReply, RESPONSE_TIMEOUT_MS } from "./batchPart.ts";
import type { WaitFor } from "./outcome.ts";
import { STREAMED_TRANSACTION_BYTES, SubmissionStream } from "./submissionStream.ts";
import type { PreparedTransaction } from "./transactionEncoding.ts";

/**
 * After this many requests at most `CONSECUTIVE_GAP_MS` apart, the client submits over one long-lived streaming request
 * instead.
 */
const REQUESTS_BEFORE_STREAM = 8;
const CONSECUTIVE_GAP_MS = 1_000;
/** Time for which no stream is tried after one was refused, ms. A proxy may buffer request bodies. */
const STREAM_RETRY_MS = 60_000;
/** Wait times are rounded down to this step, so that few streams are needed: each stream has a single wait time. */
const STREAM_WAIT_STEP_MS = 1_000;
/** Maximum number of transactions of a streamed submission. For more, a batch request is cheaper. */
export const STREAMED_BATCH_MAX = 16;

interface StreamEntry {
  readonly node: PooledNode;
  readonly wait: WaitFor;
  readonly waitMs: number;
  stream: SubmissionStream | undefined;
  /** Number of consecutive submissions, and the time of the last, ms. */
  requests: number;
  usedAt: number;
  notBefore: number;
}

export class StreamPool {
  readonly #caller: HttpCaller;
  /** Submission streams and request counters, one entry for each node, awaited status and time limit. */
  readonly #streams: StreamEntry[] = [];

  constructor(caller: HttpCaller) {
    this.#caller = caller;
  }

  /** Submits transactions over a stream; undefined if none is open for them. Never rejects. */
  submit(node: PooledNode, part: BatchPart): Promise<BatchReply> | undefined {
    const stream = this.#selectStream(node, part);
    return stream && submitByStream(stream, node, part);
  }

  /**
   * Returns an open streaming request to submit over, if any. Once submissions are frequent, opens a stream for later
   * calls.
   */
  #selectStream(node: PooledNode, part: BatchPart): SubmissionStream | undefined {
    const { transactions, wait, signal } = part;
    const waitMs = part.waitMs - (part.waitMs % STREAM_WAIT_STEP_MS);
    const mayStream = waitMs > 0 && transactions.length <= STREAMED_BATCH_MAX && !signal?.aborted;
    const { platform } = this.#caller;
    if (!mayStream || !transactions.every(isSmallEnoughToStream)) return undefined;
    const now = platform.now();
    let entry = this.#streams.find((each) => each.node === node && each.wait === wait && each.waitMs === waitMs);
    if (entry === undefined) {
      entry = { node, wait, waitMs, stream: undefined, requests: 0, usedAt: now, notBefore: 0 };
      this.#streams.push(entry);
    }
    entry.requests = now > entry.usedAt + CONSECUTIVE_GAP_MS ? 1 : entry.requests + 1;
    entry.usedAt = now;
    if (entry.stream?.isOpen) return entry.stream;
    if (entry.stream?.wasRefused) entry.notBefore = now + STREAM_RETRY_MS;
    if (entry.stream?.isOver) entry.stream = undefined;
    if (entry.stream !== undefined || entry.requests <= REQUESTS_BEFORE_STREAM || now < entry.notBefore)
      return undefined;
    const target = {
      ...node.access.findTarget(),
      wait,
      waitMs,
      answerMs: RESPONSE_TIMEOUT_MS,
      onGatewayRefusal: (status: number, headers: HeaderReader) =>
        node.heedRetryAfter({ status, retryAfterMs: parseRetryAfterMs(headers, platform.now()) }),
    };
    entry.stream = canBypassFetch(platform) ? SubmissionStream.open(target) : undefined;
    if (entry.stream === undefined) entry.notBefore = now + STREAM_RETRY_MS;
    return undefined;
  }
}

export function isSmallEnoughToStream({ bytes }: PreparedTransaction): boolean {
  return bytes.length <= STREAMED_TRANSACTION_BYTES;
}

function submitByStream(
  stream: SubmissionStream,
  { url }: PooledNode,
  { transactions, signal }: BatchPart,
): Promise<BatchReply> {
  const reply = stream.submit(transactions).then((lines): BatchReply => {
    if (lines !== undefined) return { kind: "lines", lines };
    return { kind: "lost", why: "unreachable", message: `the connection to ${url} broke` };
  });
  if (signal === undefined) return reply;
  return new Promise((resolve) => {
    const leave = (): void => resolve(ABORTED);
    signal.addEventListener("abort", leave);
    void reply.then((answered) => {
      signal.removeEventListener("abort", leave);
      resolve(answered);
    });
  });
}
