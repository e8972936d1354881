/**
 * Streams irreversible blocks. When a connection ends, the next node continues after the last block. The height and the
 * parent of each block must match the block before it. Otherwise the stream ends with an error, because two nodes
 * disagree on what is irreversible.
 */
import { type BlockAnswer, isBlock } from "../answers.ts";
import type { Answer, Caller, NoAnswer } from "../request/httpRequest.ts";
import { ClientError } from "../errors.ts";
import { type Arrival, EventConnection } from "./eventSource.ts";
import type { NodeEntry } from "../request/nodes.ts";
import { backoffMs } from "../request/platform.ts";
import { classifyFailure } from "../request/refusals.ts";
import type { ServerSentEvent } from "./sse.ts";
import { isHeight, isObject, isText, parseJson } from "../shape.ts";
import type { Turns } from "./turns.ts";
import { WITHOUT_INITIAL_STATE } from "../request/reads.ts";

/** Time without any byte after which a connection counts as dead. Nodes send something every 15 s. */
const SILENT_MS = 40_000;
/** Time without a block after which another node is asked whether it has more. */
const NO_BLOCK_MS = 3_000;
const STATUS_MS = 3_000;
const STATUS_BYTES = 1024 * 1024;
const GENESIS_MS = 10_000;
const GENESIS_BYTES = 64 * 1024 * 1024;
const GIVE_UP_MS = 120_000;

export interface StreamOptions {
  /** First height. Default: the first block that becomes irreversible after the call. */
  readonly from?: number | undefined;
  /**
   * Id of the chain that `from` belongs to. If the nodes run another chain, the stream ends with STREAM_OTHER_CHAIN,
   * unless that chain continues this one after block `from` - 1. Default: the chain of the first node that answers.
   */
  readonly chainId?: string | undefined;
  /**
   * What keys begin with, or the name of an event if the application is not the built-in one, in base64url. Only such
   * transactions are streamed, and only blocks that have any.
   */
  readonly topic?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Time without any readable node after which the stream ends with UNREACHABLE, ms. Default: 2 minutes. */
  readonly giveUpMs?: number | undefined;
}

/** A block with the id of its chain; undefined for nodes of earlier versions. */
export interface StreamedBlock {
  readonly block: BlockAnswer;
  readonly chainId: string | undefined;
}

/** Position of a stream: the next height, and the id of the last block. */
export interface Place {
  next: number;
  lastId: string | undefined;
  /** Id of the stream's chain; undefined until a node tells it. */
  chainId: string | undefined;
  /** Chains that the current one continues. Nodes that still run them are skipped. */
  readonly ended: Set<string>;
  readonly topic: string | undefined;
}

/**
 * Streams irreversible blocks from a place on, which moves with them. Throws ClientError: UNREACHABLE, ABORTED, REFUSED,
 * STREAM_PRUNED, STREAM_NOT_CONSECUTIVE, STREAM_FORKED, STREAM_OTHER_CHAIN.
 */
export async function* streamBlocks(
  place: Place,
  { signal, giveUpMs = GIVE_UP_MS }: Pick<StreamOptions, "signal" | "giveUpMs">,
  turns: Turns,
  caller: Caller,
): AsyncGenerator<StreamedBlock, void, undefined> {
  const from = place.next;
  const { nodes, platform } = caller;
  const failures = new Failures(nodes.all.length);
  let readAt = platform.now();
  let avoid: NodeEntry | undefined;
  for (;;) {
    const waitsFrom = platform.now();
    const turn = await turns.take(signal);
    readAt += platform.now() - waitsFrom;
    const { signal: ending } = turn;
    try {
      const node = await nodes.acquire(readAt + giveUpMs, ending, avoid);
      if (turn.isOver) continue;
      if (node === undefined) throw failures.end(signal);
      const limits = { timeoutMs: nodes.share(readAt + giveUpMs - platform.now(), failures.count), signal: ending };
      const opened = await open(node, place, from, limits, caller);
      const isOther = await isOfOther(opened, place, node, limits, caller);
      if (isOther) {
        if (opened instanceof EventConnection) opened.close();
        failures.note(`${node.url} belongs to another chain`);
      } else if (opened instanceof EventConnection) {
        nodes.succeeded(node);
        const before = place.next;
        try {
          yield* read(opened, node, place, ending, caller);
        } finally {
          opened.close();
        }
        readAt = platform.now();
        if (place.next > before) failures.clear();
      } else if (opened.kind === "answer" && opened.status === 410) {
        nodes.succeeded(node);
        failures.pruned(node, place.next, opened.text);
      } else {
        const failure = classifyFailure(node, opened, nodes);
        if (failure.kind === "refused") {
          const { httpStatus, refusal } = failure;
          throw new ClientError("REFUSED", failure.message, { url: node.url, httpStatus, nodeCode: refusal.code });
        }
        failures.note(failure.message, failure.systemCode);
      }
      if (signal?.aborted) throw failures.end(signal);
      if (turn.isOver) continue;
      nodes.preferNext(node);
      avoid = node;
    } finally {
      turns.giveBack(turn);
    }
    await platform.sleep(backoffMs(failures.count, platform, readAt + giveUpMs - platform.now()), signal);
    failures.count++;
  }
}

/** Failures since the last block. */
class Failures {
  readonly #nodes: number;
  readonly #messages: string[] = [];
  readonly #pruned = new Set<NodeEntry>();
  #systemCode: string | undefined;
  count = 0;

  constructor(nodes: number) {
    this.#nodes = nodes;
  }

  clear(): void {
    this.count = 0;
    this.#messages.length = 0;
    this.#pruned.clear();
  }

  note(message: string, systemCode?: string): void {
    this.#systemCode = systemCode;
    this.#messages.push(message);
    if (this.#messages.length > 8) this.#messages.shift();
  }

  /** Records that a node has deleted the next block. Throws if all nodes have. */
  pruned(node: NodeEntry, height: number, text: string): void {
    this.#pruned.add(node);
    const body = parseJson(text);
    const error = isObject(body) && isObject(body["error"]) ? body["error"] : {};
    this.note(`${node.url}: ${isText(error["message"]) ? error["message"] : "the block is not kept there"}`);
    if (this.#pruned.size < this.#nodes) return;
    const details = { height, nodeDetails: error["details"], causes: [...this.#messages] };
    throw new ClientError(
      "STREAM_PRUNED",
      `no node keeps block ${height} any more; ask a node that has all blocks, or begin later`,
      details,
    );
  }

  end(signal: AbortSignal | undefined): ClientError {
    if (signal?.aborted) return new ClientError("ABORTED", "the stream was aborted");
    const causes = [...this.#messages];
    return new ClientError("UNREACHABLE", causes.at(-1) ?? "no node could be read from", {
      causes,
      systemCode: this.#systemCode,
    });
  }
}

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

function open(node: NodeEntry, { next, topic }: Place, from: number, limits: Limits, caller: Caller) {
  const only = topic === undefined ? "" : `&topic=${topic}&encoding=base64url`;
  const lastEventId = next > from ? String(next - 1) : undefined;
  return EventConnection.open(node, `/v1/stream?from=${next}${only}`, lastEventId, limits, caller);
}

/**
 * Checks whether a node runs another chain than the stream's. If that chain continues the stream's, the position moves
 * to its first block. Throws STREAM_OTHER_CHAIN.
 */
async function isOfOther(
  opened: EventConnection | Answer | NoAnswer,
  place: Place,
  node: NodeEntry,
  { timeoutMs, signal }: Limits,
  caller: Caller,
): Promise<boolean> {
  const { url } = node;
  const chainId = "chainId" in opened ? opened.chainId : undefined;
  if (chainId === undefined || chainId === place.chainId) return false;
  if (place.chainId === undefined) {
    place.chainId = chainId;
    return false;
  }
  caller.nodes.succeeded(node); // the node answers, whatever its chain
  if (place.ended.has(chainId)) return true;
  const asking = {
    path: "/v1/genesis",
    accept: WITHOUT_INITIAL_STATE,
    timeoutMs: Math.min(timeoutMs, GENESIS_MS),
    maxBytes: GENESIS_BYTES,
    signal,
  };
  const answer = await caller.exchange(node, asking);
  const genesis = answer.kind === "answer" && answer.status === 200 ? parseJson(answer.text) : undefined;
  if (!isObject(genesis)) return true; // try again later
  const { chainId: before, height } = isObject(genesis["continues"]) ? genesis["continues"] : {};
  if (before !== place.chainId || height !== place.next - 1) {
    const from = before === place.chainId ? `, which continues that one from block ${String(height)}` : "";
    const message = `the stream is at block ${place.next - 1} of chain ${place.chainId}, but ${url} is of ${chainId}${from}`;
    throw new ClientError("STREAM_OTHER_CHAIN", message, { url, chainId, height: place.next - 1 });
  }
  place.ended.add(place.chainId);
  place.chainId = chainId;
  place.next = 1;
  place.lastId = undefined;
  return true;
}

/** Yields blocks until the connection ends, or another node is known to have more. */
async function* read(
  connection: EventConnection,
  node: NodeEntry,
  place: Place,
  signal: AbortSignal | undefined,
  caller: Caller,
): AsyncGenerator<StreamedBlock, void, undefined> {
  let heardAt = caller.platform.now();
  let lookedAt = heardAt;
  for (;;) {
    const arrival: Arrival = await connection.next(NO_BLOCK_MS);
    const now = caller.platform.now();
    if (arrival.kind === "end" || signal?.aborted) return;
    if (arrival.kind === "event") {
      const block = take(arrival.event, place, node);
      if (block !== undefined) yield { block, chainId: place.chainId };
      // The time is read again, since the consumer may have taken long.
      heardAt = lookedAt = caller.platform.now();
      continue;
    }
    if (arrival.hadBytes) heardAt = now;
    if (now - heardAt >= SILENT_MS) return caller.nodes.failed(node);
    if (now - lookedAt < NO_BLOCK_MS) continue;
    if (await isBehind(node, place, signal, caller)) return;
    lookedAt = caller.platform.now();
  }
}

/** Checks a block against the one before it. Returns undefined for an event that only tells the node's position. */
function take({ id, data }: ServerSentEvent, place: Place, node: NodeEntry): BlockAnswer | undefined {
  const { url } = node;
  const height = id !== undefined && /^\d{1,15}$/.test(id) ? Number(id) : undefined;
  if (data === undefined) {
    if (place.topic !== undefined && height !== undefined && height >= place.next) {
      place.next = height + 1;
      place.lastId = undefined; // the stream skipped the block before the next one
    }
    return undefined;
  }
  const block = parseJson(data);
  if (height === undefined || !isBlock(block) || block.height !== height || block.transactions === undefined) {
    throw new ClientError("ANSWER_INVALID", `${url} streams an invalid block`, { url, height: place.next });
  }
  const follows = place.topic === undefined ? height === place.next : height >= place.next;
  if (!follows) {
    const message = `${url} streams block ${height} where ${place.next} belongs`;
    throw new ClientError("STREAM_NOT_CONSECUTIVE", message, { url, height });
  }
  if (height === place.next && place.lastId !== undefined && block.header.parent !== place.lastId) {
    const message = `block ${height} of ${url} has the parent ${block.header.parent}, but the one before it was ${place.lastId}`;
    throw new ClientError("STREAM_FORKED", message, { url, height });
  }
  place.next = height + 1;
  place.lastId = block.id;
  return block;
}

/** Asks another node, a different one each time, whether it has blocks that this one does not send. */
async function isBehind(
  node: NodeEntry,
  place: Place,
  signal: AbortSignal | undefined,
  caller: Caller,
): Promise<boolean> {
  const { nodes } = caller;
  const other = nodes.all.length > 1 ? nodes.enter(node) : undefined;
  if (other === undefined) return false;
  if (other === node) {
    node.breaker.abandoned();
    return false;
  }
  const asking = { path: "/v1/status", timeoutMs: STATUS_MS, maxBytes: STATUS_BYTES, signal };
  const answer = await caller.exchange(other, asking);
  const body = answer.kind === "answer" && answer.status === 200 ? parseJson(answer.text) : undefined;
  const { irreversible, chainId } = isObject(body) ? body : {};
  if (!isObject(irreversible) || !isHeight(irreversible["height"])) {
    classifyFailure(other, answer, nodes);
    return false;
  }
  nodes.succeeded(other);
  if (place.chainId !== undefined && chainId !== place.chainId) return !place.ended.has(String(chainId));
  return irreversible["height"] >= place.next;
}
