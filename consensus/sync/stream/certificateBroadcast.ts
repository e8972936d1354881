/**
 * Broadcasts the certificates of this leader's blocks. A certificate also proves all ancestors, so a busy leader
 * throttles the broadcasts unless another node waits for a certificate. Under Raft and VSR, unsent certificates are not
 * even built.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { PeerKey } from "../../../base/key.ts";
import { Throttle } from "../../../base/throttle.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { encodeCertificatePayload } from "../messages.ts";
import type { BlockSync } from "./blockSync.ts";
import type { SyncContext } from "../context.ts";

/** Minimum interval between certificate broadcasts that are not urgent, ms. */
export const CERTIFICATE_INTERVAL_MS = 20;

/** Builds a message with the certificate; returns undefined if too few signatures are valid. */
type PayloadFactory = () => Uint8Array | undefined;

export class CertificateBroadcast {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #sync: () => BlockSync;
  readonly #spaced: Throttle<"all", PayloadFactory>;
  /**
   * Heights of the first and the last uncommitted block with forwarded transactions, whose submitters wait on other
   * nodes.
   */
  #awaitedFrom = Number.POSITIVE_INFINITY;
  #awaitedTo = 0;

  /** @param sync returns the block synchronizer, which is constructed later and used only while the replica runs */
  constructor(core: SyncContext, transport: Transport, sync: () => BlockSync) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
    this.#spaced = new Throttle(CERTIFICATE_INTERVAL_MS, (_, make) => {
      const payload = make();
      if (payload !== undefined) this.sendToPeers(payload);
    });
  }

  get deadline(): number {
    return this.#spaced.deadline;
  }

  /** Sends the newest certificate to a new neighbour. */
  onPeerUp(peer: PeerKey): void {
    const { newest } = this.#core.finality;
    if (newest !== undefined) this.#transport.sendToNeighbour(peer, "urgent", encodeCertificatePayload(newest.bytes));
  }

  /** Marks a block whose certificate is sent without delay, because submitters on other nodes wait for it. */
  markForImmediateBroadcast({ height }: BlockNode): void {
    this.#awaitedFrom = Math.min(this.#awaitedFrom, height);
    this.#awaitedTo = height;
  }

  /**
   * Cancels the delayed certificate broadcast if this leader's new block already contains the certificate, as BFT
   * blocks do.
   */
  onProduced({ block }: BlockNode): void {
    const { getEngineAdapter, ledger } = this.#core;
    if (!getEngineAdapter().trustsProducers)
      this.#spaced.cancelPending("all", () => block.header.irreversibleHeight >= ledger.committed.height);
  }

  /**
   * Broadcasts the certificate of a committed block, at once or throttled.
   * @param make builds the message; called only when the certificate is sent, which may be later
   */
  broadcast(node: BlockNode, make: PayloadFactory): void {
    const { parent, sets, setsAfter, block } = node;
    const awaited = this.#awaitedFrom <= node.height;
    if (awaited) this.#awaitedFrom = node.height < this.#awaitedTo ? node.height + 1 : Number.POSITIVE_INFINITY;
    // Do not throttle the certificate of a block that opens or ends a view, or changes the producers: the next leader
    // needs it.
    const isTurn = block.header.closing || parent?.view !== node.view || sets !== setsAfter;
    // Under BFT, defer the broadcast: producers count the votes themselves and notify their adjacent followers. A
    // producer that missed votes may get the certificate with the next block.
    if (!isTurn && !this.#core.getEngineAdapter().trustsProducers)
      return this.#spaced.defer("all", make, this.#core.now());
    const isUrgent = awaited || isTurn || !this.#sync().areLinksSettled;
    this.#spaced.send("all", make, this.#core.now(), isUrgent);
  }

  /**
   * Sends a certificate to all other nodes, or relays a newly received certificate. Under BFT it goes directly to the
   * neighbours: producers that counted the votes themselves do not relay it, so a broadcast tree would keep repairing
   * itself.
   */
  sendToPeers(payload: Uint8Array, from?: PeerKey): void {
    if (this.#core.getEngineAdapter().trustsProducers) return this.#transport.broadcast("urgent", payload, from);
    for (const peer of this.#sync().getConnections().keys())
      if (peer !== from) this.#transport.sendToNeighbour(peer, "urgent", payload);
  }

  /** Sends the delayed certificate at once, because another node needs it or this node is about to stop. */
  flush(): void {
    this.#spaced.flush(this.#core.now());
  }

  tick(): void {
    this.#spaced.tick(this.#core.now());
  }
}
