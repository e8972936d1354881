/**
 * How a leader divides its time among the members (docs/design/protocol.md, section 4, "Shares"). Each has an account, and the
 * one with the least debt goes next. That alone would hand a flood every moment in which the others' transactions are in flight.
 * So while others are active, a member that is ahead of them all waits, even if the leader is idle.
 *
 * Times count only while this node leads, because it cannot know whom other leaders have served.
 */
import { MemberQueue, QUANTUM_MS, type Queued } from "./memberQueue.ts";

/** The payer for followers that nobody has admitted, and for relayed messages whose source is only claimed. */
export const UNPROVEN = "unproven";

/** Steps from which on a check or an execution is slow. */
export const SLOW_STEPS = 10_000_000;

/** Steps from which on it is long, and can hold up a BFT turn. */
export const LONG_STEPS = 3 * SLOW_STEPS;

/** Time for which a leader tries no slow work of a member after it had to stop long work, ms. */
const LONG_PAUSE_MS = 5_000;

/** Work by which a member may be ahead of the others, ms. */
export const BURST_MS = 200;

/** Time for which a member stays active after its last block is irreversible, so that its client can send again, ms. */
const LINGER_MS = 10;

/** Time at the start of a turn and after slow work in which nothing slow begins, so that those who have waited commit, ms. */
export const RESPITE_MS = 200;

/** Factor by which the pause for slow transactions is longer than the stall before it, and the longest pause, ms. */
const PAUSE_FACTOR = 3;
const PAUSE_MAX_MS = 10_000;

export interface Payable extends Queued {
  readonly payer: string;
}

/** Work that a transaction has caused. */
export interface Work {
  readonly ms: number;
  /** Factor for the debt; default 1. */
  readonly weight?: number;
  /**
   * - `quick`: it took less than {@link SLOW_STEPS}, or its steps are unknown.
   * - `stopped`: it was ended at that limit, and waits.
   * - `slowCheck`: a slow check has admitted it, and it waits.
   * - `slow`: it took more.
   * - `tooLong`: it was ended at {@link LONG_STEPS}, and waits.
   */
  readonly kind: "quick" | "stopped" | "slowCheck" | "slow" | "tooLong";
}

/** The transaction whose turn it is. Unless it may be slow, it must be ended at {@link SLOW_STEPS}. */
export interface Grant<T> {
  readonly entry: T;
  readonly mayBeSlow: boolean;
  /** False: slow work must be ended at {@link LONG_STEPS}. */
  readonly mayBeLong: boolean;
}

interface Account<T extends Payable> {
  readonly payer: string;
  readonly queue: MemberQueue<T>;
  debtMs: number;
  /** Debt for slow transactions. It holds back only further slow ones, so the member's other authors go on. */
  slowDebtMs: number;
  /** Whether a slow check waits for its execution, which may begin in spite of that debt. */
  isHalfDone: boolean;
  /** Time until which its slow work is taken to be long, ms. */
  longUntil: number;
  /** Longest single work since the member was last within its share, ms. */
  longestMs: number;
  /** Height of the last block with a quick transaction of the member. */
  height: number;
  /** Time at which that block became irreversible, ms; Infinity until then. */
  activeUntil: number;
}

export class Shares<T extends Payable> {
  readonly #accounts = new Map<string, Account<T>>();
  #tickets = 0;
  /** Work since time was last counted, ms; undefined if the leader has run out of transactions that may begin. */
  #workedMs: number | undefined;
  /** Time for which this node has led, ms. */
  #ledMs = 0;
  /** Time up to which that is counted; undefined while this node does not lead. */
  #countedAt: number | undefined;
  #respiteUntil = Number.NEGATIVE_INFINITY;
  /** Time until which only this node's own member may begin slow transactions, by the node's clock, ms. */
  #pause = { until: Number.NEGATIVE_INFINITY, own: "" };

  /** The engine's part in the decision whether a payer may begin long work. A payer is alone if no other is active. */
  isLongWelcome: (payer: string, isAlone: boolean) => boolean = () => true;

  findQueue(payer: string): MemberQueue<T> {
    return this.#findAccount(payer).queue;
  }

  listQueues(): MemberQueue<T>[] {
    return [...this.#accounts.values()].map(({ queue }) => queue);
  }

  /**
   * Lets time repay the debts: half of it if one other member is active, and a sixth if three are. The voters execute after the
   * leader, so work can delay the others by twice its time.
   */
  passTime(now: number, isLeading: boolean): void {
    const passedMs = now - (this.#countedAt ?? now);
    // Short turns must not consist of respites alone.
    if (isLeading && this.#countedAt === undefined && this.#ledMs >= this.#respiteUntil + RESPITE_MS)
      this.#respiteUntil = this.#ledMs + RESPITE_MS;
    this.#countedAt = isLeading ? now : undefined;
    if (passedMs <= 0) return;
    // A leader that is short of CPU has little time for transactions, and a fixed part of all its time would be most of that.
    const hasBacklog = this.#workedMs !== undefined && this.hasCredit(0);
    const usableMs = hasBacklog ? Math.min(passedMs, this.#workedMs ?? 0) : passedMs;
    this.#workedMs = hasBacklog ? 0 : undefined;
    for (const account of this.#accounts.values()) {
      if (account.debtMs + account.slowDebtMs === 0) continue;
      const members = this.#listRivals(account).filter(({ payer }) => payer !== UNPROVEN);
      repay(account, usableMs / (2 * Math.max(1, members.length)));
    }
    this.#ledMs += passedMs;
  }

  /** Whether some member may have this much work done, ms. */
  hasCredit(ms: number): boolean {
    return this.#chooseAccount(ms) !== undefined;
  }

  /** Gives the next turn; undefined if no transaction may begin. */
  grantTurn(): Grant<T> | undefined {
    const account = this.#chooseAccount(0);
    this.#workedMs = account && (this.#workedMs ?? 0);
    if (account === undefined) return undefined;
    const mayBeSlow = this.#allowsSlow(account);
    if (Math.max(account.debtMs, account.slowDebtMs) <= BURST_MS) account.longestMs = 0;
    // Nobody has a better claim to this time. Everybody gets as much for nothing, so only differences in use remain as debts.
    const freeMs = Math.max(account.debtMs, mayBeSlow && !account.isHalfDone ? account.slowDebtMs : 0) - BURST_MS;
    if (freeMs > 0) for (const each of this.#accounts.values()) repay(each, freeMs);
    return {
      entry: account.queue.findNext(mayBeSlow) as T,
      mayBeSlow,
      mayBeLong: mayBeSlow && this.#allowsLong(account),
    };
  }

  /** @param height of the block that has taken the transaction, if any has */
  charge({ payer, flow }: T, { ms, kind, weight = 1 }: Work, height?: number): void {
    if (this.#workedMs !== undefined) this.#workedMs += ms;
    const account = this.#findAccount(payer);
    account.longestMs = Math.max(account.longestMs, ms);
    // A flow keeps its place between a check and the execution.
    account.queue.charge(flow, kind === "slowCheck" ? 0 : ms, kind !== "quick");
    if (kind === "tooLong") account.longUntil = this.#ledMs + LONG_PAUSE_MS;
    if (kind !== "quick" && kind !== "stopped") {
      account.isHalfDone = kind === "slowCheck" && !account.isHalfDone;
      account.slowDebtMs += weight * ms;
      this.#respiteUntil = this.#ledMs + ms + RESPITE_MS;
    } else account.debtMs += weight * ms;
    if (kind !== "quick" || height === undefined) return;
    account.height = height;
    account.activeUntil = Number.POSITIVE_INFINITY;
  }

  /**
   * Notes a slow transaction in another leader's block. The member waits here too, or it would have one in each turn of a round.
   * @param leaders number of the producers, each of which waits for its part of the cost
   */
  noteSlow({ payer, flow }: T, ms: number, leaders: number): void {
    const account = this.#findAccount(payer);
    account.slowDebtMs = Math.max(account.slowDebtMs, BURST_MS + ms / leaders);
    account.longestMs = Math.max(account.longestMs, ms);
    account.isHalfDone = false;
    if (account.queue.measureFlow(flow).count > 0) account.queue.charge(flow, QUANTUM_MS, true);
  }

  /**
   * Notes that the chain has stood still under BFT. Only that leader knows for whom, so slow transactions wait for their own
   * member's turn for a while.
   */
  onStall(ms: number, now: number, own: string): void {
    this.#pause = { until: Math.max(this.#pause.until, now + Math.min(PAUSE_MAX_MS, PAUSE_FACTOR * ms)), own };
  }

  /** Ends the activity of members whose blocks are irreversible, and forgets former members. */
  onIrreversible(height: number, members: readonly string[]): void {
    for (const [payer, account] of this.#accounts) {
      if (account.height <= height) account.activeUntil = Math.min(account.activeUntil, this.#ledMs);
      if (account.queue.count === 0 && payer !== UNPROVEN && !members.includes(payer)) this.#accounts.delete(payer);
    }
  }

  #chooseAccount(creditMs: number): Account<T> | undefined {
    let chosen: Account<T> | undefined;
    let leastMs = Number.POSITIVE_INFINITY;
    for (const account of this.#accounts.values()) {
      const { queue } = account;
      const debtMs = account.debtMs + (queue.hasQuick || account.isHalfDone ? 0 : account.slowDebtMs);
      // Time repays all debts while the duplicate window is the bottleneck. The member that was served last then yields.
      const yields = debtMs === leastMs ? account.height >= (chosen?.height ?? 0) : debtMs > leastMs;
      if (queue.count === 0 || yields || this.#isAhead(account, creditMs)) continue;
      if (!queue.hasQuick && !this.#allowsSlow(account)) continue;
      chosen = account;
      leastMs = debtMs;
    }
    return chosen;
  }

  /**
   * Whether a member is ahead of all active others. Comparing it with the least busy one would let a trickle hold back everybody
   * else. Any member can run up the debt of {@link UNPROVEN}, so these two never excuse each other.
   */
  #isAhead(account: Account<T>, creditMs: number): boolean {
    const aheadMs = account.debtMs + creditMs - BURST_MS;
    if (aheadMs <= 0 || this.#accounts.size === 1) return false;
    const rivals = this.#listRivals(account);
    const isBehind = ({ debtMs }: Account<T>): boolean => debtMs < aheadMs;
    if (account.payer === UNPROVEN || rivals.length <= 1) return rivals.some(isBehind);
    return rivals.every((rival) => rival.payer === UNPROVEN || isBehind(rival));
  }

  #allowsSlow(account: Account<T>): boolean {
    const isPaid = account.slowDebtMs <= BURST_MS || account.isHalfDone;
    const isPaused = (this.#countedAt ?? 0) < this.#pause.until && account.payer !== this.#pause.own;
    if (this.#ledMs < account.longUntil && !this.#allowsLong(account)) return false;
    return (
      (isPaid && !isPaused && this.#ledMs >= this.#respiteUntil) ||
      (this.#listRivals(account).length === 0 && this.#allowsLong(account))
    );
  }

  #allowsLong(account: Account<T>): boolean {
    // At the start of its first turn, a leader does not know who is active.
    return this.isLongWelcome(account.payer, this.#ledMs >= RESPITE_MS && this.#listRivals(account).length === 0);
  }

  /** The other members with quick transactions under way. A gap between these counts only if the account's work fits into it. */
  #listRivals(account: Account<T>): Account<T>[] {
    const since = this.#ledMs - LINGER_MS - account.longestMs;
    const rivals: Account<T>[] = [];
    for (const each of this.#accounts.values())
      if (each !== account && (each.queue.hasQuick || each.activeUntil > since)) rivals.push(each);
    return rivals;
  }

  #findAccount(payer: string): Account<T> {
    const known = this.#accounts.get(payer);
    if (known !== undefined) return known;
    const account = {
      payer,
      queue: new MemberQueue<T>(() => ++this.#tickets),
      debtMs: 0,
      slowDebtMs: 0,
      isHalfDone: false,
      longUntil: 0,
      longestMs: 0,
      height: 0,
      activeUntil: Number.NEGATIVE_INFINITY,
    };
    this.#accounts.set(payer, account);
    return account;
  }
}

/** Repays both debts in equal parts, as far as each needs it. */
function repay(account: Pick<Account<Payable>, "debtMs" | "slowDebtMs">, ms: number): void {
  const slowMs = Math.min(account.slowDebtMs, Math.max(ms / 2, ms - account.debtMs));
  account.slowDebtMs -= slowMs;
  account.debtMs = Math.max(0, account.debtMs - (ms - slowMs));
}
