/**
 * Finds the views that an attacker may start as leader, from the votes and view changes that it receives. The
 * attacker's replica cannot do this: it sees the forged blocks conflict with its own, and then declines to lead.
 */
import { isRankGreater } from "../../../chain/block/header.ts";
import {
  encodeQuorumCertificate,
  entryMessage,
  encodeHandoffJustification,
} from "../../../consensus/bft/certificates.ts";
import { type ViewChange, hashViewChange } from "../../../consensus/messages/bft.ts";
import type { Input } from "../../../consensus/replica/types.ts";
import { decodeFramePayload } from "../byzantine/messageBehaviours.ts";
import type { ByzantineToolkit } from "../byzantine/toolkit.ts";
import type { Turn } from "./attacker.ts";

interface ViewChangeReport extends ViewChange {
  readonly signature: Uint8Array;
  readonly certificate: Uint8Array;
}

export class TurnDetector {
  readonly #toolkit: ByzantineToolkit;
  /** Number of other producers that make a quorum with the attacker. */
  readonly #otherVotesNeeded: number;
  /** Signatures of prepare votes in views that directly precede a view led by the attacker, by block id and signer. */
  readonly #prepares = new Map<string, Map<number, Uint8Array>>();
  /** View-change reports for views that the attacker leads, by view and signer. */
  readonly #reports = new Map<number, Map<number, ViewChangeReport>>();

  constructor(toolkit: ByzantineToolkit) {
    this.#toolkit = toolkit;
    this.#otherVotesNeeded = Math.floor((2 * toolkit.producers.length) / 3);
  }

  /**
   * Collects the votes and view changes in an input.
   * @returns a view above `lastView` that the attacker can start as leader, if any
   */
  onInput(input: Input, lastView: number): Turn | undefined {
    if (input.kind !== "received" || input.lane !== "urgent") return undefined;
    const toolkit = this.#toolkit;
    const payload = decodeFramePayload(toolkit, [input.frame]);
    const isWanted = (view: number, signer: string): boolean =>
      view > lastView && toolkit.isLeaderOfView(view) && signer !== toolkit.key;
    if (payload?.kind === "votes") {
      const { signer, votes } = payload.votes;
      const wanted = votes.filter(({ vote }) => isWanted(vote.view + 1, signer));
      for (const { commit, vote, signature } of wanted)
        if (!commit) this.#recordBySigner(this.#prepares, vote.id, signer, signature.slice());
      return wanted.map(({ vote }) => this.#findHandoffTurn(vote.id)).find((turn) => turn !== undefined);
    }
    if (payload?.kind !== "signed" || payload.message.kind !== "viewChange") return undefined;
    const { signer, content, signature, attachment } = payload.message;
    if (!isWanted(content.view, signer)) return undefined;
    const report = { ...content, signature: signature.slice(), certificate: attachment.slice() };
    return this.#findTimeoutTurn(content.view, this.#recordBySigner(this.#reports, content.view, signer, report));
  }

  #recordBySigner<Key, Value>(
    all: Map<Key, Map<number, Value>>,
    key: Key,
    signer: string,
    value: Value,
  ): Map<number, Value> {
    const bySigner = all.get(key) ?? new Map<number, Value>();
    all.set(key, bySigner);
    return bySigner.set(this.#toolkit.producers.indexOf(signer), value);
  }

  #findHandoffTurn(id: string): Turn | undefined {
    const toolkit = this.#toolkit;
    const top = toolkit.ledger.get(id);
    const others = [...(this.#prepares.get(id) ?? [])].slice(0, this.#otherVotesNeeded);
    if (top?.block.header.closing !== true || others.length < this.#otherVotesNeeded) return undefined;
    this.#prepares.clear();
    others.push([toolkit.producers.indexOf(toolkit.key), toolkit.signVote(false, top).signature]);
    const signatures = others.map(([signer, signature]) => ({ signer, signature }));
    const entry = encodeHandoffJustification(encodeQuorumCertificate(false, top.block.headerBytes, signatures));
    return { view: top.view + 1, top, below: [], entry };
  }

  #findTimeoutTurn(view: number, bySigner: ReadonlyMap<number, ViewChangeReport>): Turn | undefined {
    const toolkit = this.#toolkit;
    const others = [...bySigner].slice(0, this.#otherVotesNeeded);
    if (others.length < this.#otherVotesNeeded) return undefined;
    const greatest = others.map(([, report]) => report).reduce((a, b) => (isRankGreater(b.highQc, a.highQc) ? b : a));
    const top = toolkit.ledger.get(greatest.highQc.id);
    if (top === undefined) return undefined;
    const own = { ...greatest, signature: toolkit.sign(hashViewChange(toolkit.chainId, greatest)) };
    const reports = [...others, [toolkit.producers.indexOf(toolkit.key), own] as const]
      .map(([signer, { highQc, signature }]) => ({ signer, highQc, signature }))
      .sort((a, b) => a.signer - b.signer);
    const entry = entryMessage.encode({ timeout: { view, reports, highest: greatest.certificate } });
    return { view, top, below: [], entry };
  }
}
