/**
 * Stores evidence of producers' misbehaviour, found locally or received from peers: one item per producer and kind. New
 * evidence is written to disk and sent to all neighbours, which verify it themselves. All evidence is sent to a new
 * neighbour, and resent periodically.
 */
import { isMember } from "../../chain/producers/producerSets.ts";
import { EVIDENCE_KINDS, EVIDENCE_DESCRIPTIONS, type Evidence, type EvidenceKind } from "../bft/evidence.ts";
import { PEER_MESSAGES } from "./messages.ts";
import type { Transport } from "../../net/transport/types.ts";
import type { PeerKey } from "../../base/key.ts";
import type { Core } from "../protocol/context.ts";
import type { ProducerMonitor, Connections } from "./producerMonitor.ts";
import { LOG_MESSAGES } from "../protocol/logMessages.ts";

/**
 * Interval at which all evidence of misbehaviour is resent to neighbours, ms. A neighbour may have dropped it because
 * it did not know the accused producer, or was overloaded.
 */
export const EVIDENCE_RESEND_MS = 10_000;

export class EvidenceStore {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #sync: Connections;
  readonly #producerMonitor: ProducerMonitor;
  readonly #pieces = new Map<string, Evidence>();
  #repeatAt = Number.POSITIVE_INFINITY;

  constructor(core: Core, transport: Transport, sync: Connections, producerMonitor: ProducerMonitor) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
    this.#producerMonitor = producerMonitor;
  }

  /**
   * Loads the stored evidence, and verifies it again, so that a damaged disk cannot accuse a producer. Evidence against
   * former producers is retained. Evidence against keys that were never producers is ignored: release 0.3.0 stores it
   * for keys that an invalid block has proposed.
   */
  restore(kept: readonly Uint8Array[]): void {
    const { getEngineAdapter, options, ledger, effects } = this.#core;
    const hasProduced = (key: string): boolean =>
      ledger.isProducer(key) || options.oldest.producerSets.some(({ sets }) => isMember(sets, key));
    for (const bytes of kept) {
      const evidence = getEngineAdapter().decodeEvidence(bytes, () => true);
      if (evidence.ok && !hasProduced(evidence.value.producer)) continue;
      const fault = !evidence.ok
        ? evidence.error.detail
        : evidence.value.claims.every((claim) => options.verify(claim))
          ? undefined
          : "a signature is not valid";
      if (evidence.ok && fault === undefined) this.#add(evidence.value);
      else effects.log("error", "consensus", "evidence on disk is not valid", { detail: fault });
    }
  }

  get all(): readonly Evidence[] {
    return [...this.#pieces.values()];
  }
  get size(): number {
    return this.#pieces.size;
  }

  get deadline(): number {
    return this.#repeatAt;
  }

  onPeerUp(peer: PeerKey): void {
    for (const { bytes } of this.all)
      this.#transport.sendToNeighbour(peer, "urgent", PEER_MESSAGES.evidence.encode(bytes));
  }

  tick(): void {
    if (this.#core.now() < this.#repeatAt) return;
    this.#repeatAt = this.#core.now() + EVIDENCE_RESEND_MS;
    for (const { bytes } of this.all)
      for (const peer of this.#sync.getConnections().keys())
        this.#transport.sendToNeighbour(peer, "urgent", PEER_MESSAGES.evidence.encode(bytes));
  }

  hasEvidenceAgainst(producer: string): boolean {
    return this.#pieces.size > 0 && EVIDENCE_KINDS.some((kind) => this.#pieces.has(toEvidenceKey(producer, kind)));
  }

  isNew(evidence: Evidence): boolean {
    const { producer, kind } = evidence;
    return !this.#pieces.has(toEvidenceKey(producer, kind));
  }

  /** Adds evidence that this node's own engine has found. */
  onLocalEvidence(bytes: Uint8Array): void {
    const { getEngineAdapter, effects } = this.#core;
    const evidence = getEngineAdapter().decodeEvidence(bytes);
    // Drop the evidence if the accused left the producer set so long ago that this node no longer knows that set.
    if (!evidence.ok && evidence.error.code === "PRODUCERS_UNKNOWN") return;
    // Invalid evidence from this node's own engine is a bug. Only log it, because an attacker might know how to trigger
    // it and could then halt the node.
    if (!evidence.ok)
      return effects.log("error", "consensus", LOG_MESSAGES.invalidOwnEvidence, { detail: evidence.error.detail });
    this.onEvidence(evidence.value, undefined);
  }

  /** Stores and broadcasts verified evidence, if it is new. */
  onEvidence(evidence: Evidence, from: PeerKey | undefined): void {
    if (!this.isNew(evidence)) return;
    const { kind, producer, view, height } = evidence;
    const copy = { ...evidence, bytes: evidence.bytes.slice() };
    this.#add(copy);
    const { effects } = this.#core;
    effects.log("warn", "consensus", "evidence against a producer", {
      producer,
      what: EVIDENCE_DESCRIPTIONS[kind],
      view,
      height,
    });
    effects.persistEvidence({ producer, kind, bytes: copy.bytes });
    effects.add({ kind: "evidence", evidence: copy });
    this.#transport.broadcast("urgent", PEER_MESSAGES.evidence.encode(copy.bytes), from);
  }

  #add(evidence: Evidence): void {
    const { kind, producer } = evidence;
    if (this.#repeatAt === Number.POSITIVE_INFINITY) this.#repeatAt = this.#core.now() + EVIDENCE_RESEND_MS;
    this.#pieces.set(toEvidenceKey(producer, kind), evidence);
    this.#producerMonitor.markByzantine(producer, EVIDENCE_DESCRIPTIONS[kind]);
  }
}

/** Maximum number of pieces of evidence stored against one producer. */
export const EVIDENCE_PER_PRODUCER = EVIDENCE_KINDS.length;

function toEvidenceKey(producer: string, kind: EvidenceKind): string {
  return `${producer} ${kind}`;
}
