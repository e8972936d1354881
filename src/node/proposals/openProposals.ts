/**
 * Open proposals of producers on one node: takes them from operators and neighbours, keeps them, and submits a proposal that
 * has enough approvals (docs/design/network.md, "Proposals"). They are outside consensus. The chain judges a submitted change by its
 * approvals alone, so a fault here can delay a change, but cannot make one that too few producers have signed.
 */
import type { PeerKey } from "../../../base/key.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { encodeProducerChange, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalSummary, ProposalView, SignedProposal } from "../../api/proposals.ts";
import { differenceSummary } from "../../application/producerDifference.ts";
import {
  type AcceptedChange,
  type Board,
  type ChainFacts,
  displaced,
  type Held,
  PLACES_PER_PRODUCER,
  positionOf,
  refused,
  settled,
  taken,
  viewOf,
} from "./proposalBoard.ts";
import { type ExchangeHost, ProposalExchange } from "./proposalExchange.ts";
import { approvalsIn, isLive, proposalIn } from "./signedProposal.ts";

/** Time between the turns of two nodes to submit an approved proposal, ms. A chain usually commits much sooner. */
export const TURN_MS = 3_000;
/** Followers take their turns after the producers, spread over this many turns by their keys. */
const FOLLOWER_TURNS = 16;
/** Maximum number of log lines about proposals that are saved up. Each tick adds one, so a Byzantine producer fills no disk. */
const LOG_LINES_MAX = 8;

export interface ProposalsHost extends ExchangeHost {
  readonly self: PeerKey;
  /** The time that the node goes by, ms since the epoch. */
  time(): number;
  /** Time since any moment, ms, which never goes back. */
  now(): number;
  irreversibleHeight(): number;
  chain(): ChainFacts;
  /** Changes of the producers that irreversible blocks above a height have accepted. */
  acceptedAbove(height: number): readonly AcceptedChange[];
  /** Whether this node is synced, and sees enough producers for a commit. */
  canCommit(): boolean;
  readonly verify: (claim: SignatureClaim) => boolean;
  /** Stores the board. Throws NotKeptError. */
  keep(board: Board): void;
  /** Submits a transaction that expires no later than `expiresAt`. @returns why the chain refuses it for good, if it does */
  submit(payload: Uint8Array, expiresAt: number): Promise<string | undefined>;
  log(level: "info" | "warn", message: string, fields: Readonly<Record<string, string>>): void;
}

export class OpenProposals {
  readonly #host: ProposalsHost;
  readonly #exchange: ProposalExchange;
  #board: Board;
  /** The board as it is on disk, or as this node last failed to store it. */
  #kept: Board;
  /** Irreversible height up to which the board has followed the chain. */
  #followed = 0;
  /** Since when an approved proposal has waited while the chain could commit, by {@link ProposalsHost.now}. */
  #dueSince: number | undefined;
  #logLinesLeft = LOG_LINES_MAX;
  #isSubmitting = false;
  #isStopped = false;

  constructor(host: ProposalsHost, stored: Board) {
    this.#host = host;
    this.#exchange = new ProposalExchange(host);
    this.#board = stored;
    this.#kept = stored;
  }

  views(): ProposalView[] {
    const time = this.#host.time();
    return this.#board.map((held) => viewOf(held, time));
  }

  /** Hashes of the code that open and approved proposals name. */
  codes(): string[] {
    return this.#live().flatMap(({ difference }) => difference.code?.to ?? []);
  }

  /** The field `proposals` of the node's status. */
  statusField(): { readonly proposals?: ProposalSummary[] } {
    const proposals = this.#live().map(({ id, approvedBy, missing, expiresAt, difference }) => {
      return { id, summary: differenceSummary(difference), approvedBy, missing, expiresAt };
    });
    return proposals.length === 0 ? {} : { proposals };
  }

  /** Takes what an operator has signed. Throws NotKeptError, and then nothing has changed. */
  publish(signed: SignedProposal): Result<ProposalView, string> {
    const host = this.#host;
    const chain = host.chain();
    const took = taken(this.#board, signed, chain, host.verify);
    if (!took.ok) return err(took.error.why);
    const { board, held } = took.value;
    const view = viewOf(held, host.time());
    if (board === this.#board) return ok(view);
    const lost = displaced(this.#board, board, host.time());
    if (lost !== undefined)
      return err(
        `nodes keep the last ${PLACES_PER_PRODUCER} proposals of a producer; withdraw ${lost.id.slice(0, 12)} first`,
      );
    const wasApproved = this.#live().some(({ state }) => state === "approved");
    host.keep(board);
    this.#kept = board;
    this.#change(board);
    this.#exchange.spread(board, positionOf(chain));
    // The node that was handed the last approval has the first turn.
    if (view.state === "approved" && !wasApproved) this.#submit(view);
    return ok(view);
  }

  /** Takes a frame of a neighbour. */
  receive(from: PeerKey, frame: Uint8Array): void {
    if (this.#isStopped) return;
    const before = this.#board;
    this.#exchange.receive(from, frame, (signed): Held | "forged" | undefined => {
      const took = taken(this.#board, signed, this.#host.chain(), this.#host.verify);
      if (!took.ok) return took.error.isForged === true ? "forged" : undefined;
      this.#change(took.value.board);
      return took.value.held;
    });
    if (this.#board !== before) this.#exchange.spread(this.#board, positionOf(this.#host.chain()));
  }

  /** Ends the proposals that the chain has accepted or left behind. To be called when blocks become irreversible. */
  follow(): void {
    const host = this.#host;
    const above = this.#followed;
    this.#followed = host.irreversibleHeight();
    if (this.#board.every(({ isPast }) => isPast === true)) return;
    this.#change(settled(this.#board, host.chain(), host.time(), () => host.acceptedAbove(above)));
  }

  /** Stores and passes on what is new, and submits when it is this node's turn. To be called every second. */
  tick(): void {
    const chain = this.#host.chain();
    this.#logLinesLeft = Math.min(LOG_LINES_MAX, this.#logLinesLeft + 1);
    this.follow();
    this.#keep();
    this.#exchange.tick();
    this.#exchange.spread(this.#board, positionOf(chain));
    const approved = this.#live().find(({ state }) => state === "approved");
    // Turns begin anew after a standstill, in which the transactions of all nodes would pile up.
    if (approved === undefined || this.#isSubmitting || chain.base.isUnderWay || !this.#host.canCommit()) {
      this.#dueSince = undefined;
      return;
    }
    this.#dueSince ??= this.#host.now();
    if (this.#host.now() >= this.#dueSince + this.#turnIn(chain) * TURN_MS) this.#submit(approved);
  }

  stop(): void {
    this.#isStopped = true;
    this.#keep();
  }

  #live(): ProposalView[] {
    const time = this.#host.time();
    return this.#board.flatMap((held) => (held.end === undefined ? viewOf(held, time) : [])).filter(isLive);
  }

  #turnIn({ base }: ChainFacts): number {
    const { self } = this.#host;
    const { producers } = base.configuration;
    const index = producers.indexOf(self);
    return 1 + (index >= 0 ? index : producers.length + (Number.parseInt(self.slice(0, 2), 16) % FOLLOWER_TURNS));
  }

  #submit({ id, signed }: ProposalView): void {
    if (this.#isSubmitting) return;
    this.#isSubmitting = true;
    const proposal = proposalIn(signed) as ProducerProposal;
    const payload = encodeProducerChange({ proposal, approvals: approvalsIn(signed) });
    void this.#host
      .submit(payload, signed.expiresAt)
      .then((why) => {
        if (why !== undefined) this.#change(refused(this.#board, id, why));
      })
      .catch((error: unknown) => this.#host.log("warn", "a proposal was not submitted", { id, why: String(error) }))
      .finally(() => (this.#isSubmitting = false));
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

  /** Stores the board. If that fails, neighbours give the proposals back after a restart. */
  #keep(): void {
    if (this.#kept === this.#board) return;
    this.#kept = this.#board;
    try {
      this.#host.keep(this.#board);
    } catch (error) {
      this.#host.log("warn", "open proposals were not stored", { why: String(error) });
    }
  }
}
