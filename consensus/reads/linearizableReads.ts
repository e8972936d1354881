/**
 * Linearizable reads on every node. Under Raft and VSR the node asks the leader for a read index [R2], with one request
 * for all waiting reads. A read is served once the local state has reached that height. Under BFT the node asks all
 * producers (`quorumReads.ts`). A producer also answers the requests of other nodes.
 */
import type { Engine } from "../engine.ts";
import { encodeReadIndexReply, QUORUM_READ_ID_BASE, READ_MESSAGES } from "./messages.ts";
import type { Transport } from "../../net/transport/types.ts";
import { utf8 } from "../../base/bytes.ts";
import { sha256 } from "../../base/hash.ts";
import type { PeerKey } from "../../base/key.ts";
import { createSeededRandom } from "../../base/random.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { listConfigurations } from "../../chain/producers/producerSets.ts";
import type { CertificateBroadcast } from "../sync/stream/certificateBroadcast.ts";
import type { CatchUp } from "../sync/catchUp/catchUp.ts";
import type { ReadRefusal, ReadContext } from "./context.ts";
import { QuorumReads, type Read, READ_RETRY_MS } from "./quorumReads.ts";
import type { CoreOptions } from "../protocol/options.ts";

/** Maximum number of pending linearizable reads on this node. Further reads are refused at once. */
export const READS_MAX = 10_000;
/** Maximum number of nodes whose read index request may wait at this leader. Others have to retry. */
export const READ_REQUESTERS_MAX = 1_000;
/**
 * Time that a linearizable read waits for a leader and for the local state to catch up, ms. Most elections take less.
 */
export const READ_TIMEOUT_MS = 3_000;

/**
 * Upper bound of the random start of the counter from which request ids are derived. It is large, so that two runs
 * rarely share a value.
 */
const ID_COUNTER_START_MAX = 2 ** 48;
/** Size of a read request's id: 48 bits, so it is below {@link QUORUM_READ_ID_BASE}. */
const REQUEST_ID_BYTES = 6;

/** A read index request that the leader has not answered yet. */
interface ReadIndexRequest {
  readonly number: number;
  readonly leader: PeerKey;
  readonly view: number;
  readonly reads: readonly Read[];
  /** Time at which the request is sent again, ms. */
  againAt: number;
}

/**
 * A peer's read index request that this leader's engine is confirming. `next` is the id of its newest later request.
 */
interface PeerReadRequest {
  question: number;
  number: number;
  next: number | undefined;
}

export class LinearizableReads {
  readonly #core: ReadContext;
  readonly #transport: Transport;
  readonly #certificates: CertificateBroadcast;
  readonly #engine: () => Engine;
  readonly #catchUp: Pick<CatchUp, "mayBeSuperseded">;
  readonly #quorum: QuorumReads;
  /** Generates an unpredictable id for a request to another node. */
  readonly #generateRequestId: () => number;
  /** Reads that no read index request covers yet, oldest first. */
  #queuedReads: Read[] = [];
  #asked: ReadIndexRequest | undefined;
  /** Reads whose read index is known and that wait for this node's state to reach that height, ordered by height. */
  #awaitingState: { readonly height: number; readonly reads: readonly Read[] }[] = [];
  readonly #askers = new Map<PeerKey, PeerReadRequest>();
  /** Id of the next read index request to this node's own engine. */
  #nextLocalRequestId = 1;
  #count = 0;

  constructor(
    core: ReadContext,
    transport: Transport,
    certificates: CertificateBroadcast,
    engine: () => Engine,
    catchUp: Pick<CatchUp, "mayBeSuperseded">,
  ) {
    this.#core = core;
    this.#catchUp = catchUp;
    this.#transport = transport;
    this.#certificates = certificates;
    this.#engine = engine;
    this.#generateRequestId = createRequestIdGenerator(core.options);
    this.#quorum = new QuorumReads(core, transport, engine, this.#generateRequestId);
  }

  /** Number of this node's pending reads. */
  get waiting(): number {
    return this.#count;
  }
  /** Number of peers whose read index request waits at this leader. */
  get askers(): number {
    return this.#askers.size;
  }
  /** Number of open read requests to all BFT producers. */
  get quorumQuestions(): number {
    return this.#quorum.size;
  }

  get deadline(): number {
    if (this.#count === 0) return Number.POSITIVE_INFINITY;
    const firsts = [this.#queuedReads[0], this.#asked?.reads[0], this.#awaitingState[0]?.reads[0]];
    const over = Math.min(...firsts.map((read) => read?.until ?? Number.POSITIVE_INFINITY));
    const askAt = this.#queuedReads.length > 0 && this.#believed === "quorum" ? this.#quorum.nextRequestAt : over;
    return Math.min(over, askAt, this.#quorum.deadline, this.#asked?.againAt ?? Number.POSITIVE_INFINITY);
  }

  read(request: Read["request"]): void {
    if (this.#count >= READS_MAX) return this.#emitRefused([request], "busy");
    this.#count++;
    this.#queuedReads.push({ request, until: this.#core.now() + READ_TIMEOUT_MS });
  }

  /**
   * Handles a peer's read index request, as a BFT producer or as leader. A leader with too many requests drops it, and
   * the peer retries.
   */
  onReadIndexRequest(from: PeerKey, number: number): void {
    if (number >= QUORUM_READ_ID_BASE) {
      const height = this.#engine().bft?.readHeight;
      if (height !== undefined) this.#sendReply(from, number, height);
      return;
    }
    const asker = this.#askers.get(from);
    if (asker === undefined && this.#askers.size >= READ_REQUESTERS_MAX) return;
    if (asker === undefined) this.#requestReadIndexForPeer(from, number);
    else if (asker.number !== number) asker.next = number;
  }

  onReadIndexReply(from: PeerKey, number: number, height: number): void {
    if (number >= QUORUM_READ_ID_BASE) this.#quorum.onReply(from, number, height);
    else if (this.#asked?.leader === from && this.#asked.number === number) this.#onReadIndex(height);
  }

  /**
   * Handles the read index that the engine has confirmed.
   * @param height undefined if this node is not the leader
   */
  onEngineReadIndex(questions: readonly number[], height: number | undefined): void {
    for (const question of questions) {
      if (this.#asked?.number === question && this.#asked.leader === this.#core.options.self) {
        if (height === undefined) this.#cancelAndRequeueRequest();
        else this.#onReadIndex(height);
      } else this.#completePeerRequest(question, height);
    }
  }

  /** Drops the read requests that waited at the previous engine. Peers send theirs again. */
  onEngineChanged(): void {
    this.#askers.clear();
    this.#cancelAndRequeueRequest();
  }

  onPeerDown(peer: PeerKey): void {
    this.#askers.delete(peer);
    if (this.#asked?.leader === peer) this.#cancelAndRequeueRequest();
  }

  tick(): void {
    const now = this.#core.now();
    const isOver = ({ until }: Read): boolean => until <= now;
    this.#quorum.tick((reads, why) => this.#refuseReads(reads, why));
    const leaderless = [...(this.#asked?.reads ?? []), ...this.#queuedReads].filter(isOver);
    if (leaderless.length > 0) {
      this.#cancelAndRequeueRequest();
      this.#queuedReads = this.#queuedReads.filter((read) => !isOver(read));
      const why = this.#believed === "leader" ? "noLeader" : "noQuorum";
      this.#refuseReads(leaderless, this.#catchUp.mayBeSuperseded ? "behind" : why);
    }
    for (const [index, { height, reads }] of this.#awaitingState.entries()) {
      const over = reads.filter(isOver);
      if (over.length === 0) continue;
      this.#awaitingState[index] = { height, reads: reads.filter((read) => !isOver(read)) };
      this.#refuseReads(over, "behind");
    }
    this.#awaitingState = this.#awaitingState.filter(({ reads }) => reads.length > 0);
    if (this.#asked !== undefined && this.#asked.againAt <= now) this.#send(this.#asked);
  }

  /** Releases the reads that can be served, and requests a read index for new ones. Called at the end of every step. */
  onStepEnd(): void {
    if (this.#count === 0) return;
    const believed = this.#believed;
    if (believed !== "quorum") this.#requeue(this.#quorum.drainAll());
    if (believed !== "leader") {
      this.#cancelAndRequeueRequest();
      this.#requeue(this.#awaitingState.splice(0).flatMap(({ reads }) => reads));
    }
    if (believed === "leader") this.#advanceLeaderReads();
    else if (believed === "quorum") this.#advanceQuorumReads();
  }

  /**
   * Whom this node asks for a read index. "nobody" during a switch to BFT, which may already be complete on other
   * nodes, so that the leader may be Byzantine [B10]. Also "nobody" while neighbours report a producer change that this
   * node has missed [J3].
   */
  get #believed(): "leader" | "quorum" | "nobody" {
    if (this.#catchUp.mayBeSuperseded) return "nobody";
    const { ledger, options } = this.#core;
    const isBft = ({ engine = options.genesis.engine }: Configuration): boolean => engine === "bft";
    if (isBft(ledger.irreversible.setsAfter.current)) return "quorum";
    return listConfigurations(ledger.head.setsAfter).some(isBft) ? "nobody" : "leader";
  }

  /** Requeues reads for the next read index request. */
  #requeue(reads: readonly Read[]): void {
    if (reads.length > 0) this.#queuedReads = [...reads, ...this.#queuedReads].sort((a, b) => a.until - b.until);
  }

  #advanceQuorumReads(): void {
    if (this.#queuedReads.length > 0 && this.#core.now() >= this.#quorum.nextRequestAt)
      this.#quorum.request(this.#queuedReads.splice(0));
    const readable = this.#quorum.drainConfirmedReads();
    if (readable.length > 0) this.#emitConfirmedReads(readable);
  }

  #advanceLeaderReads(): void {
    const asked = this.#asked;
    const { leader: named, view } = this.#engine().state;
    // Ignore a leader that is no longer a voter: its own last block may have removed it [P3].
    const leader = named !== undefined && this.#core.ledger.isVoter(named) ? named : undefined;
    // Restart the open request after a change of leader or view, because it may never be answered.
    if (asked !== undefined && (asked.leader !== leader || asked.view !== view)) this.#cancelAndRequeueRequest();
    if (this.#asked === undefined && this.#queuedReads.length > 0 && leader !== undefined)
      this.#requestReadIndex(leader);
    const { height } = this.#core.ledger.irreversible;
    for (
      let next = this.#awaitingState[0];
      next !== undefined && next.height <= height;
      next = this.#awaitingState[0]
    ) {
      this.#awaitingState.shift();
      this.#emitConfirmedReads(next.reads);
    }
  }

  #requestReadIndex(leader: PeerKey): void {
    const isOwn = leader === this.#core.options.self;
    const number = isOwn ? this.#nextLocalRequestId++ : this.#generateRequestId();
    const { view } = this.#engine().state;
    this.#asked = { number, leader, view, reads: this.#queuedReads, againAt: Number.POSITIVE_INFINITY };
    this.#queuedReads = [];
    if (isOwn) this.#engine().lead.requestReadIndex(number);
    else this.#send(this.#asked);
  }

  /** Sends or resends a read index request. Its id stays the same, because a reply to any attempt is valid. */
  #send(question: ReadIndexRequest): void {
    question.againAt = this.#core.now() + READ_RETRY_MS;
    this.#engine().onRequestToLeader?.();
    this.#unicast(question.leader, READ_MESSAGES.readIndex.encode({ number: question.number }));
  }

  /** Cancels the open read index request, and requeues its reads. */
  #cancelAndRequeueRequest(): void {
    this.#requeue(this.#asked?.reads ?? []);
    this.#asked = undefined;
  }

  /** Lets the reads of the answered request wait until the state has reached `height`. */
  #onReadIndex(height: number): void {
    const { reads } = this.#asked as ReadIndexRequest;
    this.#asked = undefined;
    // Insert by height, because a later reply from another leader may carry a lower height and still be valid.
    const at = this.#awaitingState.findIndex((each) => each.height > height);
    this.#awaitingState.splice(at === -1 ? this.#awaitingState.length : at, 0, { height, reads });
  }

  #emitConfirmedReads(reads: readonly Read[]): void {
    const { ledger, effects } = this.#core;
    this.#count -= reads.length;
    const requests = resolveInternalReads(
      reads.map(({ request }) => request),
      true,
    );
    if (requests.length > 0) effects.add({ kind: "readable", requests, height: ledger.irreversible.height });
  }

  #refuseReads(reads: readonly Read[], why: ReadRefusal): void {
    this.#count -= reads.length;
    this.#emitRefused(
      reads.map(({ request }) => request),
      why,
    );
  }

  #emitRefused(refused: readonly Read["request"][], why: ReadRefusal): void {
    const requests = resolveInternalReads(refused, false);
    if (requests.length > 0) this.#core.effects.add({ kind: "readRefused", requests, why });
  }

  #requestReadIndexForPeer(peer: PeerKey, number: number): void {
    const question = this.#nextLocalRequestId++;
    this.#askers.set(peer, { question, number, next: undefined });
    this.#engine().lead.requestReadIndex(question);
  }

  /**
   * Sends the read index to the peer that requested it. A former leader sends nothing, and the peer asks the next one.
   */
  #completePeerRequest(question: number, height: number | undefined): void {
    for (const [peer, asker] of this.#askers) {
      if (asker.question !== question) continue;
      this.#askers.delete(peer);
      if (height === undefined) return;
      this.#sendReply(peer, asker.number, height);
      if (asker.next !== undefined) this.#requestReadIndexForPeer(peer, asker.next);
      return;
    }
  }

  #sendReply(reader: PeerKey, number: number, height: number): void {
    const { self, genesis, sign } = this.#core.options;
    this.#unicast(reader, encodeReadIndexReply(genesis.chainId, self, { reader, number, height }, sign));
    // Send any throttled certificate now, because the reader waits until it knows that this height is irreversible.
    this.#certificates.flush();
  }

  #unicast(to: PeerKey, payload: Uint8Array): void {
    this.#transport.unicast(to, "urgent", payload, { durable: false });
  }
}

/**
 * Calls the callbacks of the replica's internal reads.
 * @returns the ids of the other reads, which came from outside the replica
 */
function resolveInternalReads(requests: readonly Read["request"][], isReadable: boolean): number[] {
  for (const request of requests) if (typeof request === "function") request(isReadable);
  return requests.filter((request) => typeof request === "number");
}

/**
 * Creates a generator of unpredictable ids for read requests. With a known id, an attacker could ask in this node's
 * name in advance, and replay the stale reply later. So an id is the start of a signature over a counter, and that
 * signature is never sent.
 */
export function createRequestIdGenerator({ seed, sign }: Pick<CoreOptions, "seed" | "sign">): () => number {
  let count = Math.floor(createSeededRandom(~seed).next() * ID_COUNTER_START_MAX);
  return () => {
    const signature = sign(sha256(utf8(`cairn read question ${count++}`)));
    return signature.subarray(0, REQUEST_ID_BYTES).reduce((number, byte) => number * 256 + byte, 0);
  };
}
