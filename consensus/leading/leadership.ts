/** Leadership of a producer under Raft and VSR: its term while it leads, and the transfer when it is about to stop. */
import { invariant } from "../../base/invariant.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import type { EarlyVoteCounts } from "../earlyVotes.ts";
import type { EngineHost, EngineLeadership, NextBlock } from "../engine.ts";
import { createLeaderTimeouts, LeaderTerm, type LeaderTermHooks, type LeaderTimeouts } from "./leaderTerm.ts";

export class Leadership implements EngineLeadership {
  readonly #host: EngineHost;
  #term: LeaderTerm | undefined;
  /** View whose leadership this node transfers to another producer. */
  #viewTransferred: number | undefined;
  #isLeaving = false;
  /** The timeouts carry over to later terms, because a slow machine or link would otherwise end those, too. */
  readonly #timeouts: LeaderTimeouts;

  constructor(host: EngineHost) {
    this.#host = host;
    this.#timeouts = createLeaderTimeouts(host.settings.electionTimeoutMs);
  }

  /** The current term; undefined while this node does not lead. */
  get term(): LeaderTerm | undefined {
    return this.#term;
  }

  /** True if this node is about to stop. It must not lead again. */
  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /** @param electionMs time that a majority took to answer in the election */
  beginTerm(hooks: LeaderTermHooks, electionMs = 0): void {
    invariant(this.#term === undefined, "a producer leads one view at a time", { view: hooks.view });
    this.#host.log("info", "leads", { view: hooks.view });
    const transferFailed = (): void => {
      this.#viewTransferred = undefined;
      hooks.onTransferFailed?.();
    };
    this.#timeouts.quorum.onMessageGap(electionMs);
    this.#term = new LeaderTerm(this.#host, { ...hooks, onTransferFailed: transferFailed }, this.#timeouts);
    this.#term.sendHeartbeat();
  }

  /** See {@link Engine.onEventLoopStall}. */
  onEventLoopStall(ms: number): void {
    this.#timeouts.quorum.onEventLoopStall(ms);
    this.#term?.onEventLoopStall(ms);
  }

  endTerm(): void {
    this.#term?.end();
    this.#term = undefined;
  }

  get earlyVotes(): EarlyVoteCounts | undefined {
    return this.#term?.earlyVotes;
  }

  requestReadIndex(read: number): void {
    if (this.#term !== undefined) this.#term.requestReadIndex(read);
    else this.#host.onReadIndex([read], undefined);
  }

  transferLeadership(): void {
    this.#isLeaving = true;
    if (this.#term === undefined) return;
    this.#viewTransferred = this.#term.view;
    this.#term.transferLeadership();
  }

  yieldLeadership(): void {
    this.#term?.transferLeadership();
  }

  get isTransferring(): boolean {
    // The new leader may need this node's vote and acks until it has committed a block in a later view.
    return this.#viewTransferred !== undefined && this.#host.ledger.irreversible.view <= this.#viewTransferred;
  }

  planNextBlock(): NextBlock | undefined {
    return this.#term?.planNextBlock();
  }

  onBlockFailed(): void {
    this.#term?.onBlockFailed();
  }

  onBlockProduced(node: BlockNode): void {
    this.#term?.onBlockProduced(node);
  }
}
