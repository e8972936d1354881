/**
 * Limits how long a BFT producer may lead one view (its turn), however slow its blocks are to execute
 * (docs/design/protocol.md, section 7, "Slow blocks"). An honest leader has time for one slow transaction per turn, and
 * a Byzantine leader gains no time by including more [B15].
 */
import type { Header } from "../../chain/block/header.ts";
import { CALL_STEPS_MAX, STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import type { BlockNode } from "../../chain/forkDatabase.ts";
import type { BftHost } from "./host.ts";
import { LeaderOverrunPenalties } from "./leaderOverrunPenalties.ts";
import type { Pacemaker } from "./pacemaker.ts";
import { getMaxFaults } from "./safetyRules.ts";
import { SlowExecutionTracker } from "./slowExecutionTracker.ts";
import { CLOSING_GRACE_FACTOR, type LeaderTurnTimer, VOTER_GRACE_FACTOR } from "./leaderTurnTimer.ts";

/**
 * Time allowed for a slow transaction to start after the view begins, for its block to propagate, and for the block to
 * commit, ms.
 */
const START_ALLOWANCE_MS = 450;
const PROPAGATION_ALLOWANCE_MS = 200;
const COMMIT_ALLOWANCE_MS = 400;
/** Expected duration of a transaction that runs until its execution step limit, ms. */
const LONGEST_CALL_MS = CALL_STEPS_MAX / STEPS_PER_MS;

export class LeaderTurnLimiter {
  readonly #host: BftHost;
  readonly #turn: LeaderTurnTimer;
  readonly #pacemaker: Pacemaker;
  readonly #certified: () => BlockNode;
  readonly #slowSteps = new SlowExecutionTracker();
  readonly #overdrafts = new LeaderOverrunPenalties();
  /** Factor that scales the time allowances down if the view timeout is below a second. */
  readonly #scale: number;
  #view = -1;
  #leader = "";
  #owesTurn = false;
  /** Whether a slow block execution has ended the leader's time early. */
  #isEndedEarly = false;
  /** Expected longest silence of the leader, estimated from the slow blocks of other leaders, ms. */
  #expectedSilenceMs = 0;
  /** Time until which a view's slow last block may still commit after the leader's time is up, ms. */
  #graceUntil = 0;

  /** @param certified returns the highest certified block */
  constructor(host: BftHost, turn: LeaderTurnTimer, pacemaker: Pacemaker, certified: () => BlockNode) {
    this.#host = host;
    this.#turn = turn;
    this.#pacemaker = pacemaker;
    this.#certified = certified;
    this.#scale = Math.min(1, host.settings.viewTimeoutMs / 1_000);
  }

  /**
   * Counts the time since the last call against the leader's time limit. A new view resets the count, and applies any
   * penalty for its leader's earlier overruns.
   */
  addElapsed(view: number, leader: string): void {
    const { self } = this.#host;
    const now = this.#host.now();
    const before = this.#leader;
    this.#leader = leader;
    if (view !== this.#view) {
      this.#turn.addElapsed(this.#view, before === self, now);
      this.#overdrafts.onTurnEnded(before, this.#turn.usedMs);
      this.#view = view;
      this.#graceUntil = 0;
      this.#isEndedEarly = false;
      this.#updateExpectedLeaderSilence();
      // The voters execute a block only after the leader has, so the extra delay of slow machines is allowed twice.
      const turnMs = this.#pacemaker.usualTurnMs + 2 * Math.max(0, this.#expectedSilenceMs - LONGEST_CALL_MS);
      this.#owesTurn = this.#overdrafts.updatePenalty(leader, turnMs, this.#certified().setsAfter.current);
    }
    this.#turn.addElapsed(view, leader === self, now);
  }

  /**
   * Counts a slow execution against the leader's time limit at once, because the node may execute another block before
   * it next reads the clock.
   */
  onSlowStep(ms: number, executed: Header | undefined): void {
    const endedAt = this.#host.now() + ms;
    // A voter attributes only block execution to the leader, because any member can cause other slow work, such as
    // signature checks.
    const cause = executed ?? (this.#isOwn ? { view: this.#view, producer: this.#leader } : undefined);
    if (cause !== undefined) this.#slowSteps.record(cause, ms);
    this.#updateExpectedLeaderSilence();
    const isHead = executed === this.#host.ledger.head.block.header;
    if (isHead && executed.closing && !this.#isSpent) this.#graceUntil = endedAt + this.#scale * COMMIT_ALLOWANCE_MS;
    if (this.isSlow) this.#turn.setHasWork(true);
    this.#turn.addElapsed(this.#view, this.#isOwn, endedAt);
    // If the executed block is not the head, end the leader's time early by the execution time. Nodes relay only
    // executed blocks, so a producer that got the block by relay needs that time again.
    if (executed?.view === this.#view && !isHead)
      this.#isEndedEarly ||= this.#turn.isOver(this.#turnMs - ms / VOTER_GRACE_FACTOR);
  }

  /** Time at which {@link isTurnExpired} may change, ms. */
  get deadline(): number {
    const graceAt = this.#graceUntil > this.#host.now() ? this.#graceUntil : Number.POSITIVE_INFINITY;
    return Math.min(this.#turn.computeEndTime(this.#turnMs), graceAt);
  }

  /** Time allowed for a block to arrive, without backoff, ms. */
  get usualTimeoutMs(): number {
    return Math.max(this.#pacemaker.usualMs, this.#expectedSilenceMs);
  }

  /**
   * Time without a commit that is allowed for a slow transaction, ms. A leader also allows for the time in which the
   * voters execute its blocks.
   */
  get silenceMs(): number {
    return Math.max(this.#slowMs, this.#isOwn ? this.#slowSteps.longestMs : 0) + this.#scale * COMMIT_ALLOWANCE_MS;
  }

  /**
   * Whether the current view has had a slow execution. If so, the other producers may be in this view but too busy to
   * send messages.
   */
  get isSlow(): boolean {
    return this.#slowSteps.findLongestMs(this.#view) > 0;
  }

  /**
   * Whether another producer's time as leader is up. The view's last block stops the clock only when it commits,
   * because a Byzantine leader can delay that commit once one voter has left the view [B12].
   */
  isTurnExpired(view: number): boolean {
    return view === this.#view && this.#isSpent && this.#host.now() >= this.#graceUntil;
  }

  /**
   * Whether to leave the leader's remaining blocks unexecuted because its time is up. Applies only to leaders that have
   * made slow blocks. A penalty defers them only until the other voters can have agreed with it. If they have not, they
   * execute the blocks, and this node would otherwise do so after them.
   */
  shouldDeferExecution(view: number): boolean {
    if (view !== this.#view || this.#isOwn || !this.#slowSteps.has(this.#leader)) return false;
    return this.#isTimeUp || (this.isOwed && this.#turn.usedMs < this.#scale * START_ALLOWANCE_MS);
  }

  /** Whether any recent block of a producer was slow to execute. */
  hasSlowBlocks(producer: string): boolean {
    return this.#slowSteps.has(producer);
  }

  /**
   * Whether the leader is skipped as a penalty for exceeding its time limit earlier. After 2f views without a commit,
   * no leader is skipped.
   */
  get isOwed(): boolean {
    const { view, setsAfter } = this.#host.ledger.committed;
    return this.#owesTurn && this.#view - view <= 2 * getMaxFaults(setsAfter.current);
  }

  /** Whether the leader has enough time left in its view for a transaction that runs until its step limit. */
  get isEarly(): boolean {
    return (
      this.#turn.usedMs <=
      Math.max(START_ALLOWANCE_MS, VOTER_GRACE_FACTOR * this.#pacemaker.usualTurnMs - LONGEST_CALL_MS)
    );
  }

  /**
   * Whether this leader has had a slow execution, and a further slow execution would end after the voters consider its
   * time up. The voters have yet to repeat this leader's slow execution, and end its time early by as much again if
   * further blocks follow (see {@link onSlowStep}).
   */
  get isOutOfTime(): boolean {
    const ownMs = this.#slowSteps.findLongestMs(this.#view);
    if (ownMs < PROPAGATION_ALLOWANCE_MS) return false;
    const limitMs = Math.max(this.#slowMs + this.#scale * START_ALLOWANCE_MS, this.#pacemaker.usualTurnMs);
    return this.#turn.usedMs + Math.max(this.#slowSteps.longestMs, 2 * ownMs) > limitMs;
  }

  get #isOwn(): boolean {
    return this.#leader === this.#host.self;
  }

  get #isSpent(): boolean {
    return !this.#isOwn && (this.isOwed || this.#isTimeUp);
  }

  get #isTimeUp(): boolean {
    return this.#isEndedEarly || this.#turn.isOver(this.#turnMs);
  }

  /**
   * Time for which the leader may lead this view, ms. Extended once the view's last block is certified, so that the
   * block can commit.
   */
  get #turnMs(): number {
    const { view, block } = this.#certified();
    const slowMs = this.#isOwn
      ? 0
      : (this.#slowMs + this.#scale * (START_ALLOWANCE_MS + PROPAGATION_ALLOWANCE_MS)) / VOTER_GRACE_FACTOR;
    return (
      Math.max(this.#pacemaker.turnMs, slowMs) *
      (view === this.#view && block.header.closing ? CLOSING_GRACE_FACTOR : 1)
    );
  }

  /**
   * Time allowed for one transaction, ms. For a metered application it covers the full step limit, even before any
   * block was slow.
   */
  get #slowMs(): number {
    return Math.max(this.#host.isApplicationMetered() ? this.#scale * LONGEST_CALL_MS : 0, this.#expectedSilenceMs);
  }

  #updateExpectedLeaderSilence(): void {
    this.#slowSteps.onView(this.#view);
    this.#expectedSilenceMs = this.#slowSteps.estimateLeaderSilenceMs(
      this.#view,
      this.#leader,
      this.#certified().setsAfter.current,
    );
  }
}
