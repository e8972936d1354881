/**
 * Linearizable reads under BFT [B10]. No single producer is trusted, so the node asks all of them for the height of
 * their highest prepared block. A read is served once a quorum has reported heights that are irreversible locally. A
 * falsely high report is left out of the quorum. A falsely low one is harmless, because each quorum has an honest
 * producer that knows the newest irreversible block.
 */
import type { PeerKey } from "../../base/key.ts";
import type { Transport } from "../../net/transport/types.ts";
import { hasQuorum } from "../bft/safetyRules.ts";
import type { Engine } from "../engine.ts";
import { QUORUM_READ_ID_BASE, READ_MESSAGES } from "./messages.ts";
import type { ReadRefusal, ReadContext } from "./context.ts";

/** Time after which an unanswered read index request is repeated, ms. */
export const READ_RETRY_MS = 250;
/**
 * Minimum interval between read requests to all BFT producers, ms. QUORUM_READ_OVERLAP_MS applies while an earlier
 * request is unanswered.
 */
export const QUORUM_READ_INTERVAL_MS = 5;
export const QUORUM_READ_OVERLAP_MS = 50;

export interface Read {
  /** The id of a read from outside the replica, or the callback of an internal read. */
  readonly request: number | ((isReadable: boolean) => void);
  /** Time at which the read is refused, ms. */
  readonly until: number;
}

interface QuorumReadRequest {
  readonly number: number;
  /** Reads that arrived before the request was sent, oldest first. Never empty. */
  reads: readonly Read[];
  /** Lowest height that each producer has reported since the request was sent. */
  readonly heights: Map<PeerKey, number>;
}

export class QuorumReads {
  readonly #core: ReadContext;
  readonly #transport: Transport;
  readonly #engine: () => Engine;
  readonly #drawNumber: () => number;
  /** Open read requests, oldest first. */
  #requests: QuorumReadRequest[] = [];
  /** Time at which the newest request was first sent, ms. `#againAt` is the time at which it is resent. */
  #requestedAt = Number.NEGATIVE_INFINITY;
  #againAt = Number.POSITIVE_INFINITY;

  /** @param drawNumber returns an unpredictable number below {@link QUORUM_READ_ID_BASE} */
  constructor(core: ReadContext, transport: Transport, engine: () => Engine, drawNumber: () => number) {
    this.#core = core;
    this.#transport = transport;
    this.#engine = engine;
    this.#drawNumber = drawNumber;
  }

  /** Number of open read requests. */
  get size(): number {
    return this.#requests.length;
  }

  /** Time at which a read expires or a request is sent again, ms. */
  get deadline(): number {
    const first = this.#requests[0]?.reads[0];
    return first === undefined ? Number.POSITIVE_INFINITY : Math.min(first.until, this.#againAt);
  }

  /**
   * Earliest time of the next read request, ms. Requests are spaced out because each costs every producer a signature.
   */
  get nextRequestAt(): number {
    return this.#requestedAt + (this.size === 0 ? QUORUM_READ_INTERVAL_MS : QUORUM_READ_OVERLAP_MS);
  }

  request(reads: readonly Read[]): void {
    const question = { number: QUORUM_READ_ID_BASE + this.#drawNumber(), reads, heights: new Map() };
    this.#requests.push(question);
    this.#requestedAt = this.#core.now();
    this.#send(question);
  }

  /**
   * Records a producer's signed reply. It also answers all earlier requests, because it was given after they were sent.
   */
  onReply(producer: PeerKey, number: number, height: number): void {
    const answered = this.#requests.findIndex((question) => question.number === number);
    for (const { heights } of this.#requests.slice(0, answered + 1))
      heights.set(producer, Math.min(height, heights.get(producer) ?? height));
  }

  /** Removes and returns the reads that can be served from the irreversible state. */
  drainConfirmedReads(): Read[] {
    const newest = this.#requests.at(-1);
    if (newest === undefined) return [];
    const own = this.#engine().bft?.readHeight;
    if (own !== undefined) this.onReply(this.#core.options.self, newest.number, own);
    const confirmed = this.#requests.findLastIndex((question) => this.#isConfirmed(question));
    return this.#requests.splice(0, confirmed + 1).flatMap(({ reads }) => reads);
  }

  /** Removes all reads, and returns them. */
  drainAll(): Read[] {
    return this.#requests.splice(0).flatMap(({ reads }) => reads);
  }

  /** Refuses the reads that have timed out, and resends the newest request. */
  tick(refuse: (reads: readonly Read[], why: ReadRefusal) => void): void {
    const now = this.#core.now();
    for (const question of this.#requests) {
      const over = question.reads.filter(({ until }) => until <= now);
      if (over.length === 0) break;
      question.reads = question.reads.slice(over.length);
      const isAnswered = hasQuorum(this.#core.ledger.irreversible.setsAfter, (key) => question.heights.has(key));
      refuse(over, isAnswered ? "behind" : "noQuorum");
    }
    this.#requests = this.#requests.filter(({ reads }) => reads.length > 0);
    const newest = this.#requests.at(-1);
    if (newest !== undefined && this.#againAt <= now) this.#send(newest);
  }

  /** Whether a quorum confirms that nothing above the irreversible block was committed when the request was sent. */
  #isConfirmed(question: QuorumReadRequest): boolean {
    return hasQuorum(this.#core.ledger.irreversible.setsAfter, (key) =>
      this.#isReportedHeightIrreversible(question, key),
    );
  }

  #isReportedHeightIrreversible({ heights }: QuorumReadRequest, producer: PeerKey): boolean {
    return (heights.get(producer) ?? Number.POSITIVE_INFINITY) <= this.#core.ledger.irreversible.height;
  }

  /**
   * Sends the request to the producers that have not replied, or reported a height that is not irreversible locally.
   * Such a height can drop, because a prepared block may be abandoned.
   */
  #send(question: QuorumReadRequest): void {
    const { ledger, now } = this.#core;
    this.#againAt = now() + READ_RETRY_MS;
    const awaited = ledger.irreversible.setsAfter.members.filter(
      (key) => !this.#isReportedHeightIrreversible(question, key),
    );
    this.#transport.multicast(awaited, "urgent", READ_MESSAGES.readIndex.encode({ number: question.number }), {
      durable: false,
    });
  }
}
