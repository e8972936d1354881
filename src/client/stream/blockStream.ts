/**
 * Streams irreversible blocks. When a node cannot serve the stream, the next node continues after the last block. The stream
 * ends with an error if no node can, or if the parent of a block is not the block before it: then two nodes disagree on what
 * is irreversible.
 */
import { type BlockAnswer, isBlockResponse } from "../responseGuards.ts";
import { ClientError } from "../errors.ts";
import type { NodeResponse, HttpCaller, NoResponse } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { backoffMs } from "../request/platform.ts";
import { classifyFailure } from "../request/requestFailures.ts";
import { type OnStale, createStaleNodeError } from "../request/staleResponses.ts";
import { isNonNegativeInteger, isHexId, isObject, parseJson } from "../../../base/jsonGuards.ts";
import {
  createDroppedBlocksError,
  createRecoveryGapError,
  SuccessorChainTracker,
  type Successor,
  createChainMismatchError,
} from "./successorChains.ts";
import { isSameChain, type Position } from "./cursor.ts";
import { SseConnection, IDLE_TIMEOUT_MS } from "./sseConnection.ts";
import { StreamFailures, createBlockPrunedError, createNoReceiptsError } from "./streamFailures.ts";
import type { ServerSentEvent } from "./sse.ts";
import type { ConnectionSlot, ConnectionSlots } from "./connectionSlots.ts";

/** Time without a block after which the stream checks whether another node has newer blocks. */
const STALL_CHECK_MS = 3_000;
const STATUS_TIMEOUT_MS = 3_000;
const STATUS_BYTES = 1024 * 1024;
const GIVE_UP_MS = 120_000;

/** Progress of a stream: all blocks up to this height have been delivered or skipped. */
export interface StreamStep extends Position {
  /** The block at this height; absent if none of its transactions matches the stream's topic. */
  readonly block?: BlockAnswer | undefined;
  /** The chain created by a recovery; set only in the step that switches the stream to that chain. */
  readonly successor?: Successor;
}

/** Position of a stream: the next height, and the id of the last block. */
export interface StreamPosition {
  next: number;
  lastId: string | undefined;
  /** Id of the stream's chain; undefined until a node reports it. */
  chainId: string | undefined;
}

/** Options of a block stream: which blocks to request, and how long to retry before giving up. */
export interface BlockStreamOptions {
  readonly topic: string | undefined;
  /** Whether to fail over from a node that lacks a block's receipts. */
  readonly needsReceipts: boolean;
  readonly giveUpMs: number | undefined;
}

export class BlockStream {
  readonly #place: StreamPosition;
  readonly #wanted: BlockStreamOptions;
  readonly #caller: HttpCaller;
  readonly #onStale: OnStale;
  readonly #chains = new SuccessorChainTracker();
  readonly #failures: StreamFailures;
  /** First height that the stream requested on its current chain. */
  #startHeight: number;
  /** Time at which a node last served the stream. */
  #lastServedAt: number;
  /** Number of height checks on other nodes so far, used to probe them round-robin. */
  #heightProbes = 0;
  /**
   * Height of a block that a node has but closed its connection without sending. Waiting for this block counts towards
   * `giveUpMs`.
   */
  #withheldHeight: number | undefined;

  constructor(
    { next, lastId, chainId }: StreamPosition,
    wanted: BlockStreamOptions,
    caller: HttpCaller,
    onStale: OnStale,
  ) {
    this.#onStale = onStale;
    this.#place = { next, lastId, chainId };
    this.#wanted = wanted;
    this.#caller = caller;
    this.#failures = new StreamFailures(caller.nodes.all.length);
    this.#startHeight = next;
    this.#lastServedAt = caller.platform.now();
  }

  get #position(): Position {
    return { chainId: this.#place.chainId, height: this.#place.next - 1 };
  }

  get #successor(): Successor | undefined {
    return this.#chains.findSuccessor(this.#place.chainId);
  }

  /** Whether the stream has passed the height at which a recovery ended its chain. */
  get #isAtEnd(): boolean {
    return this.#place.next > (this.#successor?.height ?? Number.POSITIVE_INFINITY);
  }

  get #deadline(): number {
    return this.#lastServedAt + (this.#wanted.giveUpMs ?? GIVE_UP_MS);
  }

  /**
   * Yields the stream's progress block by block, failing over between nodes. Throws ClientError: UNREACHABLE, ABORTED,
   * REFUSED, ANSWER_INVALID, RECEIPTS_MISSING, STREAM_PRUNED, STREAM_NOT_CONSECUTIVE, STREAM_FORKED,
   * STREAM_OTHER_CHAIN.
   */
  async *readSteps(slots: ConnectionSlots, signal: AbortSignal): AsyncGenerator<StreamStep, void, undefined> {
    const { nodes, platform } = this.#caller;
    const failures = this.#failures;
    let node: PooledNode | undefined;
    let avoid: PooledNode | undefined;
    for (;;) {
      while (this.#isAtEnd) {
        yield this.#switchToSuccessorChain();
        this.#lastServedAt = platform.now();
      }
      const waitsFrom = platform.now();
      const slot = await slots.acquire(signal);
      this.#lastServedAt += platform.now() - waitsFrom;
      try {
        node = await nodes.acquire(this.#deadline, slot.signal, avoid);
        if (slot.isOver) continue;
        if (node === undefined) throw failures.createFinalError(signal);
        const unable = yield* this.#streamFromNode(node, slot);
        if (signal.aborted) throw failures.createFinalError(signal);
        if (unable !== undefined) failures.markNodeUnusable(node, unable);
        else if (slot.isOver) continue;
        nodes.preferNextNode(node);
        avoid = node;
      } finally {
        slots.release(slot);
      }
      await platform.sleep(backoffMs(failures.count++, platform, this.#deadline - platform.now()), signal);
    }
  }

  /** Switches to block 1 of the successor chain. Throws if the recovery dropped blocks that the stream has passed. */
  #switchToSuccessorChain(): StreamStep {
    const successor = this.#successor as Successor;
    const { next, lastId } = this.#place;
    const isOtherBlock = lastId !== undefined && successor.id !== undefined && lastId !== successor.id;
    if (next - 1 > successor.height || isOtherBlock) throw createDroppedBlocksError(successor, this.#position);
    Object.assign(this.#place, { chainId: successor.chainId, next: 1, lastId: undefined });
    this.#startHeight = 1;
    this.#withheldHeight = undefined;
    this.#failures.clear();
    return { ...this.#position, successor };
  }

  /** Streams from one node until its connection ends. Returns an error if the node cannot supply the next block. */
  async *#streamFromNode(
    node: PooledNode,
    { signal }: ConnectionSlot,
  ): AsyncGenerator<StreamStep, ClientError | undefined, undefined> {
    const caller = this.#caller;
    const { nodes, platform } = caller;
    const place = this.#place;
    const { topic } = this.#wanted;
    const limits = {
      timeoutMs: nodes.computeAttemptTimeout(this.#deadline - platform.now(), this.#failures.count),
      signal,
    };
    const path = `/v1/stream?from=${place.next}${topic === undefined ? "" : `&topic=${topic}&encoding=base64url`}`;
    const lastEventId = place.next > this.#startHeight ? String(place.next - 1) : undefined;
    const opened = await SseConnection.open(node, { path, lastEventId }, limits, caller);
    const chainId = "chainId" in opened ? opened.chainId : undefined;
    if (chainId !== undefined && !isSameChain(chainId, place.chainId)) {
      if (opened instanceof SseConnection) opened.close();
      node.breaker.onSuccess();
      if (await this.#chains.loadGenesis(node, chainId, limits, caller)) return this.#onChainIdMismatch(node, chainId);
      this.#failures.record(`${node.url} belongs to another chain`);
      return undefined;
    }
    if (!(opened instanceof SseConnection)) return this.#onStreamRefused(node, opened, chainId);
    place.chainId = chainId ?? place.chainId;
    nodes.onSuccess(node);
    this.#failures.markNodeUsable(node);
    try {
      const unable = yield* this.#readConnection(opened, node, signal);
      if (unable === undefined && this.#withheldHeight !== place.next) this.#lastServedAt = platform.now();
      return unable;
    } finally {
      opened.close();
    }
  }

  /**
   * Handles a connection that has again closed without delivering a block. This is harmless on an idle chain, where
   * proxies close connections. If the node has the next block, it is a failure that counts towards `giveUpMs`.
   */
  async #onRepeatedDisconnect(node: PooledNode, why: string, signal: AbortSignal): Promise<void> {
    const { next } = this.#place;
    if (this.#withheldHeight !== next) {
      if (!(await this.#isBetterNode(node, false, signal))) return;
      this.#withheldHeight = next;
      this.#lastServedAt = this.#caller.platform.now();
    }
    this.#failures.record(`the stream of ${node.url} ends before block ${next} (${why}); see that node's log`);
  }

  #onChainIdMismatch({ url }: PooledNode, chainId: string): ClientError | undefined {
    const successor = this.#successor;
    if (successor === undefined) return createChainMismatchError(url, chainId, this.#position);
    return this.#isAtEnd ? undefined : createRecoveryGapError(successor, this.#position);
  }

  #onStreamRefused(
    node: PooledNode,
    answer: NodeResponse | NoResponse,
    chainId: string | undefined,
  ): ClientError | undefined {
    const { url } = node;
    if (answer.kind === "answer" && answer.status === 410) {
      node.breaker.onSuccess();
      // Pin the chain id, so that another chain's blocks are not mistaken for the pruned blocks.
      this.#place.chainId = chainId ?? this.#place.chainId;
      const error = createBlockPrunedError(url, this.#position, answer.text);
      const { nodeDetails, height } = error.details;
      if (!isObject(nodeDetails) || nodeDetails["stalled"] !== false) return error;
      this.#failures.record(`block ${height} is not at ${url} yet: that node is copying its older blocks`);
      return undefined;
    }
    if (answer.kind === "answer") node.heedRetryAfter(answer);
    const failure = classifyFailure(node, answer, this.#caller.nodes);
    if (failure.kind !== "refused") {
      this.#failures.record(failure.message, failure.systemCode);
      return undefined;
    }
    const { httpStatus, refusal } = failure;
    return new ClientError("REFUSED", failure.message, { url, httpStatus, nodeCode: refusal.code });
  }

  /**
   * Yields blocks from a connection until it ends, the node cannot supply the next block, or another node is more up to
   * date.
   */
  async *#readConnection(
    connection: SseConnection,
    node: PooledNode,
    signal: AbortSignal,
  ): AsyncGenerator<StreamStep, ClientError | undefined, undefined> {
    const { nodes, platform } = this.#caller;
    let heardAt = platform.now();
    let lookedAt = heardAt;
    while (!this.#isAtEnd) {
      const arrival = await connection.next(STALL_CHECK_MS);
      if (arrival.kind === "end" && !signal.aborted && this.#failures.count > 0)
        await this.#onRepeatedDisconnect(node, arrival.why, signal);
      if (arrival.kind === "end" || signal.aborted) return undefined;
      const now = platform.now();
      if (arrival.kind === "event" || arrival.hadBytes) heardAt = now;
      const event = arrival.kind === "event" ? arrival.event : undefined;
      const step = event && this.#onEvent(event, node);
      if (step instanceof ClientError) return step;
      if (step !== undefined) {
        this.#failures.clear();
        yield step;
        // Read the clock again, because the consumer may have spent a long time on the yielded block.
        this.#lastServedAt = heardAt = lookedAt = platform.now();
      } else if (event?.stale !== undefined) {
        if (await this.#tryLeaveStaleNode(node, event.stale, signal)) return undefined;
        // The node has no more blocks, and a chain replaced by a recovery never grows, so report the missing blocks as
        // an error.
        const successor = this.#successor;
        if (successor !== undefined) return createRecoveryGapError(successor, this.#position);
      } else if (now - heardAt >= IDLE_TIMEOUT_MS) {
        nodes.onFailure(node);
        return undefined;
      } else if (now - lookedAt >= STALL_CHECK_MS) {
        const others = nodes.all.filter((each) => each !== node);
        const other = others[this.#heightProbes++ % others.length];
        if (other !== undefined && (await this.#isBetterNode(other, false, signal))) return undefined;
        lookedAt = platform.now();
      }
    }
    return undefined;
  }

  /**
   * Validates a streamed block's height and parent, and advances the position. Returns undefined for an event that
   * makes no progress.
   */
  #onEvent({ id, data }: ServerSentEvent, { url }: PooledNode): StreamStep | ClientError | undefined {
    const place = this.#place;
    const { topic, needsReceipts } = this.#wanted;
    const height = id !== undefined && /^\d{1,15}$/.test(id) ? Number(id) : undefined;
    const end = this.#successor?.height ?? Number.POSITIVE_INFINITY;
    if (topic !== undefined && height !== undefined && height >= place.next && (data === undefined || height > end)) {
      place.next = Math.min(height, end) + 1;
      place.lastId = undefined; // The stream skipped the next block's parent, so its id is unknown.
      return this.#position;
    }
    if (data === undefined) return undefined;
    const block = parseJson(data);
    if (height === undefined || !isBlockResponse(block) || block.height !== height || block.transactions === undefined)
      return new ClientError("ANSWER_INVALID", `${url} streams an invalid block`, { url, height: place.next });
    if (topic === undefined ? height !== place.next : height < place.next) {
      const message = `${url} streams block ${height} where ${place.next} belongs`;
      return new ClientError("STREAM_NOT_CONSECUTIVE", message, { url, height });
    }
    if (height === place.next && place.lastId !== undefined && block.header.parent !== place.lastId) {
      const message = `block ${height} of ${url} has the parent ${block.header.parent}, but the one before it was ${place.lastId}`;
      throw new ClientError("STREAM_FORKED", message, { url, height });
    }
    if (needsReceipts && lacksReceipts(block)) return createNoReceiptsError(url, { chainId: place.chainId, height });
    place.next = height + 1;
    place.lastId = block.id;
    return { ...this.#position, block };
  }

  /**
   * Tries to fail over from a stale node. Calls `onStale` if no node is more up to date, or if the stream already
   * failed over from this node.
   */
  async #tryLeaveStaleNode(node: PooledNode, reason: string, signal: AbortSignal): Promise<boolean> {
    const { left } = this.#failures;
    let leaves = false;
    for (const other of this.#caller.nodes.all)
      leaves ||= other !== node && (await this.#isBetterNode(other, true, signal));
    if (!signal.aborted && (!leaves || left.has(node))) this.#onStale(createStaleNodeError(node.url, reason));
    if (leaves) left.add(node);
    return leaves;
  }

  /**
   * Checks whether another node has newer blocks, runs an unknown chain, or is current while the stream's node is
   * stale.
   */
  async #isBetterNode(other: PooledNode, isStale: boolean, signal: AbortSignal): Promise<boolean> {
    const { nodes } = this.#caller;
    if (!other.tryAcquire()) return false;
    const asking = { path: "/v1/status", timeoutMs: STATUS_TIMEOUT_MS, maxBytes: STATUS_BYTES, signal };
    const answer = await this.#caller.exchange(other, asking);
    const body = answer.kind === "answer" && answer.status === 200 ? parseJson(answer.text) : undefined;
    const { irreversible, chainId } = isObject(body) ? body : {};
    if (answer.kind !== "answer" || !isObject(irreversible) || !isNonNegativeInteger(irreversible["height"])) {
      classifyFailure(other, answer, nodes);
      return false;
    }
    other.breaker.onSuccess();
    const hasMore = irreversible["height"] >= this.#place.next || (isStale && answer.stale === undefined);
    const isBetter =
      isHexId(chainId) && !isSameChain(chainId, this.#place.chainId)
        ? !this.#chains.has(chainId)
        : hasMore && !this.#failures.isNodeUnusable(other);
    if (isBetter) nodes.onSuccess(other);
    return isBetter;
  }
}

export function lacksReceipts({ receipts, transactions = [] }: BlockAnswer): boolean {
  return receipts === null && transactions.length > 0;
}
