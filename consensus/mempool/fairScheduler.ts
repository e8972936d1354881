/**
 * Divides a leader's execution time among the members (docs/design/protocol.md, section 4, "Shares"). The member with
 * the least debt (time used) goes next. While others are active, a member that has used more than all of them waits
 * even if the leader is idle. Otherwise a flood would take every gap between the others' transactions.
 *
 * Time is counted only while this node leads, because it cannot know which members other leaders have served.
 */
import { MemberQueue, QUANTUM_MS, type QueueEntry } from "./memberQueue.ts";

/**
 * The shared payer account for followers that no producer has admitted, and for relayed messages whose source is not
 * authenticated.
 */
export const ANONYMOUS_PAYER = "unproven";

/** Number of execution steps from which a check or an execution counts as slow. */
export const SLOW_STEPS = 10_000_000;

/** Number of execution steps from which a check or an execution counts as long, and can delay a BFT leader's view. */
export const LONG_STEPS = 3 * SLOW_STEPS;

/**
 * Time for which a leader assumes that a member's slow transactions are long, after it had to interrupt one at
 * `LONG_STEPS`, ms.
 */
const LONG_PAUSE_MS = 5_000;

/** Execution time by which a member may exceed the other members' use, ms. */
export const BURST_MS = 200;

/** Time for which a member stays active after its last block is irreversible, so that its client can send again, ms. */
const LINGER_MS = 10;

/**
 * Time for which no slow transaction starts after this node becomes leader and after slow work, so that waiting
 * transactions can commit, ms.
 */
export const SLOW_COOLDOWN_MS = 200;

/** After a stall, slow transactions pause for this multiple of its duration, up to a maximum in ms. */
const PAUSE_FACTOR = 3;
const PAUSE_MAX_MS = 10_000;

export interface Payable extends QueueEntry {
  readonly payer: string;
}

/** Work that a transaction has caused. */
export interface TransactionWork {
  readonly ms: number;
  /** Factor by which the work is charged to the payer; default 1. */
  readonly weight?: number;
  /**
   * Outcome of the work:
   * - `quick`: took less than {@link SLOW_STEPS}, or its steps are unknown.
   * - `stopped`: was interrupted at that limit; the transaction stays queued.
   * - `slowCheck`: a slow check admitted the transaction, which stays queued.
   * - `slow`: took more than that limit.
   * - `tooLong`: was interrupted at {@link LONG_STEPS}; the transaction stays queued.
   */
  readonly kind: "quick" | "stopped" | "slowCheck" | "slow" | "tooLong";
}

/** The next transaction to execute. Unless `mayBeSlow` is set, it must be interrupted at {@link SLOW_STEPS}. */
export interface ExecutionGrant<T> {
  readonly entry: T;
  readonly mayBeSlow: boolean;
  /** False: slow work must be ended at {@link LONG_STEPS}. */
  readonly mayBeLong: boolean;
}

interface Account<T extends Payable> {
  readonly payer: string;
  readonly queue: MemberQueue<T>;
  debtMs: number;
  /**
   * Execution time used by the member's slow transactions and not yet repaid, ms. It delays only further slow
   * transactions, so the member's other authors are still served.
   */
  slowDebtMs: number;
  /**
   * Whether a transaction of the member has passed a slow admission check. Its execution may then begin regardless of
   * `slowDebtMs`.
   */
  isHalfDone: boolean;
  /** Time until which the member's slow transactions are assumed to be long, ms. */
  longUntil: number;
  /** Duration of the member's longest check or execution since its usage was last within the burst allowance, ms. */
  longestMs: number;
  /** Height of the last block that contains a transaction of the member that was not slow. */
  height: number;
  /** Time at which the member's last transaction that was not slow became irreversible, ms; Infinity until then. */
  activeUntil: number;
}

export class FairScheduler<T extends Payable> {
  readonly #accounts = new Map<string, Account<T>>();
  #tickets = 0;
  /** Execution time spent since `refillTimeBudgets` last ran, ms; undefined if the leader ran out of eligible transactions. */
  #workedMs: number | undefined;
  /** Time for which this node has led, ms. */
  #leadingMs = 0;
  /** Time at which `#leadingMs` was last updated; undefined while this node does not lead. */
  #countedAt: number | undefined;
  #respiteUntil = Number.NEGATIVE_INFINITY;
  /**
   * Time until which only the payer `own` (this node's member) may begin slow transactions, by the node's clock, ms.
   */
  #pause = { until: Number.NEGATIVE_INFINITY, own: "" };

  /**
   * Hook by which the consensus engine can forbid a payer's long transactions. `isAlone` is true if no other payer is
   * active.
   */
  isLongWelcome: (payer: string, isAlone: boolean) => boolean = () => true;

  findQueue(payer: string): MemberQueue<T> {
    return this.#findAccount(payer).queue;
  }

  listQueues(): MemberQueue<T>[] {
    return [...this.#accounts.values()].map(({ queue }) => queue);
  }

  /**
   * Reduces each member's recorded usage (debt) by part of the elapsed time: half if one other member is active, a
   * sixth if three are. The time is halved because voters execute after the leader, so work can delay the others by
   * twice its duration.
   */
  refillTimeBudgets(now: number, isLeading: boolean): void {
    const passedMs = now - (this.#countedAt ?? now);
    // Do not restart the cooldown for slow transactions each time this node becomes leader, or a node that leads only
    // briefly would never run a slow transaction.
    if (isLeading && this.#countedAt === undefined && this.#leadingMs >= this.#respiteUntil + SLOW_COOLDOWN_MS)
      this.#respiteUntil = this.#leadingMs + SLOW_COOLDOWN_MS;
    this.#countedAt = isLeading ? now : undefined;
    if (passedMs <= 0) return;
    // With a backlog, only time spent on transactions reduces the recorded usage. On a leader short of CPU, that is a
    // small part of the elapsed time.
    const hasBacklog = this.#workedMs !== undefined && this.hasTimeBudget(0);
    const usableMs = hasBacklog ? Math.min(passedMs, this.#workedMs ?? 0) : passedMs;
    this.#workedMs = hasBacklog ? 0 : undefined;
    for (const account of this.#accounts.values()) {
      if (account.debtMs + account.slowDebtMs === 0) continue;
      const members = this.#listOtherActiveAccounts(account).filter(({ payer }) => payer !== ANONYMOUS_PAYER);
      reduceTimeDebt(account, usableMs / (2 * Math.max(1, members.length)));
    }
    this.#leadingMs += passedMs;
  }

  /** Whether any member with waiting transactions may use `ms` more execution time without exceeding its fair share. */
  hasTimeBudget(ms: number): boolean {
    return this.#chooseAccount(ms) !== undefined;
  }

  /**
   * Counts the waiting transactions of members that are not throttled. A member with less than half of its burst left
   * counts as throttled, because it gets only a few transactions before it waits again.
   */
  countUnthrottled(): number {
    let count = 0;
    for (const account of this.#accounts.values()) {
      const { queue } = account;
      if (queue.count === 0 || this.#hasUsedMostTime(account, BURST_MS / 2)) continue;
      if (queue.hasQuick || this.#canRunSlowTransaction(account)) count += queue.count;
    }
    return count;
  }

  /** Chooses the next transaction to execute; undefined if none is eligible. */
  selectNext(): ExecutionGrant<T> | undefined {
    const account = this.#chooseAccount(0);
    this.#workedMs = account && (this.#workedMs ?? 0);
    if (account === undefined) return undefined;
    const mayBeSlow = this.#canRunSlowTransaction(account);
    if (Math.max(account.debtMs, account.slowDebtMs) <= BURST_MS) account.longestMs = 0;
    // No other member can use this time, so reduce every member's recorded usage by the same amount. Only the
    // differences in usage remain.
    const freeMs = Math.max(account.debtMs, mayBeSlow && !account.isHalfDone ? account.slowDebtMs : 0) - BURST_MS;
    if (freeMs > 0) for (const each of this.#accounts.values()) reduceTimeDebt(each, freeMs);
    return {
      entry: account.queue.findNext(mayBeSlow) as T,
      mayBeSlow,
      mayBeLong: mayBeSlow && this.#canRunLongTransaction(account),
    };
  }

  /**
   * Charges a transaction's execution time to its payer.
   * @param height height of the block that includes the transaction, if any
   */
  charge({ payer, flow }: T, { ms, kind, weight = 1 }: TransactionWork, height?: number): void {
    if (this.#workedMs !== undefined) this.#workedMs += ms;
    const account = this.#findAccount(payer);
    account.longestMs = Math.max(account.longestMs, ms);
    // Do not charge a slow admission check to the sender's queue (flow), so that the transaction keeps its position for
    // the execution.
    account.queue.charge(flow, kind === "slowCheck" ? 0 : ms, kind !== "quick");
    if (kind === "tooLong") account.longUntil = this.#leadingMs + LONG_PAUSE_MS;
    if (kind !== "quick" && kind !== "stopped") {
      account.isHalfDone = kind === "slowCheck" && !account.isHalfDone;
      account.slowDebtMs += weight * ms;
      this.#respiteUntil = this.#leadingMs + ms + SLOW_COOLDOWN_MS;
    } else account.debtMs += weight * ms;
    if (kind !== "quick" || height === undefined) return;
    account.height = height;
    account.activeUntil = Number.POSITIVE_INFINITY;
  }

  /**
   * Charges a payer for a slow transaction in another leader's block, so that the payer cannot run a slow transaction
   * under every leader.
   * @param leaders number of producers, among which the cost is divided
   */
  chargeSlowTransaction({ payer, flow }: T, ms: number, leaders: number): void {
    const account = this.#findAccount(payer);
    account.slowDebtMs = Math.max(account.slowDebtMs, BURST_MS + ms / leaders);
    account.longestMs = Math.max(account.longestMs, ms);
    account.isHalfDone = false;
    if (account.queue.getFlowSize(flow).count > 0) account.queue.charge(flow, QUANTUM_MS, true);
  }

  /**
   * Handles a stall under BFT. Only the stalled leader knows which member caused it, so for a while each leader runs
   * only its own member's slow transactions.
   */
  onLeaderStall(ms: number, now: number, own: string): void {
    this.#pause = { until: Math.max(this.#pause.until, now + Math.min(PAUSE_MAX_MS, PAUSE_FACTOR * ms)), own };
  }

  /**
   * Starts the inactivity timer of members whose transactions are all irreversible, and deletes the accounts of former
   * members.
   */
  onIrreversible(height: number, members: readonly string[]): void {
    for (const [payer, account] of this.#accounts) {
      if (account.height <= height) account.activeUntil = Math.min(account.activeUntil, this.#leadingMs);
      if (account.queue.count === 0 && payer !== ANONYMOUS_PAYER && !members.includes(payer))
        this.#accounts.delete(payer);
    }
  }

  #chooseAccount(creditMs: number): Account<T> | undefined {
    let chosen: Account<T> | undefined;
    let leastMs = Number.POSITIVE_INFINITY;
    for (const account of this.#accounts.values()) {
      const { queue } = account;
      const debtMs = account.debtMs + (queue.hasQuick || account.isHalfDone ? 0 : account.slowDebtMs);
      // On equal usage, prefer the member that was served less recently. Ties occur when the duplicate window limits
      // throughput, so that all usage drops to zero.
      const yields = debtMs === leastMs ? account.height >= (chosen?.height ?? 0) : debtMs > leastMs;
      if (queue.count === 0 || yields || this.#hasUsedMostTime(account, creditMs)) continue;
      if (!queue.hasQuick && !this.#canRunSlowTransaction(account)) continue;
      chosen = account;
      leastMs = debtMs;
    }
    return chosen;
  }

  /**
   * Whether a member has used more time than all other active members. Comparing with the least busy member would let a
   * trickle of transactions block everybody. Any member can inflate the usage of {@link ANONYMOUS_PAYER}, so high usage
   * there unblocks no member, and vice versa.
   */
  #hasUsedMostTime(account: Account<T>, creditMs: number): boolean {
    const aheadMs = account.debtMs + creditMs - BURST_MS;
    if (aheadMs <= 0 || this.#accounts.size === 1) return false;
    const rivals = this.#listOtherActiveAccounts(account);
    const isBehind = ({ debtMs }: Account<T>): boolean => debtMs < aheadMs;
    if (account.payer === ANONYMOUS_PAYER || rivals.length <= 1) return rivals.some(isBehind);
    return rivals.every((rival) => rival.payer === ANONYMOUS_PAYER || isBehind(rival));
  }

  #canRunSlowTransaction(account: Account<T>): boolean {
    const isPaid = account.slowDebtMs <= BURST_MS || account.isHalfDone;
    const isPaused = (this.#countedAt ?? 0) < this.#pause.until && account.payer !== this.#pause.own;
    if (this.#leadingMs < account.longUntil && !this.#canRunLongTransaction(account)) return false;
    return (
      (isPaid && !isPaused && this.#leadingMs >= this.#respiteUntil) ||
      (this.#listOtherActiveAccounts(account).length === 0 && this.#canRunLongTransaction(account))
    );
  }

  #canRunLongTransaction(account: Account<T>): boolean {
    // Treat no payer as the only active payer just after this node first becomes leader, because it does not yet know
    // who is active.
    return this.isLongWelcome(
      account.payer,
      this.#leadingMs >= SLOW_COOLDOWN_MS && this.#listOtherActiveAccounts(account).length === 0,
    );
  }

  /**
   * Lists the other active members: those with fast transactions waiting or in flight, or idle for less than this
   * account's longest execution.
   */
  #listOtherActiveAccounts(account: Account<T>): Account<T>[] {
    const since = this.#leadingMs - LINGER_MS - account.longestMs;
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

/** Splits a repayment evenly between the quick and the slow debt. Any excess goes to the other debt. */
function reduceTimeDebt(account: Pick<Account<Payable>, "debtMs" | "slowDebtMs">, ms: number): void {
  const slowMs = Math.min(account.slowDebtMs, Math.max(ms / 2, ms - account.debtMs));
  account.slowDebtMs -= slowMs;
  account.debtMs = Math.max(0, account.debtMs - (ms - slowMs));
}
