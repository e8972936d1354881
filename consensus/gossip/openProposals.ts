/**
 * Manages a node's open producer proposals: accepts them from operators and neighbours, stores them, and submits those
 * with enough approvals (docs/design/network.md, "Proposals"). This is outside consensus. The chain checks a change's
 * approvals itself, so a fault here can delay a change but cannot cause an unapproved one.
 */
import type { PeerKey } from "../../base/key.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { encodeProducerChange, type ProducerProposal } from "../../chain/producers/producerChange.ts";
import { summarizeDifference } from "../../chain/producers/producerDifference.ts";
import type { ProducerChangeSubmitter } from "./producerChangeSubmitter.ts";
import type { GossipHost } from "./host.ts";
import type { SignedProposal } from "./messages.ts";
import {
  type AcceptedChange,
  type ProposalBoard,
  interleaveByProposer,
  type GovernanceState,
  findEvictedProposal,
  type StoredProposal,
  type ProposalSnapshot,
  PROPOSALS_PER_PRODUCER,
  getGovernanceEpoch,
  markProposalRefused,
  closeSettledProposals,
  mergeProposal,
  toProposalSnapshot,
} from "./storedProposals.ts";
import { ProposalExchange } from "./proposalExchange.ts";
import { listActiveApprovals, isLive, decodeProposedChange } from "./signedProposal.ts";

/** Delay between successive nodes' attempts to submit an approved proposal, ms. A chain usually commits much sooner. */
export const SUBMIT_STAGGER_MS = 3_000;
/**
 * Nodes stagger their submissions of an approved proposal, the producers first. Followers are spread by their keys over
 * this many further delays.
 */
const FOLLOWER_SUBMIT_SLOTS = 16;
/**
 * Burst size of the rate limit for log lines about proposals. Each tick allows one more line, so a Byzantine producer
 * cannot fill the disk.
 */
const LOG_LINES_MAX = 8;

export interface ProposalsHost extends GossipHost {
  readonly self: PeerKey;
  /** The common time of the cluster, ms since the epoch. */
  getCommonTime(): number;
  getGovernanceState(): GovernanceState;
  /** Whether this node is synced, and sees enough producers for a commit. */
  canChainCommit(): boolean;
  readonly verify: (claim: SignatureClaim) => boolean;
  readonly submitter: Pick<ProducerChangeSubmitter, "isWaiting" | "submit">;
  /** Stores the proposals. If that fails, neighbours send them again after a restart. */
  saveProposals(board: ProposalBoard): void;
  log(level: "info" | "warn", message: string, fields: Readonly<Record<string, string>>): void;
}

export class OpenProposals {
  readonly #host: ProposalsHost;
  readonly #exchange: ProposalExchange;
  #board: ProposalBoard;
  /** The proposals as they were last stored. */
  #savedBoard: ProposalBoard;
  /**
   * Time since which an approved proposal has been ready for submission while the chain could commit, by
   * {@link ProposalsHost.now}.
   */
  #dueSince: number | undefined;
  #ticks = 0;
  readonly #logLines = new TokenBucket(LOG_LINES_MAX, () => this.#ticks);

  constructor(host: ProposalsHost, stored: ProposalBoard) {
    this.#host = host;
    this.#exchange = new ProposalExchange(host);
    this.#board = stored;
    this.#savedBoard = stored;
  }

  get size(): number {
    return this.#board.length;
  }

  /** Whether there is a proposal for the current producer set. */
  get hasCurrent(): boolean {
    return this.#board.some(({ isPast }) => isPast !== true);
  }

  /** All proposals, oldest first. @param time ms since the epoch */
  listProposals(time: number): ProposalSnapshot[] {
    return this.#board.map((held) => toProposalSnapshot(held, time));
  }

  /** Lists the code hashes in open and approved proposals, round robin by proposer. */
  listCodeHashes(): string[] {
    return interleaveByProposer(this.#listLiveProposals()).flatMap(({ difference }) => difference.code?.to ?? []);
  }

  /** Lists the code hashes of proposals that have more than half of the approvals that they need. */
  listNearlyApprovedCodeHashes(): string[] {
    const likely = this.#listLiveProposals().filter(({ approvedBy, missing }) => approvedBy.length > missing);
    return likely.flatMap(({ difference }) => difference.code?.to ?? []);
  }

  /**
   * Validates an operator's signed proposal, and changes nothing. The caller stores the result, so that it can report a
   * disk failure, and then sends the replica the input `proposalPublished`.
   * @returns the updated list of proposals, unless nothing is new, and the proposal's state; or the reason for a
   * refusal
   */
  validate(
    signed: SignedProposal,
    time: number,
  ): Result<{ readonly board?: ProposalBoard; readonly view: ProposalSnapshot }, string> {
    const took = mergeProposal(this.#board, signed, this.#host.getGovernanceState(), this.#host.verify);
    if (!took.ok) return err(took.error.why);
    const { board, held } = took.value;
    const view = toProposalSnapshot(held, time);
    if (board === this.#board) return ok({ view });
    const lost = findEvictedProposal(this.#board, board, time);
    if (lost === undefined) return ok({ board, view });
    return err(
      `nodes keep the last ${PROPOSALS_PER_PRODUCER} proposals of a producer; withdraw ${lost.id.slice(0, 12)} first`,
    );
  }

  /** Adds and gossips an operator's signed proposal that the node has already validated and stored. */
  onPublished(signed: SignedProposal): void {
    const judged = this.validate(signed, this.#host.getCommonTime());
    const { board, view } = judged.ok ? judged.value : {};
    if (board === undefined || view === undefined) return;
    const wasApproved = this.#listLiveProposals().some(({ state }) => state === "approved");
    this.#savedBoard = board;
    this.#setProposals(board);
    this.#gossipProposals();
    // The node that received the last approval from an operator submits the change first.
    if (view.state === "approved" && !wasApproved && this.#canSubmit()) this.#submit(view);
  }

  onPeerUp(peer: PeerKey): void {
    this.#exchange.onPeerUp(peer);
    this.#gossipProposals();
  }

  onPeerDown(peer: PeerKey): void {
    this.#exchange.onPeerDown(peer);
  }

  /** Records which producer set a neighbour has reached. It gets that set's proposals with the next tick. */
  onPeerGovernanceEpoch(from: PeerKey, position: string): void {
    this.#exchange.onPeerGovernanceEpoch(from, position);
  }

  /** Merges a proposal from a neighbour, and relays it if anything is new. */
  onProposal(from: PeerKey, signed: SignedProposal): void {
    const before = this.#board;
    this.#exchange.onProposal(from, signed, (): StoredProposal | "forged" | undefined => {
      const took = mergeProposal(this.#board, signed, this.#host.getGovernanceState(), this.#host.verify);
      if (took.ok) {
        this.#setProposals(took.value.board);
        return took.value.held;
      }
      if (took.error.isForged !== true) return undefined;
      // Report only a minor fault, because honest nodes relay their stored proposals without verifying them again.
      this.#host.reportFault(from, "refusedMessage", `a proposal: ${took.error.why}`);
      return "forged";
    });
    if (this.#board !== before) this.#gossipProposals();
  }

  /**
   * Closes the proposals that the chain has accepted or superseded. Saves at once, because a restarted node could no
   * longer find the accepting transaction.
   * @param accepted finds the changes in the blocks that have just become irreversible
   */
  closeDecidedProposals(accepted: () => readonly AcceptedChange[]): void {
    const board = closeSettledProposals(
      this.#board,
      this.#host.getGovernanceState(),
      this.#host.getCommonTime(),
      accepted,
    );
    if (board === this.#board) return;
    this.#setProposals(board);
    this.save();
  }

  /**
   * Stores and gossips changed proposals, and submits an approved proposal once this node's staggered delay has passed.
   */
  tick(): void {
    this.#ticks++;
    // A node that has just started may hold proposals that its chain has already superseded.
    this.closeDecidedProposals(() => []);
    this.save();
    this.#exchange.tick();
    this.#gossipProposals();
    const approved = this.#listLiveProposals().find(({ state }) => state === "approved");
    // Reset the submission delay while the chain cannot accept a change. Otherwise the transactions of all nodes would
    // pile up.
    if (approved === undefined || !this.#canSubmit()) {
      this.#dueSince = undefined;
      return;
    }
    this.#dueSince ??= this.#host.now();
    if (this.#host.now() >= this.#dueSince + this.#getSubmissionOrder() * SUBMIT_STAGGER_MS) this.#submit(approved);
  }

  /** Stores the proposals if they have changed. */
  save(): void {
    if (this.#savedBoard === this.#board) return;
    this.#savedBoard = this.#board;
    this.#host.saveProposals(this.#board);
  }

  #gossipProposals(): void {
    this.#exchange.gossip(this.#board, getGovernanceEpoch(this.#host.getGovernanceState()));
  }

  #listLiveProposals(): ProposalSnapshot[] {
    const time = this.#host.getCommonTime();
    return this.#board.flatMap((held) => (held.end === undefined ? toProposalSnapshot(held, time) : [])).filter(isLive);
  }

  #canSubmit(): boolean {
    const host = this.#host;
    return !host.submitter.isWaiting && !host.getGovernanceState().base.isUnderWay && host.canChainCommit();
  }

  #getSubmissionOrder(): number {
    const { self } = this.#host;
    const { producers } = this.#host.getGovernanceState().base.configuration;
    const index = producers.indexOf(self);
    return (
      1 + (index >= 0 ? index : producers.length + (Number.parseInt(self.slice(0, 2), 16) % FOLLOWER_SUBMIT_SLOTS))
    );
  }

  #submit({ id, signed }: ProposalSnapshot): void {
    const proposal = decodeProposedChange(signed) as ProducerProposal;
    const payload = encodeProducerChange({ proposal, approvals: listActiveApprovals(signed) });
    this.#host.submitter.submit(payload, signed.expiresAt, (why) =>
      this.#setProposals(markProposalRefused(this.#board, id, why)),
    );
  }

  /** Replaces the list of proposals, and logs those that are new or whose state has changed. */
  #setProposals(board: ProposalBoard): void {
    const before = this.#board;
    this.#board = board;
    const time = this.#host.getCommonTime();
    for (const held of board) {
      const earlier = before.find(({ id }) => id === held.id);
      if (earlier === held) continue;
      const { id, state, because, difference } = toProposalSnapshot(held, time);
      if (earlier !== undefined && toProposalSnapshot(earlier, time).state === state) continue;
      if (!this.#logLines.tryTake() && state !== "accepted") continue;
      const fields = {
        id,
        state,
        change: summarizeDifference(difference),
        ...(because !== undefined && { why: because }),
      };
      this.#host.log(state === "refused" ? "warn" : "info", "a proposal of the producers", fields);
    }
  }
}
