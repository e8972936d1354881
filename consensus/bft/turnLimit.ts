/**
 * How long a BFT leader may take, whatever its blocks cost (docs/design/protocol.md, section 7, "Slow blocks"). An honest leader
 * has time for one slow transaction in a turn, and a faulty one gains nothing by more [B15].
 */
import type { Header } from "../../chain/block/header.ts";
import { CALL_STEPS_MAX, STEPS_A_MS } from "../../chain/execution/isolation.ts";
import type { BlockNode } from "../../chain/forkDatabase.ts";
import type { BftHost } from "./host.ts";
import { Overdrafts } from "./overdrafts.ts";
import type { Pacemaker } from "./pacemaker.ts";
import { faultsOf } from "./rules.ts";
import { SlowSteps } from "./slowSteps.ts";
import { CLOSING_ALLOWS, type Turn, VOTERS_ALLOW } from "./turn.ts";

/** Time within a turn by which a slow transaction begins, and times for the way of its block and for its commit, ms. */
const START_MS = 450;
const WAY_MS = 200;
const COMMIT_MS = 400;
/** Time of a transaction at the limit of isolated code, ms. */
const CALL_MS = CALL_STEPS_MAX / STEPS_A_MS;

export class TurnLimit {
  readonly #host: BftHost;
  readonly #turn: Turn;
  readonly #pacemaker: Pacemaker;
  readonly #certified: () => BlockNode;
  readonly #slowSteps = new SlowSteps();
  readonly #overdrafts = new Overdrafts();
  /** Factor for the times above. A view timeout below a second shortens them, too. */
  readonly #scale: number;
  #view = -1;
  #leader = "";
  #owesTurn = false;
  /** Whether a slow step has ended the turn early. */
  #isCut = false;
  /** Longest silence that slow steps under other leaders explain, ms. */
  #seenMs = 0;
  /** Time until which a slow closing block may commit although the turn is spent, ms. */
  #graceUntil = 0;

  /** @param certified returns the highest certified block */
  constructor(host: BftHost, turn: Turn, pacemaker: Pacemaker, certified: () => BlockNode) {
    this.#host = host;
    this.#turn = turn;
    this.#pacemaker = pacemaker;
    this.#certified = certified;
    this.#scale = Math.min(1, host.settings.viewTimeoutMs / 1_000);
  }

  /** Counts the time since the last call. Another view begins another turn. */
  count(view: number, leader: string): void {
    const { self } = this.#host;
    const now = this.#host.now();
    const before = this.#leader;
    this.#leader = leader;
    if (view !== this.#view) {
      this.#turn.count(this.#view, before === self, now);
      this.#overdrafts.onTurnEnded(before, this.#turn.usedMs);
      this.#view = view;
      this.#graceUntil = 0;
      this.#isCut = false;
      this.#estimateSilence();
      // Leader and voters execute one after the other. Their machines are to blame for the time beyond the limit.
      const turnMs = this.#pacemaker.usualTurnMs + 2 * Math.max(0, this.#seenMs - CALL_MS);
      this.#owesTurn = this.#overdrafts.settle(leader, turnMs, this.#certified().setsAfter.current);
    }
    this.#turn.count(view, leader === self, now);
  }

  /** Counts a slow step at its end, because the next one may execute before it looks at the clock. */
  onSlowStep(ms: number, executed: Header | undefined): void {
    const endedAt = this.#host.now() + ms;
    // Any member can cause other work, such as checks of signatures.
    const cause = executed ?? (this.#isOwn ? { view: this.#view, producer: this.#leader } : undefined);
    if (cause !== undefined) this.#slowSteps.note(cause, ms);
    this.#estimateSilence();
    const isHead = executed === this.#host.ledger.head.block.header;
    if (isHead && executed.closing && !this.#isSpent) this.#graceUntil = endedAt + this.#scale * COMMIT_MS;
    if (this.isSlow) this.#turn.works(true);
    this.#turn.count(this.#view, this.#isOwn, endedAt);
    // Only the head is passed on, so a producer from which the leader hides the block needs this time once more.
    if (executed?.view === this.#view && !isHead) this.#isCut ||= this.#turn.isOver(this.#turnMs - ms / VOTERS_ALLOW);
  }

  /** Time at which {@link isOverstayed} may change, ms. */
  get deadline(): number {
    const graceAt = this.#graceUntil > this.#host.now() ? this.#graceUntil : Number.POSITIVE_INFINITY;
    return Math.min(this.#turn.endsAt(this.#turnMs), graceAt);
  }

  /** Time that a block may need until it arrives, ms. */
  get usualTimeoutMs(): number {
    return Math.max(this.#pacemaker.usualMs, this.#seenMs);
  }

  /** Time without a commit that a slow transaction explains, ms. A leader waits while the voters execute its own blocks. */
  get silenceMs(): number {
    return Math.max(this.#slowMs, this.#isOwn ? this.#slowSteps.longestMs : 0) + this.#scale * COMMIT_MS;
  }

  /** Whether this turn has had a slow step. Then the others may be in its view, and too busy to say so. */
  get isSlow(): boolean {
    return this.#slowSteps.findMs(this.#view) > 0;
  }

  /**
   * Whether another producer's turn is over. A closing block ends the turn only when it commits: with one voter gone ahead,
   * the leader decides when each certified block does [B12].
   */
  isOverstayed(view: number): boolean {
    return view === this.#view && this.#isSpent && this.#host.now() >= this.#graceUntil;
  }

  /** Whether a turn's further blocks wait. A producer that is alone with its measurement goes on voting for quick leaders. */
  holdsBlocks(view: number): boolean {
    return view === this.#view && this.#isSpent && this.#slowSteps.has(this.#leader);
  }

  /** Whether a producer's blocks have made a step slow. */
  hasSlowed(producer: string): boolean {
    return this.#slowSteps.has(producer);
  }

  /** Whether the leader misses this turn for its overdraft. After 2f views without a commit nobody does. */
  get isOwed(): boolean {
    const { view, setsAfter } = this.#host.ledger.committed;
    return this.#owesTurn && this.#view - view <= 2 * faultsOf(setsAfter.current);
  }

  /** Whether the voters would wait for a transaction at the limit that this leader begins now. */
  get isEarly(): boolean {
    return this.#turn.usedMs <= Math.max(START_MS, VOTERS_ALLOW * this.#pacemaker.usualTurnMs - CALL_MS);
  }

  /** Whether this leader has done slow work, and more of it would end after the voters have given up its turn. */
  get isOutOfTime(): boolean {
    if (this.#slowSteps.findMs(this.#view) < WAY_MS) return false;
    const limitMs = Math.max(this.#slowMs + this.#scale * START_MS, this.#pacemaker.usualTurnMs);
    return this.#turn.usedMs + this.#slowSteps.longestMs > limitMs;
  }

  get #isOwn(): boolean {
    return this.#leader === this.#host.self;
  }

  get #isSpent(): boolean {
    return !this.#isOwn && (this.isOwed || this.#isCut || this.#turn.isOver(this.#turnMs));
  }

  /** Length of the turn, ms. A closing block that is certified gets the time that it needs to commit. */
  get #turnMs(): number {
    const { view, block } = this.#certified();
    const slowMs = this.#isOwn ? 0 : (this.#slowMs + this.#scale * (START_MS + WAY_MS)) / VOTERS_ALLOW;
    return (
      Math.max(this.#pacemaker.turnMs, slowMs) * (view === this.#view && block.header.closing ? CLOSING_ALLOWS : 1)
    );
  }

  /** Time that one transaction may take the leader, ms. Isolated code may use its limit before anybody has seen it do so. */
  get #slowMs(): number {
    return Math.max(this.#host.isMetered() ? this.#scale * CALL_MS : 0, this.#seenMs);
  }

  #estimateSilence(): void {
    this.#slowSteps.onView(this.#view);
    this.#seenMs = this.#slowSteps.estimateMs(this.#view, this.#leader, this.#certified().setsAfter.current);
  }
}
