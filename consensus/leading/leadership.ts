/** Leadership of a producer under Raft and VSR: its term while it leads, and the transfer when it is about to stop. */
import { invariant } from "../../base/invariant.ts";
import type { BlockNode } from "../../chain/forkDatabase.ts";
import type { EarlyVoteCounts } from "../earlyVotes.ts";
import type { EngineHost, EngineLeadership, NextBlock } from "../engine.ts";
import { LEADER_SILENCE_TIMEOUTS, LEADER_SILENCE_TIMEOUTS_MAX } from "../constants.ts";
import { AdaptiveTimeout } from "./adaptiveTimeout.ts";
import { LeaderTerm, type LeaderTermHooks } from "./leaderTerm.ts";

export class Leadership implements EngineLeadership {
  readonly #host: EngineHost;
  #term: LeaderTerm | undefined;
  /** View whose leadership this node transfers to another producer. */
  #viewTransferred: number | undefined;
  #isLeaving = false;
  /**
   * The check-quorum timeout. Its adapted value carries over to later terms, because a busy machine would otherwise end
   * the next term, too.
   */
  readonly #checkQuorumTimeout: AdaptiveTimeout;

  constructor(host: EngineHost) {
    this.#host = host;
    const { electionTimeoutMs } = host.settings;
    this.#checkQuorumTimeout = new AdaptiveTimeout({
      minMs: LEADER_SILENCE_TIMEOUTS * electionTimeoutMs,
      maxMs: LEADER_SILENCE_TIMEOUTS_MAX * electionTimeoutMs,
      silences: 2,
      fade: 0.999,
    });
  }

  /** The current term; undefined while this node does not lead. */
  get term(): LeaderTerm | undefined {
    return this.#term;
  }

  /** True if this node is about to stop. It must not lead again. */
  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  beginTerm(hooks: LeaderTermHooks): void {
    invariant(this.#term === undefined, "a producer leads one view at a time", { view: hooks.view });
    this.#host.log("info", "leads", { view: hooks.view });
    const transferFailed = (): void => {
      this.#viewTransferred = undefined;
      hooks.onTransferFailed?.();
    };
    this.#term = new LeaderTerm(this.#host, { ...hooks, onTransferFailed: transferFailed }, this.#checkQuorumTimeout);
    this.#term.sendHeartbeat();
  }

  /** See {@link Engine.onEventLoopStall}. */
  onEventLoopStall(ms: number): void {
    this.#checkQuorumTimeout.onEventLoopStall(ms);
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
