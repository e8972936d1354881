/**
 * Submits transactions until their outcomes are certain. A transaction is encoded once, and the same bytes go to one
 * node after another. Repeating them is harmless, since a chain contains a transaction at most once.
 *
 * A node proves `irreversible` and `expired`, so the client accepts them from any node. A refusal means "not in the
 * chain" only if it comes from the first node that received the transaction. After a lost answer, another node may have
 * the transaction, or it may be in blocks that the refusing node lacks. Then the chain decides: either the transaction
 * is found in it, or an irreversible block later than `expiresAt` proves that it never will be.
 */
import type { Answer, Caller, NoAnswer } from "../request/httpRequest.ts";
import { type RequestBatcher, REQUEST_BYTES, REQUEST_TRANSACTIONS, WAIT_SLICE_MS } from "./requestBatcher.ts";
import type { NodeEntry } from "../request/nodes.ts";
import {
  type Outcome,
  outcomeOf,
  readReplies,
  type Refusal,
  type Unknown,
  type WaitFor,
  type TransactionReply,
} from "./outcome.ts";
import { backoffMs } from "../request/platform.ts";
import type { Begun } from "../request/reads.ts";
import { classifyFailure } from "../request/refusals.ts";
import { batchBytes, type Draft, giveBackUnsent, type PreparedTransaction, takeUnsent } from "./transactions.ts";
import { isAbsent, lookUp } from "./transactionState.ts";
import { ClientError } from "../errors.ts";

/** Part of the time limit that is kept for the way of the node's last answer. */
const ANSWER_MS = 500;

/** Number of parallel lookups of single transactions. */
const LOOKUPS_AT_ONCE = 32;

/** Codes that depend only on the bytes and the genesis, so no node can have accepted the transaction. */
const NEVER_VALID = new Set(["TRANSACTION_UNDECODABLE", "KV_UNDECODABLE", "KV_INVALID", "AUTHOR_MISSING"]);

interface SubmitTarget {
  readonly wait: WaitFor;
  /** Milliseconds since the epoch. */
  readonly deadline: number;
  readonly signal: AbortSignal | undefined;
}

/** The node refused the whole request, for instance for lack of a token, and took no transaction from it. */
interface RequestRefused {
  readonly status: "refused";
  readonly id: string;
  readonly url: string;
  readonly httpStatus: number;
  readonly refusal: Refusal;
  /** True if an earlier call may have submitted it. */
  readonly wasKnown: boolean;
}

/** No node could be reached, and the transaction never left this machine. */
interface NotSent {
  readonly status: "notSent";
  readonly systemCode: string | undefined;
  readonly id: string;
  readonly message: string;
}

type Settled = Outcome | Unknown | RequestRefused | NotSent;

/** Codes for an expiry that is past or too far ahead. */
const OUT_OF_TIME = new Set(["TRANSACTION_EXPIRED", "EXPIRES_TOO_LATE"]);

interface Item {
  transaction: PreparedTransaction;
  renew: Draft["renew"];
  /** Milliseconds since the epoch, by this machine's clock. */
  readonly submittedAt: number;
  /** True if it was submitted before this call, or may have been. */
  wasKnown: boolean;
  /** True if a request with it may have left in this call. */
  wasSent: boolean;
  /** True if a node may have accepted the transaction in this call without the client knowing. */
  mayBeAccepted: boolean;
  isPending: boolean;
  refusal: Refusal | undefined;
  settled: Settled | undefined;
  warning?: string;
}

/** Returns outcomes in the order of the drafts. Never rejects. */
async function settle(
  drafts: readonly Draft[],
  target: SubmitTarget,
  caller: Caller,
  requests: RequestBatcher,
): Promise<Settled[]> {
  const submittedAt = caller.platform.now();
  const items = drafts.map(({ transaction, isNew, renew }): Item => {
    return {
      transaction,
      renew,
      submittedAt,
      wasKnown: !isNew && !takeUnsent(transaction),
      wasSent: false,
      mayBeAccepted: false,
      isPending: false,
      refusal: undefined,
      settled: undefined,
    };
  });
  await new Submission(target, caller, requests).run(items);
  for (const { settled } of items)
    if (settled?.status === "irreversible" && settled.chainId === undefined) caller.wrote(settled.height);
  return items.map(({ settled, warning }) => (warning === undefined ? settled : { ...settled, warning }) as Settled);
}

class Submission {
  readonly #target: SubmitTarget;
  readonly #caller: Caller;
  readonly #requests: RequestBatcher;
  /** Message of the last failure. */
  #lastFailure = "no node could be asked";
  #systemCode: string | undefined;

  constructor(target: SubmitTarget, caller: Caller, requests: RequestBatcher) {
    this.#target = target;
    this.#caller = caller;
    this.#requests = requests;
  }

  async run(items: readonly Item[]): Promise<void> {
    const { deadline, signal } = this.#target;
    const { nodes, platform } = this.#caller;
    let avoid: NodeEntry | undefined;
    let attemptsWithoutOutcome = 0;
    for (let open = items; open.length > 0; open = items.filter((item) => item.settled === undefined)) {
      if (attemptsWithoutOutcome > 0) {
        await platform.sleep(backoffMs(attemptsWithoutOutcome - 1, platform, deadline - platform.now()), signal);
      }
      const node = nodes.available(deadline, signal, avoid) ?? (await nodes.acquire(deadline, signal, avoid));
      if (node === undefined) return this.#giveUp(open);
      const hasSettled = await this.#ask(node, open, attemptsWithoutOutcome);
      attemptsWithoutOutcome = hasSettled ? 0 : attemptsWithoutOutcome + 1;
      avoid = node;
    }
  }

  #giveUp(open: readonly Item[]): void {
    for (const item of open) {
      const { id } = item.transaction;
      if (!item.wasSent && !item.wasKnown && !this.#target.signal?.aborted) {
        giveBackUnsent(item.transaction);
        item.settled = { status: "notSent", id, message: this.#lastFailure, systemCode: this.#systemCode };
        continue;
      }
      const why = item.refusal === undefined ? this.#lastFailure : `${item.refusal.message} (${item.refusal.code})`;
      const message = item.isPending ? "still pending: a node has it and waits for a block" : why;
      item.settled = { status: "unknown", id, pending: item.isPending, message };
    }
  }

  /**
   * Sends transactions without an outcome to a node.
   * @param asked number of nodes that had no outcome
   * @returns whether any of them got one
   */
  async #ask(node: NodeEntry, open: readonly Item[], asked: number): Promise<boolean> {
    const { wait, deadline, signal } = this.#target;
    const leftMs = this.#caller.nodes.share(deadline - this.#caller.platform.now(), asked);
    // The node stops waiting a little earlier, so that its answer comes in time.
    const waitMs = Math.floor(Math.min(WAIT_SLICE_MS, leftMs - Math.min(ANSWER_MS, leftMs / 4)));
    const transactions = open.map((item) => item.transaction);
    const answer = await this.#requests.submit(node, { transactions, wait, waitMs, leftMs, signal });
    if (answer.kind !== "lost" || answer.wasNotSent !== true) for (const item of open) item.wasSent = true;
    if (answer.kind === "lines") return this.#takeReplies(node, answer.lines, open);
    if (answer.kind === "answer" && answer.status === 413 && open.length > 1) return this.#split(node, open);
    return this.#takeFailure(node, answer, open);
  }

  /** Sends a batch that is too large for the node in two halves. */
  async #split(node: NodeEntry, open: readonly Item[]): Promise<boolean> {
    this.#caller.nodes.succeeded(node);
    const half = Math.ceil(open.length / 2);
    await this.run(open.slice(0, half));
    await this.run(open.slice(half));
    return true;
  }

  /** Handles a failure of the whole request. */
  #takeFailure(node: NodeEntry, answer: Answer | NoAnswer, open: readonly Item[]): boolean {
    const failure = classifyFailure(node, answer, this.#caller.nodes);
    this.#lastFailure = failure.message;
    this.#systemCode = failure.systemCode;
    for (const item of open) {
      if (failure.kind === "refused" && !item.mayBeAccepted) {
        const { httpStatus, refusal } = failure;
        const { transaction, wasKnown } = item;
        item.settled = { status: "refused", id: transaction.id, url: node.url, httpStatus, refusal, wasKnown };
      }
      if (failure.kind === "lost") item.mayBeAccepted = true;
    }
    return open.some((item) => item.settled !== undefined);
  }

  #takeReplies(node: NodeEntry, lines: readonly string[], open: readonly Item[]): boolean | Promise<boolean> {
    const replies = readReplies(
      lines,
      open.map((item) => item.transaction.id),
    );
    if (replies === undefined) {
      this.#lastFailure = `${node.url} does not answer as a Cairn node`;
      this.#caller.nodes.failed(node);
      for (const item of open) item.mayBeAccepted = true;
      return false;
    }
    this.#caller.nodes.succeeded(node);
    open.forEach((item, i) => this.#takeReply(replies[i] as TransactionReply, item));
    return open.every(isComplete) || this.#complete(node, open);
  }

  /**
   * Looks up what the replies have left open.
   * @returns whether any transaction has an outcome
   */
  async #complete(node: NodeEntry, open: readonly Item[]): Promise<boolean> {
    const unproven = open.filter((item) => item.settled === undefined && item.refusal !== undefined);
    await inParallel(unproven, LOOKUPS_AT_ONCE, (item) => this.#prove(node, item));
    await inParallel(open.filter(lacksReceipt), LOOKUPS_AT_ONCE, (item) => this.#findReceipt(node, item));
    if (open.some((item) => item.settled === undefined)) this.#caller.nodes.preferNext(node);
    return open.some((item) => item.settled !== undefined);
  }

  #takeReply(reply: TransactionReply, item: Item): void {
    const { wait } = this.#target;
    const { id } = item.transaction;
    item.isPending = reply.kind === "accepted" || reply.kind === "pending" || reply.kind === "placed";
    item.refusal = undefined;
    if (reply.warning !== undefined) item.warning = reply.warning;
    switch (reply.kind) {
      case "accepted":
      case "pending":
        if (wait === "accepted") item.settled = { status: "accepted", id };
        item.mayBeAccepted = true;
        return;
      case "placed":
        item.settled = outcomeOf(reply.placed, wait);
        item.mayBeAccepted = true;
        return;
      case "expired":
        this.#expired(item);
        return;
      case "invalid": {
        const { refusal } = reply;
        const isOutOfTime = OUT_OF_TIME.has(refusal.code);
        if ((item.mayBeAccepted || item.wasKnown) && !NEVER_VALID.has(refusal.code)) item.refusal = refusal;
        else if (!isOutOfTime) item.settled = { status: reply.kind, id, ...refusal };
        else if (!this.#renew(item)) item.settled = { status: reply.kind, id, ...this.#withClocks(refusal) };
        return;
      }
      case "noLeader":
        this.#lastFailure = "no leader is known";
        item.mayBeAccepted = true;
        return;
      case "full":
        this.#lastFailure = "too many transactions are waiting for a block, or the node is catching up";
        return;
    }
  }

  /** Looks up a refused transaction that may still be under way: it may be in the chain, or provably expired. */
  async #prove(node: NodeEntry, item: Item): Promise<void> {
    const { wait, deadline, signal } = this.#target;
    const { id, expiresAt } = item.transaction;
    const state = await lookUp(id, node, this.#caller, { deadline, signal });
    if (state === undefined) return;
    if (state.status === "pending") item.isPending = true;
    else if (state.status !== "unknown") item.settled = outcomeOf(state, wait);
    else if (isAbsent(state, expiresAt)) this.#expired(item);
    else if (
      item.refusal !== undefined &&
      state.absentIfExpired !== undefined &&
      expiresAt < state.absentIfExpired.from
    ) {
      const from = new Date(state.absentIfExpired.from).toJSON() ?? `${state.absentIfExpired.from} ms`;
      const message = `it expired before ${from}, and ${node.url} lacks blocks of that time: it may have been executed. Ask a node that has all blocks`;
      item.refusal = { ...item.refusal, message };
    }
  }

  /**
   * Asks other nodes for a missing receipt. A node that started from a snapshot does not know whether earlier
   * transactions failed.
   */
  async #findReceipt(asked: NodeEntry, item: Item): Promise<void> {
    const { wait, deadline, signal } = this.#target;
    for (const node of this.#caller.nodes.all) {
      if (node === asked || !node.breaker.enter()) continue;
      const state = await lookUp(item.transaction.id, node, this.#caller, { deadline, signal });
      if (state?.status !== "irreversible" || state.receipt === undefined) continue;
      item.settled = outcomeOf(state, wait);
      return;
    }
  }

  /** Settles a transaction that provably is not in the chain and never will be. */
  #expired(item: Item): void {
    const { refusal, transaction, submittedAt } = item;
    const hadTime = transaction.expiresAt > submittedAt + this.#caller.aheadMs;
    if (!hadTime && this.#renew(item)) return;
    const why = refusal === undefined ? {} : { refusal: this.#withClocks(refusal) };
    item.settled = { status: "expired", id: transaction.id, ...why };
  }

  /**
   * Encodes a transaction again, with an expiry by the nodes' clocks, because this machine's clock was wrong. No node
   * has the old one, or can ever include it.
   * @returns false if the submitter chose the expiry
   */
  #renew(item: Item): boolean {
    const renewed = item.renew?.();
    item.renew = undefined;
    if (renewed === undefined || renewed.expiresAt === item.transaction.expiresAt) return false;
    item.transaction = renewed;
    item.mayBeAccepted = false;
    item.wasKnown = !takeUnsent(renewed);
    item.refusal = undefined;
    return true;
  }

  #withClocks({ code, message }: Refusal): Refusal {
    const { aheadMs, platform } = this.#caller;
    if (!OUT_OF_TIME.has(code) || Math.abs(aheadMs) < 1000) return { code, message };
    const [mine, nodes] = [platform.now(), platform.now() + aheadMs].map((ms) => new Date(ms).toISOString());
    const apart = `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? "behind" : "ahead"}`;
    return { code, message: `${message}. This machine's clock shows ${mine}, ${apart}: the node's time is ${nodes}` };
  }
}

function isComplete(item: Item): boolean {
  return item.settled !== undefined && !lacksReceipt(item);
}

function lacksReceipt({ settled }: Item): boolean {
  return settled?.status === "irreversible" && settled.receipt === undefined;
}

/** Works on several items at a time. */
async function inParallel<T>(
  items: readonly T[],
  limit: number,
  work: (item: T, index: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    for (let index = next++; index < items.length; index = next++) await work(items[index] as T, index);
  };
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker));
}

const BATCHES_AT_ONCE = 4;
export const SUBMIT_TIMEOUT_MS = 60_000;

export interface SubmitOptions {
  /** Status to wait for. Default: `irreversible`. */
  readonly wait?: WaitFor;
  /** Time limit for a certain outcome, ms. Default: 60,000. */
  readonly timeoutMs?: number;
  /** Time until a new transaction expires, ms, by the nodes' clocks. The genesis limits it. Default: 30,000. */
  readonly expiresInMs?: number;
  readonly signal?: AbortSignal | undefined;
}

export async function submitOne(
  draft: Draft,
  options: SubmitOptions & Begun,
  caller: Caller,
  requests: RequestBatcher,
): Promise<Outcome> {
  const { timeoutMs = SUBMIT_TIMEOUT_MS, signal } = options;
  const [settled] = await settle([draft], targetOf(options, caller), caller, requests);
  if (settled === undefined) throw new Error("one transaction has one outcome");
  const { id } = settled;
  switch (settled.status) {
    case "refused": {
      const { url, httpStatus, refusal } = settled;
      throw new ClientError("REFUSED", refusal.message, { id, url, httpStatus, nodeCode: refusal.code });
    }
    case "notSent":
      throw new ClientError("UNREACHABLE", `transaction ${id} was not sent: ${settled.message}`, {
        id,
        systemCode: settled.systemCode,
      });
    case "unknown": {
      const message = `transaction ${id}: outcome unknown after ${timeoutMs} ms; look it up by its id. ${settled.message}`;
      if (signal?.aborted)
        throw new ClientError("ABORTED", `transaction ${id}: aborted; it may still get into the chain`, { id });
      throw new ClientError("OUTCOME_UNKNOWN", message, { id, pending: settled.pending });
    }
    default:
      return settled;
  }
}

export async function submitBatches(
  drafts: readonly Draft[],
  options: SubmitOptions,
  caller: Caller,
  requests: RequestBatcher,
): Promise<(Outcome | Unknown)[]> {
  const target = targetOf(options, caller);
  const batches = [...batchesOf(drafts)];
  const outcomes: (Outcome | Unknown)[][] = [];
  await inParallel(batches, BATCHES_AT_ONCE, async (batch, index) => {
    outcomes[index] = (await settle(batch, target, caller, requests)).map(asOutcome);
  });
  return outcomes.flat();
}

function targetOf(options: SubmitOptions & Begun, { platform }: Caller): SubmitTarget {
  const { wait = "irreversible", signal } = options;
  const { deadline = platform.now() + (options.timeoutMs ?? SUBMIT_TIMEOUT_MS) } = options;
  return { wait, deadline, signal };
}

/** Makes a refused request the outcome of its transactions, because other batches of the call may have succeeded. */
function asOutcome(settled: Settled): Outcome | Unknown {
  if (settled.status === "notSent")
    return { status: "unknown", id: settled.id, pending: false, message: `it was not sent: ${settled.message}` };
  if (settled.status !== "refused") return settled;
  const { code, message } = settled.refusal;
  if (settled.wasKnown) return { status: "unknown", id: settled.id, pending: false, message: `${message} (${code})` };
  return { status: "invalid", id: settled.id, ...settled.refusal };
}

function* batchesOf(drafts: readonly Draft[]): Generator<Draft[], void, undefined> {
  let batch: Draft[] = [];
  let bytes = 0;
  for (const draft of drafts) {
    const more = batchBytes(draft.transaction);
    if (batch.length === REQUEST_TRANSACTIONS || (batch.length > 0 && bytes + more > REQUEST_BYTES)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(draft);
    bytes += more;
  }
  if (batch.length > 0) yield batch;
}
