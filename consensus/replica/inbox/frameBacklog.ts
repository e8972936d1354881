/**
 * Queues the undecoded frames of a flow (one kind of traffic from one peer), in order, while the flow exceeds its rate
 * limit. Meanwhile reading from its lane (channel of the connection) is paused, which applies backpressure. Relayed
 * frames do not pause the lane, because the relaying neighbour may be honest.
 */
import type { PeerKey } from "../../../base/key.ts";
import { UNVERIFIED_PATH_TTL } from "../../../net/transport/constants.ts";
import { decodeEnvelope, findEnvelopeEnd, hasSource } from "../../../net/transport/envelope.ts";
import type { Lane } from "../../../net/types.ts";
import { findFrameFeature, MESSAGES } from "../protocols.ts";
import type { ReplicaParts } from "../replicaComponents.ts";
import { type Flow, FLOWS, isFlowQueued } from "../../peers/peerWorkLimiter.ts";

/**
 * Memory limit for the queued frames of one flow (one kind of traffic from one peer). After reading is paused, up to 16
 * MiB of the flow-control window can still arrive.
 */
const BACKLOG_BYTES = { own: 20 * 1024 * 1024, relayed: 7 * 1024 * 1024 } as const;
/**
 * Memory limit for all queued frames of one connection. A faulty member can fill eight of an honest relay's queues, and
 * capacity still remains for other traffic.
 */
export const LINK_BACKLOG_BYTES = 64 * 1024 * 1024;

/** Memory overhead of a queued frame, in addition to its bytes. */
const FRAME_OVERHEAD_BYTES = 256;

/** A queue of two stacks, because `shift` takes linear time on a long array. */
interface Queue {
  incoming: Uint8Array[];
  outgoing: Uint8Array[];
  bytes: number;
}

/**
 * Returns the flow (a peer's separately rate-limited kind of traffic) that a frame belongs to, without decoding its
 * payload.
 */
export function classifyFrame(
  { workLimiter, ledger, options, sync }: ReplicaParts,
  from: PeerKey,
  lane: Lane,
  frame: Uint8Array,
): Flow {
  if (lane === "chain") return workLimiter.findFlow(from, lane);
  const feature = findFrameFeature(lane, frame);
  if (feature === "documents/1") return workLimiter.findFlow(from, "documents");
  if (feature !== undefined) return workLimiter.findFlow(from, lane === "urgent" ? "gossip" : lane);
  const kind = lane === "urgent" ? "relayedUrgent" : "relayedBulk";
  // A read index reply counts as relayed traffic, because any peer can trigger one with a request that claims another
  // node as its source.
  if (frame[findEnvelopeEnd(frame) ?? 0] === MESSAGES.readIndexReply.number) return workLimiter.findFlow(from, kind);
  if (hasSource(frame, from)) return workLimiter.findFlow(from, lane);
  const { source = from, ttl = 0 } = decodeEnvelope(frame)?.envelope ?? {};
  if (ttl <= UNVERIFIED_PATH_TTL || source === options.self || sync.getConnections().has(source))
    return workLimiter.findFlow(from, kind);
  // A producer and its followers are rate-limited separately, so that a follower's traffic cannot delay the producer's
  // votes.
  const origin = ledger.isVoter(source)
    ? source
    : `followers of ${options.findAdmittingProducers?.(source).join() ?? ""}`;
  return workLimiter.findFlow(from, kind, origin);
}

export class FrameBacklog {
  readonly #parts: Pick<ReplicaParts, "workLimiter" | "effects">;
  readonly #queues = new Map<Flow, Queue>();
  readonly #linkBytes = new Map<PeerKey, number>();
  readonly #paused = new Set<Flow>();

  constructor(parts: Pick<ReplicaParts, "workLimiter" | "effects">) {
    this.#parts = parts;
  }

  get bytes(): number {
    let sum = 0;
    for (const { bytes } of this.#queues.values()) sum += bytes;
    return sum;
  }

  has(flow: Flow): boolean {
    return this.#queues.has(flow);
  }

  /**
   * Queues a frame.
   * @returns false if the memory limit of its queue or of its connection would be exceeded
   */
  push(flow: Flow, frame: Uint8Array): boolean {
    const queue = this.#queues.get(flow) ?? { incoming: [], outgoing: [], bytes: 0 };
    const bytes = frame.length + FRAME_OVERHEAD_BYTES;
    if (queue.bytes + bytes > BACKLOG_BYTES[FLOWS[flow.kind].isRelayed ? "relayed" : "own"]) return false;
    if ((this.#linkBytes.get(flow.peer) ?? 0) + bytes > LINK_BACKLOG_BYTES) return false;
    // The frame is copied if it is a subarray, which would keep a larger buffer in memory.
    queue.incoming.push(frame.length < frame.buffer.byteLength ? new Uint8Array(frame) : frame);
    this.#addBytes(flow, queue, bytes);
    this.#queues.set(flow, queue);
    return true;
  }

  shift(flow: Flow): Uint8Array | undefined {
    const queue = this.#queues.get(flow);
    if (queue === undefined) return undefined;
    if (queue.outgoing.length === 0) [queue.incoming, queue.outgoing] = [[], queue.incoming.reverse()];
    const frame = queue.outgoing.pop() as Uint8Array;
    this.#addBytes(flow, queue, -frame.length - FRAME_OVERHEAD_BYTES);
    if (queue.bytes === 0) this.#queues.delete(flow);
    return frame;
  }

  /**
   * Pauses reading from a connection's channel (lane) while any of its traffic is held back by the rate limit, and
   * resumes reading afterwards.
   */
  updateBackpressure(flow: Flow): void {
    const { lane, isRelayed } = FLOWS[flow.kind];
    if (isRelayed || isFlowQueued(flow) === this.#paused.has(flow)) return;
    if (!this.#paused.delete(flow)) this.#paused.add(flow);
    const { workLimiter, effects } = this.#parts;
    const { peer } = flow;
    const isPaused = workLimiter
      .listFlows(peer)
      .some((each) => FLOWS[each.kind].lane === lane && this.#paused.has(each));
    effects.add({ kind: "pauseLane", peer, lane, isPaused });
  }

  onPeerDown(peer: PeerKey): void {
    this.#linkBytes.delete(peer);
    for (const flow of this.#parts.workLimiter.listFlows(peer)) {
      this.#queues.delete(flow);
      this.#paused.delete(flow);
    }
  }

  #addBytes({ peer }: Flow, queue: Queue, bytes: number): void {
    queue.bytes += bytes;
    this.#linkBytes.set(peer, (this.#linkBytes.get(peer) ?? 0) + bytes);
  }
}
