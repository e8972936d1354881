/**
 * Gossips proposals between neighbours (docs/design/network.md, "Proposals"). A node announces its position (producer
 * set and number of changes), and receives all proposals for it. This also resynchronizes a node that was offline.
 */
import { computeBackoffMs } from "../../base/backoff.ts";
import type { PeerKey } from "../../base/key.ts";
import type { GossipHost } from "./host.ts";
import { encodeGossip, type SignedProposal } from "./messages.ts";
import type { ProposalBoard, StoredProposal } from "./storedProposals.ts";

/**
 * Maximum bytes of proposals sent to a neighbour per tick. Limited because votes share the same channel, and the
 * neighbour charges all relayed proposals to this node's rate limit.
 */
const BYTES_PER_TICK = 64 * 1024;
/**
 * Time from a change until all proposals are resent, ms, because a full send queue drops frames. The delay doubles up
 * to RESEND_MAX_MS.
 */
const RESEND_MS = 5_000;
const RESEND_MAX_MS = 600_000;

interface Neighbour {
  /** The governance position (producer set and number of changes) that was last sent to the neighbour. */
  told?: string | undefined;
  /** The producer set hash and number of changes that the neighbour has announced. */
  position?: string;
  /** Number of signatures that the neighbour has of each proposal, by id. */
  readonly has: Map<string, number>;
  /** Proposers whose proposals were sent on this link, least recently served first. */
  readonly served: Set<PeerKey>;
  /** Ids of the proposals that were sent on this link, least recent first. */
  readonly sent: Set<string>;
  sentBytes: number;
  repeatAt: number;
  repeats: number;
  /**
   * True once the neighbour has sent a forged proposal. Its further proposals on this connection are ignored, so it
   * wastes only one signature check.
   */
  isMuted?: boolean;
}

export class ProposalExchange {
  readonly #host: GossipHost;
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  /** The proposals that were last gossiped, and the producer set hash and number of changes announced with them. */
  #lastGossiped: { readonly board: ProposalBoard; readonly position: string } | undefined;

  constructor(host: GossipHost) {
    this.#host = host;
  }

  onPeerUp(peer: PeerKey): void {
    this.#neighbours.set(peer, {
      has: new Map(),
      served: new Set(),
      sent: new Set(),
      sentBytes: 0,
      repeatAt: this.#host.now() + RESEND_MS,
      repeats: 0,
    });
  }

  onPeerDown(peer: PeerKey): void {
    this.#neighbours.delete(peer);
  }

  /** Renews each neighbour's byte budget, and schedules the periodic retransmission. */
  tick(): void {
    const now = this.#host.now();
    for (const neighbour of this.#neighbours.values()) {
      if (now >= neighbour.repeatAt) {
        neighbour.repeatAt = now + computeBackoffMs(RESEND_MS, RESEND_MAX_MS, ++neighbour.repeats);
        neighbour.has.clear();
        // Announce this node's producer set again, which makes the neighbour resend all its proposals.
        neighbour.told = undefined;
      }
      neighbour.sentBytes = 0;
    }
  }

  /** Sends each neighbour the proposals and signatures that it lacks. */
  gossip(board: ProposalBoard, position: string): void {
    const isNews = this.#lastGossiped?.board !== board || this.#lastGossiped.position !== position;
    this.#lastGossiped = { board, position };
    const current = board.filter((held) => held.position === position && held.isPast !== true);
    for (const [key, neighbour] of this.#neighbours) {
      if (isNews) {
        neighbour.repeats = 0;
        neighbour.repeatAt = Math.min(neighbour.repeatAt, this.#host.now() + RESEND_MS);
      }
      if (neighbour.told !== position) this.#host.send(key, encodeGossip({ kind: "position", position }));
      neighbour.told = position;
      if (neighbour.position === position) this.#sendMissing(key, neighbour, current);
    }
  }

  /**
   * Sends the proposals that a neighbour lacks, round-robin by proposer and by proposal, newest first. Otherwise a
   * Byzantine producer's large proposals could use up every tick's byte budget.
   */
  #sendMissing(key: PeerKey, neighbour: Neighbour, current: ProposalBoard): void {
    const { has, served, sent } = neighbour;
    for (const ids of [has, sent])
      for (const id of ids.keys()) if (!current.some((held) => held.id === id)) ids.delete(id);
    for (const proposer of served)
      if (!current.some(({ signed }) => signed.proposer === proposer)) served.delete(proposer);
    while (neighbour.sentBytes < BYTES_PER_TICK) {
      const lacking = current.filter(({ id, signed }) => has.get(id) !== countSignatures(signed));
      const [proposers, ids] = [[...served], [...sent]];
      const computeRank = ({ id, signed }: StoredProposal): number =>
        proposers.indexOf(signed.proposer) * (ids.length + 1) + ids.indexOf(id);
      const next = lacking.toSorted((one, other) => computeRank(other) - computeRank(one)).at(-1);
      if (next === undefined) return;
      const { id, signed } = next;
      const encoded = encodeGossip({ kind: "proposal", signed });
      neighbour.sentBytes += encoded.frame.length;
      has.set(id, countSignatures(signed));
      served.delete(signed.proposer);
      served.add(signed.proposer);
      sent.delete(id);
      sent.add(id);
      this.#host.send(key, encoded);
    }
  }

  onPeerGovernanceEpoch(from: PeerKey, position: string): void {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined) return;
    neighbour.position = position;
    neighbour.has.clear();
  }

  /**
   * Handles a neighbour's proposal, unless that neighbour has sent a forged one before.
   * @param take merges the proposal, and returns its stored form
   */
  onProposal(from: PeerKey, signed: SignedProposal, take: () => StoredProposal | "forged" | undefined): void {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined || neighbour.isMuted === true) return;
    const held = take();
    if (held === "forged") neighbour.isMuted = true;
    else if (held !== undefined) {
      // Never lower the neighbour's signature count: it may have sent this frame before it received more signatures
      // from this node.
      neighbour.has.set(held.id, Math.max(countSignatures(signed), neighbour.has.get(held.id) ?? 0));
    }
  }
}

function countSignatures({ approvals, withdrawals }: SignedProposal): number {
  return approvals.length + withdrawals.length;
}
