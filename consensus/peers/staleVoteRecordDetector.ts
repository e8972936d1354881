/**
 * Checks this producer's own votes and acks when peers send them back over a new connection or in a certificate. If the
 * vote record lacks one of them, the record is an old backup (docs/design/protocol.md, section 4, "Lost and old
 * records").
 *
 * Neighbours send them back only once per connection, when a catching-up node may still run an earlier engine or not be
 * a producer yet. So they are retained, and checked again when the producers or the engine change.
 */
import { EMPTY_BYTES } from "../../base/bytes.ts";
import type { PeerKey } from "../../base/key.ts";
import type { Certificate } from "../certificate.ts";
import type { Engine } from "../engine.ts";
import type { ConsensusMessage } from "../messages/engineMessages.ts";
import { LatestVoteCache } from "../record/latestVoteCache.ts";
import { isBindingVote } from "../record/voteRecord.ts";
import type { Core } from "../protocol/context.ts";
import { type OwnHistory, showsOtherOwnHistory, toTwoHistories } from "./twoHistories.ts";

type SendCertificate = (to: PeerKey, certificate: Uint8Array) => void;

export class StaleVoteRecordDetector {
  readonly #core: OwnHistory & Pick<Core, "effects">;
  readonly #send: SendCertificate;
  readonly #self: string;
  readonly #engine: () => Engine;
  /** This node's newest vote or ack of each kind that a peer has sent back. */
  readonly #latestVotes = new LatestVoteCache<ConsensusMessage>();
  /** The highest certificate that this producer has signed and forgotten, with its other signers. */
  #forgotten: { readonly height: number; readonly signers: readonly string[]; readonly bytes: Uint8Array } | undefined;

  constructor(core: OwnHistory & Pick<Core, "effects">, engine: () => Engine, send: SendCertificate) {
    this.#core = core;
    this.#send = send;
    this.#self = core.options.self;
    this.#engine = engine;
  }

  /** Handles a message that this node has signed and a peer has returned. */
  onOwnVoteReturned(message: ConsensusMessage): void {
    if (!isBindingVote(message) || !("view" in message.content)) return;
    this.#latestVotes.record(this.#self, message.kind, message.content, message);
    this.#engine().onMessage(message);
  }

  /**
   * Checks this producer's signature in an irreversible block's verified certificate: against the chain [S17], and as an
   * ack or commit vote against the vote record.
   */
  onCertificate(certificate: Certificate): void {
    const core = this.#core;
    if (showsOtherOwnHistory(core, certificate))
      return core.effects.halt(toTwoHistories(core, certificate), [certificate.bytes.slice()]);
    const { height, id, header, claims } = certificate;
    const signature = claims.find(({ key }) => key === this.#self)?.signature;
    if (signature === undefined) return;
    const content = { view: header.view, height, id };
    this.#engine().bft?.onOwnCommitCertified({ commit: true, vote: content, signature });
    this.onOwnVoteReturned({ kind: "ack", signer: this.#self, signature, content, attachment: EMPTY_BYTES });
    if (this.#engine().knowsPromises) return;
    this.#engine().onForgottenCommit?.(content);
    if (core.ledger.get(id) === undefined) this.#warnOtherSigners(certificate);
  }

  /**
   * Shows a forgotten commit to its other signers, which may have forgotten it, too. They are a quorum, so nothing can
   * commit against that block once they all abstain [S17].
   */
  #warnOtherSigners({ height, claims, bytes }: Certificate): void {
    if (height <= Math.max(this.#forgotten?.height ?? 0, this.#core.ledger.committed.height)) return;
    const signers = claims.map(({ key }) => key).filter((key) => key !== this.#self);
    this.#forgotten = { height, signers, bytes: bytes.slice() };
    for (const signer of signers) this.#send(signer, this.#forgotten.bytes);
  }

  onPeerUp(peer: PeerKey): void {
    const forgotten = this.#forgotten;
    if (forgotten?.signers.includes(peer) === true && forgotten.height > this.#core.ledger.committed.height)
      this.#send(peer, forgotten.bytes);
  }

  onProducersChanged(): void {
    for (const message of this.#latestVotes.listBySigner(this.#self)) this.#engine().onMessage(message);
  }
}
