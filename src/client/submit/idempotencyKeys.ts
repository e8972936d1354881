/**
 * The client's side of idempotency keys. The chain fails a transaction that repeats a key, and its state names the
 * transaction that has used the key. The client returns the outcome of that one.
 */
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { isHexId, isNonNegativeInteger, objectWith } from "../../../base/jsonGuards.ts";
import {
  CONFLICTING_CALL,
  describeMissingSupport,
  IDEMPOTENCY_KEY,
  type KeyUse,
  REPEATED_CALL,
  toCanonicalText,
} from "../../application/idempotency/keyedCalls.ts";
import { ClientError, createArgumentError } from "../errors.ts";
import { sendQuery } from "../query/query.ts";
import type { QueryBatcher } from "../query/queryBatcher.ts";
import type { ReadOptions, WithDeadline } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { type Patience, retryUntil } from "../request/retryUntil.ts";
import { untilDeadline } from "../request/timeLimit.ts";
import type { QueryOptions } from "../typedApplication.ts";
import { readKeyedOperations } from "./keyedOperations.ts";
import {
  describeDoneCall,
  findDoubt,
  type Outcome,
  type Placed,
  type Refusal,
  toOutcomeIfStatusReached,
  UNPROVEN_TEXT,
  UNTOLD_TEXT,
} from "./outcome.ts";
import { findWaitingRequests } from "./repeatedRequests.ts";
import { RequestQuestions, shorten } from "./requestQuestions.ts";
import { findTransactionOnAnyNode, type TransactionState } from "./transactionState.ts";
import type { Draft } from "./unsentTransaction.ts";

/** Pause between two looks at a first transaction that is not irreversible yet, ms. */
const POLL_MS = 200;
const KEYLESS_TEXT = "No node can tell while the code has no idempotency keys";

/** An idempotency key with the public key of its signer. */
export interface OwnedKey {
  readonly author: string;
  readonly key: string;
}

interface KeyedCall extends OwnedKey, Pick<KeyUse, "hash"> {
  readonly operations: readonly { readonly name: string; readonly value: unknown }[];
}

const isKeyUse = objectWith<KeyUse>({ id: isHexId, height: isNonNegativeInteger, hash: isHexId });

/**
 * Whether an earlier transaction with the same key may have done what this one has not. No failure rules that out,
 * because a node's refusal, and code without keys, look at no key. Without its receipt, a transaction may have failed.
 * The same bytes may also have opened a request long ago.
 */
export function mayBeRepetition(outcome: Outcome, draft: Draft): boolean {
  if (mayHaveOldRequests(outcome, draft)) return true;
  if (outcome.status === "irreversible") return outcome.receipt === undefined;
  return outcome.status !== "accepted" && outcome.status !== "included";
}

function mayHaveOldRequests(outcome: Outcome, { isNew }: Draft): boolean {
  return !isNew && findDoubt(outcome) !== undefined;
}

export class IdempotencyKeys {
  readonly #caller: HttpCaller;
  readonly #batcher: QueryBatcher;
  readonly #questions: RequestQuestions;
  #isSupported = false;

  constructor(caller: HttpCaller, batcher: QueryBatcher) {
    this.#caller = caller;
    this.#batcher = batcher;
    this.#questions = new RequestQuestions(caller);
  }

  /** @throws ClientError INVALID_ARGUMENT if the application has no idempotency keys */
  async requireSupport(application: string, owned: OwnedKey, options: ReadOptions & WithDeadline): Promise<void> {
    if (this.#isSupported) return;
    try {
      await this.#findUse(owned, options);
      this.#isSupported = true;
    } catch (error) {
      if (!isUnknownQuery(error)) throw error;
      throw createArgumentError(`${describeMissingSupport(application)}. Nothing was sent`);
    }
  }

  /** Whether a transaction has an idempotency key that an earlier one has used. Throws ClientError. */
  async isUsed(bytes: Uint8Array, author: string, options: QueryOptions & WithDeadline): Promise<boolean> {
    const keyed = readKeyedCall(bytes, author);
    return Boolean(keyed && (await this.#findUse(keyed, options)).use);
  }

  /**
   * Replaces the outcome of a transaction that has not succeeded by that of an earlier one with its key and operations.
   * A transaction that may have been sent before, with a key or without, gets the present state of its requests.
   * @throws ClientError ALREADY_DONE if no node has that outcome, OUTCOME_UNKNOWN if no node tells in time whether there is one
   */
  async findFirstOutcome(outcome: Outcome, draft: Draft, patience: Patience): Promise<Outcome> {
    if (mayHaveOldRequests(outcome, draft)) return this.#questions.update(outcome as Placed, patience);
    const keyed = readKeyedCall(draft.transaction.bytes, draft.author);
    if (keyed === undefined) return outcome;
    const unknown = (why: string) =>
      new ClientError("OUTCOME_UNKNOWN", `an earlier call may have done this; call again. ${why}`, { id: outcome.id });
    const minHeight = "height" in outcome && outcome.chainId === undefined ? outcome.height : 0;
    const { applicationCode, message = "no node has the receipt" } = outcome as Partial<Refusal>;
    const isConflict = applicationCode === CONFLICTING_CALL;
    // Code with keys fails a repetition before its operations run, so another failure in a block needs no confirmation.
    const hasFailed = outcome.status === "rejected" && applicationCode !== REPEATED_CALL;
    let use: KeyUse | undefined;
    try {
      use = await this.#awaitIrreversibleUse(
        keyed,
        minHeight,
        hasFailed ? shorten(patience, this.#caller.platform) : patience,
      );
    } catch (error) {
      if (isConflict) return outcome;
      if (isUnknownQuery(error)) {
        // The chain has gone back to code without keys, so the next call is refused before it is sent.
        this.#isSupported = false;
        throw unknown(KEYLESS_TEXT);
      }
      if (hasFailed) return { ...outcome, warning: UNPROVEN_TEXT };
      throw (error as ClientError).code === "ABORTED" ? error : unknown((error as ClientError).message);
    }
    if (use?.hash === keyed.hash) return this.#fetchOutcome(keyed, use, outcome, patience);
    if (outcome.status === "irreversible" || applicationCode === REPEATED_CALL) throw unknown(message);
    return isConflict && use ? ({ ...outcome, usedBy: { id: use.id, height: use.height } } as Outcome) : outcome;
  }

  /**
   * Finds the use of a key. If only a reversible block has one, waits until that block is irreversible or undone.
   * @param minHeight the block that has checked the key. With 0, only a linearizable read shows that the key is free
   */
  async #awaitIrreversibleUse(owned: OwnedKey, minHeight: number, patience: Patience): Promise<KeyUse | undefined> {
    const { platform } = this.#caller;
    const find = (state: Pick<QueryOptions, "at" | "linearizable">) =>
      retryUntil(patience, platform, () => this.#findUse(owned, { ...patience, ...state, minHeight }));
    for (; ; await platform.sleep(POLL_MS, patience.signal)) {
      const { use, height } = await find({ linearizable: minHeight === 0 });
      if (use !== undefined) {
        // The caller's next read has to see what the first transaction has written.
        this.#caller.recordWriteHeight(height);
        return use;
      }
      if ((await find({ at: "head" })).use === undefined) return undefined;
    }
  }

  async #findUse(
    { author, key }: OwnedKey,
    options: Parameters<typeof sendQuery>[1],
  ): Promise<{ readonly use: KeyUse | undefined; readonly height: number }> {
    const query = { name: IDEMPOTENCY_KEY, input: JSON.stringify({ author, key }) };
    const how = { ...options, batcher: this.#batcher, onStale: () => undefined };
    const { result, height } = await sendQuery(query, how, this.#caller);
    return { use: isKeyUse(result) ? result : undefined, height };
  }

  /** @param own the outcome of the caller's transaction, which stands if that has used the key itself */
  async #fetchOutcome(keyed: KeyedCall, { id, height }: KeyUse, own: Outcome, patience: Patience): Promise<Outcome> {
    const { platform } = this.#caller;
    const lookup = this.#lookUpFirst(id, patience);
    // A frozen node can hold the lookup until the deadline, so the question about requests begins at half time.
    const early = await untilDeadline(
      lookup,
      { ...patience, deadline: (platform.now() + patience.deadline) / 2 },
      platform,
    );
    let warning = `${describeDoneCall({ id, height })}. If it needed approvals, the operation may not have run`;
    const waiting = hasReceipt(early)
      ? []
      : await this.#questions
          .ask((reader) => findWaitingRequests(keyed, height, reader), patience)
          .catch(() => ((warning += `; ${UNTOLD_TEXT}`), []));
    const state = await lookup;
    if (hasReceipt(state))
      return this.#questions.update(toOutcomeIfStatusReached(state, "irreversible") as Placed, patience);
    const isOwn = own.id === id && own.status === "irreversible" && own.receipt === undefined;
    if (waiting.length > 0) return { ...(isOwn ? own : { status: "irreversible", id, height, index: -1 }), waiting };
    if (isOwn) return { ...own, warning };
    throw new ClientError("ALREADY_DONE", warning, { id, height });
  }

  /** Looks up the transaction that has used a key; undefined if no node answers in time. */
  async #lookUpFirst(id: string, { deadline, signal }: Patience): Promise<TransactionState | undefined> {
    const { platform } = this.#caller;
    const lookUp = () => findTransactionOnAnyNode(id, { timeoutMs: deadline - platform.now(), signal }, this.#caller);
    for (; ; await platform.sleep(POLL_MS, signal)) {
      const state = await retryUntil({ deadline, signal }, platform, lookUp).catch(() => undefined);
      // Another node than the one that has named the transaction may lag behind.
      if (state?.status !== "pending" && state?.status !== "included") return state;
    }
  }
}

function hasReceipt(state: TransactionState | undefined): state is TransactionState & Placed {
  return state?.status === "irreversible" && state.receipt !== undefined;
}

function isUnknownQuery(error: unknown): boolean {
  return error instanceof ClientError && error.details.nodeCode === "UNKNOWN_QUERY";
}

function readKeyedCall(bytes: Uint8Array, author: string): KeyedCall | undefined {
  const call = author === "" ? undefined : readKeyedOperations(bytes);
  return call && { ...call, author, hash: sha256Hex(utf8(toCanonicalText(call.operations))) };
}
