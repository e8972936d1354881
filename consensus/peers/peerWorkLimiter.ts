/**
 * Rate-limits the work outside blocks that peers cause on this node (docs/design/network.md, "Work accounts"). Each
 * member has an account, a token bucket in execution steps, which all its nodes share. A "flow" is one kind of traffic
 * from one peer. While an account is empty its flows wait, and then resume by fair queueing.
 */
import { FairQueue } from "../../base/fairQueue.ts";
import type { PeerKey } from "../../base/key.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import { VOUCHER_IDS_MAX } from "../../chain/block/usageBill.ts";
import { type Block, estimateBlockBytes } from "../../chain/block/block.ts";
import { FEES } from "../../chain/execution/cost.ts";
import { STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import { ANONYMOUS_PAYER } from "../constants.ts";
import type { Core } from "../protocol/context.ts";
import { findPayer, hasUsageCaps } from "./payers.ts";

/**
 * Fixed costs, in execution steps, of work that is not timed: sending or receiving a frame and a byte, and a disk read
 * for a request.
 */
export const WORK_FEES = { frame: 800, byte: 0.25, request: 8_000 } as const;

/**
 * Token bucket refill rates, as shares of this node's time: for a member's bucket on a busy and on an idle chain, and
 * for a flow's reserved bucket.
 */
const WORK_SHARES = { busy: 0.06, idle: 0.4, reserve: 0.01 } as const;
/** Capacity of a member's token bucket, in ms of work. RESERVE_CAPACITY_MS is that of a flow's reserved bucket. */
const ACCOUNT_CAPACITY_MS = 200;
const RESERVE_CAPACITY_MS = 100;
/**
 * Capacity of the token buckets for document transfers, in ms of work. More would let a large file begin with a burst.
 */
const DOCUMENT_BURST_MS = 5;
/** Time for which a chain counts as busy after a block with transactions, ms. */
const BUSY_WINDOW_MS = 5_000;
/**
 * Execution steps added to the token buckets per byte of an applied block, to cover forwarding its transactions, a
 * second copy, or serving it.
 */
const BLOCK_BYTE_INCOME = 2;
/** Steps for reading, checking and counting a vote. */
const VOTE_STEPS = 1.25 * FEES.signature;
/**
 * Cap on a measured duration in ms, and the input bytes that raise it by 1 ms. A longer duration means that the process
 * was paused.
 */
const MEASURED_MAX_MS = 20;
const MEASURED_BYTES_PER_MS = 1_024;
/** Number of signature checks over which this node's speed is averaged, and the maximum slowdown that is assumed. */
const SPEED_SAMPLE_CHECKS = 500;
const SLOWDOWN_MAX = 10;
/** Multiplier for a throttled peer's work in the fair queue, which makes the peer wait longer. */
const THROTTLED_WEIGHT = 16;

/**
 * The flows of a connection, which are rate-limited separately. Relayed frames have their own flows, because an honest
 * peer does not control how much it relays.
 */
export const FLOWS = {
  urgent: { lane: "urgent", isRelayed: false },
  chain: { lane: "chain", isRelayed: false },
  bulk: { lane: "bulk", isRelayed: false },
  gossip: { lane: "urgent", isRelayed: false },
  relayedUrgent: { lane: "urgent", isRelayed: true },
  relayedBulk: { lane: "bulk", isRelayed: true },
  documents: { lane: "bulk", isRelayed: true },
} as const;
type FlowKind = keyof typeof FLOWS;

/** One kind of traffic from one peer. Its frames are processed in order and rate-limited together. */
export interface Flow {
  readonly peer: PeerKey;
  readonly kind: FlowKind;
  account: Account;
  /**
   * A token bucket reserved for this flow and charged before the member's shared bucket, so that a flood in other flows
   * does not delay this flow.
   */
  reserve: TokenBucket | undefined;
  /** The flow's entry in its account's queue, while it waits. */
  entry: { readonly flow: Flow } | undefined;
}

interface Account {
  readonly bucket: TokenBucket;
  readonly reserves: Map<string, TokenBucket>;
  readonly waiting: FairQueue<{ readonly flow: Flow }>;
  /** Total steps charged to the account since the start. */
  steps: number;
}

/** The work outside blocks that one member's nodes, or the anonymous peers, have caused on this node. */
export interface PeerWork {
  readonly payer: string;
  /** The payer's total cost since the start, ms. */
  readonly ms: number;
  /** Whether frames are queued because the payer has exhausted its rate limit. */
  readonly isThrottled: boolean;
}

export class PeerWorkLimiter {
  readonly #core: Core;
  readonly #isSlowed: (peer: PeerKey) => boolean;
  /** Rate limit account of each member. Accounts outlive connections, so reconnecting does not reset a limit. */
  readonly #accounts = new Map<string, Account>();
  readonly #flows = new Map<PeerKey, Map<string, Flow>>();
  /** Steps that each kind of token bucket has earned since the start. These counts are the clocks of the buckets. */
  readonly #income = { account: 0, reserve: 0, votes: 0, relayed: 0 };
  /** Separate account shared by all document transfers, because a large document would empty any member's account. */
  readonly #documentAccount = this.#makeAccount(DOCUMENT_BURST_MS);
  #incomeAt: number;
  #busyUntil = Number.NEGATIVE_INFINITY;
  /** Accounts that have traffic waiting for their rate limit, in the order in which they are served. */
  readonly #backlogged = new Set<Account>();
  #turn: Flow | undefined;
  /** Moving average of the time of a signature check, ms. */
  #checkMs = FEES.signature / STEPS_PER_MS;

  constructor(core: Core, isSlowed: (peer: PeerKey) => boolean) {
    this.#core = core;
    this.#isSlowed = isSlowed;
    this.#incomeAt = core.now();
  }

  get size(): number {
    return this.#accounts.size;
  }
  get hasWaiting(): boolean {
    return this.#backlogged.size > 0;
  }
  get usage(): PeerWork[] {
    return [...this.#accounts].map(([payer, { steps, waiting }]) => ({
      payer,
      ms: steps / STEPS_PER_MS,
      isThrottled: waiting.count > 0,
    }));
  }

  /**
   * Returns the flow for one kind of a peer's traffic, and selects the rate limit account that is charged for it.
   * @param origin the member from which relayed frames come; empty if that is uncertain
   */
  findFlow(peer: PeerKey, kind: FlowKind, origin = ""): Flow {
    const flows = this.#flows.get(peer) ?? new Map<string, Flow>();
    const known = flows.get(kind + origin);
    if (known !== undefined && isFlowQueued(known)) return known;
    const payer = findPayer(this.#core, peer, this.#countDebt);
    const member = this.#findAccount(payer);
    const usual = FLOWS[kind].isRelayed ? this.#findAccount(ANONYMOUS_PAYER) : member;
    const account = kind === "documents" ? this.#documentAccount : usual;
    const flow = known ?? { peer, kind, account, reserve: undefined, entry: undefined };
    if (known === undefined) this.#flows.set(peer, flows.set(kind + origin, flow));
    if (flow.account !== account) flow.account.waiting.forgetEmptyFlow(flow);
    flow.account = account;
    flow.reserve = this.#findReserveBucket(member, kind, origin, payer === peer);
    return flow;
  }

  listFlows(peer: PeerKey): Flow[] {
    return [...(this.#flows.get(peer)?.values() ?? [])];
  }

  /** Whether a flow's rate limit allows work at once. If not, queues the flow for {@link serveNextFlow}. */
  admitOrEnqueue(flow: Flow): boolean {
    this.#refillBuckets();
    const { account } = flow;
    if (flow === this.#turn || hasReserveTokens(flow) || (account.waiting.count === 0 && account.bucket.hasToken)) {
      this.#turn = undefined;
      return true;
    }
    this.enqueue(flow);
    return false;
  }

  enqueue(flow: Flow): void {
    if (!isFlowQueued(flow)) flow.account.waiting.add((flow.entry = { flow }));
    this.#backlogged.add(flow.account);
  }

  /**
   * Calls `work` once for the next waiting flow whose rate limit allows it.
   * @returns false if there is no such flow
   */
  serveNextFlow(work: (flow: Flow) => void): boolean {
    this.#refillBuckets();
    for (const { bucket, waiting } of this.#backlogged) {
      const entry = bucket.hasToken
        ? waiting.findNext()
        : waiting.listFlowHeads().find(({ flow }) => hasReserveTokens(flow));
      if (entry === undefined) continue;
      this.#dequeue(entry.flow);
      this.#turn = entry.flow;
      work(entry.flow);
      this.#turn = undefined;
      return true;
    }
    return false;
  }

  charge(flow: Flow, steps: number): void {
    this.#refillBuckets();
    const { account, reserve } = flow;
    account.steps += steps;
    // Overdraw the flow's reserved bucket rather than charge the shared one, which this flow could otherwise keep empty
    // for all others.
    if (reserve?.hasToken === true) return reserve.charge(steps);
    account.bucket.charge(steps);
    account.waiting.charge(flow, this.#isSlowed(flow.peer) ? THROTTLED_WEIGHT * steps : steps);
  }

  /** Charges a refundable deposit to a flow's account. @returns the function that refunds it */
  chargeDeposit({ account: { bucket } }: Flow, steps: number): () => void {
    bucket.charge(steps);
    return () => bucket.charge(-steps);
  }

  /** Refunds the cost of work that a block has needed anyway. */
  refund({ account, reserve }: Flow, steps: number): void {
    const toReserve = Math.min(steps, reserve?.debt ?? 0);
    reserve?.charge(-toReserve);
    account.bucket.charge(toReserve - steps);
  }

  /**
   * Runs `work`, and passes its cost in steps to `pay`: its time, plus the fees of the frames that it sends.
   * @param bytes size of the work's input
   */
  measureCost<T>(bytes: number, work: () => T, pay: (steps: number) => void): T {
    const { stepTime, effects } = this.#core;
    const { sentFrames, sentBytes } = effects;
    const { lastedMs } = stepTime;
    const result = work();
    const sent = effects.sentBytes - sentBytes;
    const fees = WORK_FEES.frame * (effects.sentFrames - sentFrames) + WORK_FEES.byte * sent;
    pay(fees + this.convertMsToSteps(stepTime.lastedMs - lastedMs, bytes + sent));
    return result;
  }

  /** Converts the measured time of work on some bytes to steps. */
  convertMsToSteps(ms: number, bytes: number): number {
    return this.#stepsPerMs * Math.min(ms, MEASURED_MAX_MS + bytes / MEASURED_BYTES_PER_MS);
  }

  /**
   * Updates the estimate of this node's speed, which scales the rate limits. A node short of CPU would otherwise spend
   * all of it on a flood.
   */
  onSignatureChecksTimed(checks: number, ms: number): void {
    this.#checkMs += (Math.min(ms, SLOWDOWN_MAX * MEASURED_MAX_MS) - checks * this.#checkMs) / SPEED_SAMPLE_CHECKS;
  }

  get #stepsPerMs(): number {
    return Math.min(STEPS_PER_MS, Math.max(STEPS_PER_MS / SLOWDOWN_MAX, FEES.signature / this.#checkMs));
  }

  /** Runs a function, and charges its measured cost to a flow. */
  runAndCharge<T>(flow: Flow, work: () => T): T {
    return this.measureCost(0, work, (steps) => this.charge(flow, steps));
  }

  /**
   * Adds tokens to all rate limit accounts for the honest messages that a block causes, so that the limits scale with
   * the chain's throughput.
   */
  onBlockApplied(block: Block): void {
    this.#refillBuckets();
    const { count } = block.transactions;
    if (count > 0) this.#busyUntil = this.#core.now() + BUSY_WINDOW_MS;
    this.#income.account += FEES.transaction * count + BLOCK_BYTE_INCOME * estimateBlockBytes(block);
    if (hasUsageCaps(this.#core)) this.#income.account += (count * FEES.signature) / VOUCHER_IDS_MAX;
    // Credit two votes per producer, plus a certificate with a vote of every producer.
    this.#income.votes += (2 + this.#producers) * VOTE_STEPS;
    this.#income.relayed += 2 * VOTE_STEPS;
  }

  get #producers(): number {
    return this.#core.ledger.head.setsAfter.members.length;
  }

  /** Forgets the flows of a link. */
  closeFlows(peer: PeerKey): void {
    for (const flow of this.listFlows(peer)) {
      this.#dequeue(flow);
      flow.account.waiting.forgetEmptyFlow(flow);
    }
    this.#flows.delete(peer);
  }

  /** Forgets the accounts of former members. */
  onProducersChanged(): void {
    for (const payer of this.#accounts.keys())
      if (payer !== ANONYMOUS_PAYER && !this.#core.ledger.isVoter(payer)) this.#accounts.delete(payer);
  }

  #dequeue(flow: Flow): void {
    const { account } = flow;
    if (flow.entry !== undefined) account.waiting.delete(flow.entry);
    flow.entry = undefined;
    this.#backlogged.delete(account);
    if (account.waiting.count > 0) this.#backlogged.add(account);
  }

  readonly #countDebt = (payer: string): number => this.#accounts.get(payer)?.bucket.debt ?? 0;

  #findAccount(payer: string): Account {
    const known = this.#accounts.get(payer);
    if (known !== undefined) return known;
    const account = this.#makeAccount();
    this.#accounts.set(payer, account);
    return account;
  }

  #makeAccount(capacityMs = ACCOUNT_CAPACITY_MS): Account {
    const bucket = new TokenBucket(
      () => capacityMs * this.#stepsPerMs,
      () => this.#income.account,
    );
    const debtMax = ACCOUNT_CAPACITY_MS * STEPS_PER_MS;
    return { bucket, reserves: new Map(), waiting: new FairQueue({ debtMax }), steps: 0 };
  }

  /**
   * Finds a flow's reserved token bucket, if it has one. A producer has one for each flow of its own, and a member has
   * a small one for each origin that its nodes relay. The member's other urgent frames share one bucket, and its
   * document frames share another.
   */
  #findReserveBucket(
    { reserves }: Account,
    kind: FlowKind,
    origin: string,
    isProducer: boolean,
  ): TokenBucket | undefined {
    const isShared = kind !== "documents" && origin === "" && (!isProducer || FLOWS[kind].isRelayed);
    const hasVotes = kind === "urgent" || kind === "relayedUrgent";
    if (isShared && !hasVotes) return undefined;
    const name = isShared ? "shared" : kind + origin;
    if (!reserves.has(name)) {
      const capacityMs = kind === "documents" ? DOCUMENT_BURST_MS : RESERVE_CAPACITY_MS;
      const getCapacity = (): number => (capacityMs * this.#stepsPerMs) / (origin === "" ? 1 : this.#producers);
      const income = origin !== "" ? "relayed" : hasVotes ? "votes" : "reserve";
      reserves.set(name, new TokenBucket(getCapacity, () => this.#income[income]));
    }
    return reserves.get(name);
  }

  #refillBuckets(): void {
    const now = this.#core.now();
    const steps = (now - this.#incomeAt) * this.#stepsPerMs;
    if (steps === 0) return;
    this.#incomeAt = now;
    this.#income.account += steps * (now < this.#busyUntil ? WORK_SHARES.busy : WORK_SHARES.idle);
    this.#income.reserve += steps * WORK_SHARES.reserve;
    this.#income.votes += steps * WORK_SHARES.reserve;
    this.#income.relayed += (steps * WORK_SHARES.reserve) / this.#producers;
  }
}

export function isFlowQueued(flow: Flow): boolean {
  return flow.entry !== undefined;
}

function hasReserveTokens({ reserve }: Flow): boolean {
  return reserve?.hasToken === true;
}
