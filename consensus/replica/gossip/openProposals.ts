/**
 * Open proposals of producers on one node: takes them from operators and neighbours, keeps them, and submits a proposal that
 * has enough approvals (docs/design/network.md, "Proposals"). They are outside consensus. The chain judges a submitted change by its
 * approvals alone, so a fault here can delay a change, but cannot make one that too few producers have signed.
 */
import type { PeerKey } from "../../../base/key.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { encodeProducerChange, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { differenceSummary } from "../../../chain/producers/producerDifference.ts";
import type { ChangeSubmitter } from "./changeSubmitter.ts";
import type { GossipHost } from "./host.ts";
import type { SignedProposal } from "./messages.ts";
import {
  type AcceptedChange,
  type Board,
  byTurns,
  type ChainFacts,
  displaced,
  type Held,
  type HeldView,
  PLACES_PER_PRODUCER,
  positionOf,
  refused,
  settled,
  taken,
  viewOf,
} from "./proposalBoard.ts";
import { ProposalExchange } from "./proposalExchange.ts";
import { approvalsIn, isLive, proposalIn } from "./signedProposal.ts";

/** Time between the turns of two nodes to submit an approved proposal, ms. A chain usually commits much sooner. */
export const TURN_MS = 3_000;
/** Followers take their turns after the producers, spread over this many turns by their keys. */
const FOLLOWER_TURNS = 16;
/**
 * Burst size of the rate limit for log lines about proposals. Each tick allows one more, so a Byzantine producer fills
 * no disk.
 */
const LOG_LINES_MAX = 8;

export interface ProposalsHost extends GossipHost {
  readonly self: PeerKey;
  /** The common time of the cluster, ms since the epoch. */
  time(): number;
  chain(): ChainFacts;
  /** Whether this node is synced, and sees enough producers for a commit. */
  canCommit(): boolean;
  readonly verify: (claim: SignatureClaim) => boolean;
  readonly submitter: Pick<ChangeSubmitter, "isWaiting" | "submit">;
  /** Stores the proposals. If that fails, neighbours send them again after a restart. */
  keep(board: Board): void;
  log(level: "info" | "warn", message: string, fields: Readonly<Record<string, string>>): void;
}

export class OpenProposals {
  readonly #host: ProposalsHost;
  readonly #exchange: ProposalExchange;
  #board: Board;
  /** The proposals as they were last stored. */
  #kept: Board;
  /** Since when an approved proposal has waited while the chain could commit, by {@link ProposalsHost.now}. */
  #dueSince: number | undefined;
  #logLinesLeft = LOG_LINES_MAX;

  constructor(host: ProposalsHost, stored: Board) {
    this.#host = host;
    this.#exchange = new ProposalExchange(host);
    this.#board = stored;
    this.#kept = stored;
  }

  get size(): number {
    return this.#board.length;
  }

  /** Whether there is a proposal for the current producer set. */
  get hasCurrent(): boolean {
    return this.#board.some(({ isPast }) => isPast !== true);
  }

  /** All proposals, oldest first. @param time ms since the epoch */
  views(time: number): HeldView[] {
    return this.#board.map((held) => viewOf(held, time));
  }

  /** Lists the code hashes in open and approved proposals, round robin by proposer. */
  codes(): string[] {
    return byTurns(this.#live()).flatMap(({ difference }) => difference.code?.to ?? []);
  }

  /** Lists the hashes of the code whose proposals have most of the approvals that they need. */
  listExpectedCodes(): string[] {
    const likely = this.#live().filter(({ approvedBy, missing }) => approvedBy.length > missing);
    return likely.flatMap(({ difference }) => difference.code?.to ?? []);
  }

  /**
   * Validates an operator's signed proposal, and changes nothing. The shell stores the result, so that it can report a
   * failure of the disk, and then feeds the input `proposalPublished`.
   * @returns the updated board, unless nothing is new, and the proposal's state; or the reason for a refusal
   */
  judge(signed: SignedProposal, time: number): Result<{ readonly board?: Board; readonly view: HeldView }, string> {
    const took = taken(this.#board, signed, this.#host.chain(), this.#host.verify);
    if (!took.ok) return err(took.error.why);
    const { board, held } = took.value;
    const view = viewOf(held, time);
    if (board === this.#board) return ok({ view });
    const lost = displaced(this.#board, board, time);
    if (lost === undefined) return ok({ board, view });
    return err(
      `nodes keep the last ${PLACES_PER_PRODUCER} proposals of a producer; withdraw ${lost.id.slice(0, 12)} first`,
    );
  }

  /** Adds and gossips an operator's signed proposal that the shell has validated and stored. */
  published(signed: SignedProposal): void {
    const judged = this.judge(signed, this.#host.time());
    const { board, view } = judged.ok ? judged.value : {};
    if (board === undefined || view === undefined) return;
    const wasApproved = this.#live().some(({ state }) => state === "approved");
    this.#kept = board;
    this.#change(board);
    this.#spread();
    // The node that received the last approval from an operator submits the change first.
    if (view.state === "approved" && !wasApproved && this.#maySubmit()) this.#submit(view);
  }

  peerUp(peer: PeerKey): void {
    this.#exchange.peerUp(peer);
    this.#spread();
  }

  peerDown(peer: PeerKey): void {
    this.#exchange.peerDown(peer);
  }

  /** Records which producer set a neighbour has reached. It gets that set's proposals with the next tick. */
  positionTold(from: PeerKey, position: string): void {
    this.#exchange.positionTold(from, position);
  }

  /** Merges a proposal from a neighbour, and relays it if anything is new. */
  receive(from: PeerKey, signed: SignedProposal): void {
    const before = this.#board;
    this.#exchange.receive(from, signed, (): Held | "forged" | undefined => {
      const took = taken(this.#board, signed, this.#host.chain(), this.#host.verify);
      if (took.ok) {
        this.#change(took.value.board);
        return took.value.held;
      }
      if (took.error.isForged !== true) return undefined;
      // The fault is not grave, because nodes pass on what their files hold without checking it again.
      this.#host.fault(from, "refusedMessage", `a proposal: ${took.error.why}`);
      return "forged";
    });
    if (this.#board !== before) this.#spread();
  }

  /**
   * Ends the proposals that the chain has accepted or left behind, and stores that at once: a restarted node could not
   * name the transaction.
   * @param accepted finds the changes in the blocks that have just become irreversible
   */
  follow(accepted: () => readonly AcceptedChange[]): void {
    const board = settled(this.#board, this.#host.chain(), this.#host.time(), accepted);
    if (board === this.#board) return;
    this.#change(board);
    this.keep();
  }

  /** Stores and gossips changed proposals, and submits an approved one in this node's turn. */
  tick(): void {
    this.#logLinesLeft = Math.min(LOG_LINES_MAX, this.#logLinesLeft + 1);
    // A node that has just started may hold proposals that its chain has left behind.
    this.follow(() => []);
    this.keep();
    this.#exchange.tick();
    this.#spread();
    const approved = this.#live().find(({ state }) => state === "approved");
    // The wait to submit restarts after a stall. Otherwise the transactions of all nodes would pile up.
    if (approved === undefined || !this.#maySubmit()) {
      this.#dueSince = undefined;
      return;
    }
    this.#dueSince ??= this.#host.now();
    if (this.#host.now() >= this.#dueSince + this.#turn() * TURN_MS) this.#submit(approved);
  }

  /** Stores the proposals if they have changed. */
  keep(): void {
    if (this.#kept === this.#board) return;
    this.#kept = this.#board;
    this.#host.keep(this.#board);
  }

  #spread(): void {
    this.#exchange.spread(this.#board, positionOf(this.#host.chain()));
  }

  #live(): HeldView[] {
    const time = this.#host.time();
    return this.#board.flatMap((held) => (held.end === undefined ? viewOf(held, time) : [])).filter(isLive);
  }

  #maySubmit(): boolean {
    const host = this.#host;
    return !host.submitter.isWaiting && !host.chain().base.isUnderWay && host.canCommit();
  }

  #turn(): number {
    const { self } = this.#host;
    const { producers } = this.#host.chain().base.configuration;
    const index = producers.indexOf(self);
    return 1 + (index >= 0 ? index : producers.length + (Number.parseInt(self.slice(0, 2), 16) % FOLLOWER_TURNS));
  }

  #submit({ id, signed }: HeldView): void {
    const proposal = proposalIn(signed) as ProducerProposal;
    const payload = encodeProducerChange({ proposal, approvals: approvalsIn(signed) });
    this.#host.submitter.submit(payload, signed.expiresAt, (why) => this.#change(refused(this.#board, id, why)));
  }

  /** Replaces the board, and logs proposals that are new or have another state. */
  #change(board: Board): void {
    const before = this.#board;
    this.#board = board;
    const time = this.#host.time();
    for (const held of board) {
      const earlier = before.find(({ id }) => id === held.id);
      if (earlier === held) continue;
      const { id, state, because, difference } = viewOf(held, time);
      if (earlier !== undefined && viewOf(earlier, time).state === state) continue;
      if (state !== "accepted" && this.#logLinesLeft === 0) continue;
      this.#logLinesLeft = Math.max(0, this.#logLinesLeft - 1);
      const fields = {
        id,
        state,
        change: differenceSummary(difference),
        ...(because !== undefined && { why: because }),
      };
      this.#host.log(state === "refused" ? "warn" : "info", "a proposal of the producers", fields);
    }
  }
}
