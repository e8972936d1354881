/**
 * The client's side of idempotency keys. The chain fails a transaction that repeats a key, and its state names the
 * transaction that has used the key. The client returns the outcome of that one.
 */
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { isHexId, isNonNegativeInteger, isObject, objectWith } from "../../../base/jsonGuards.ts";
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
import { QueryBatcher } from "../query/queryBatcher.ts";
import {
  CATCH_UP_TIMEOUT_MS,
  createResponseParser,
  type ReadOptions,
  readWithFailover,
  WITHOUT_INITIAL_STATE,
  type WithDeadline,
} from "../request/failoverReads.ts";
import { HttpCaller } from "../request/httpRequest.ts";
import { type Patience, retryUntil } from "../request/retryUntil.ts";
import type { QueryOptions } from "../typedApplication.ts";
import { readKeyedOperations } from "./keyedOperations.ts";
import {
  findDoubt,
  type Outcome,
  type Placed,
  type Refusal,
  toOutcomeIfStatusReached,
  type Warned,
} from "./outcome.ts";
import { findWaitingRequests, type RequestReader, updateRequests } from "./repeatedRequests.ts";
import { findTransactionOnAnyNode } from "./transactionState.ts";
import type { Draft } from "./unsentTransaction.ts";

/** Pause between two looks at a first transaction that is not irreversible yet, ms. */
const POLL_MS = 200;
const DONE_TEXT = "already done by transaction";
const UNCONFIRMED_TEXT = "if this transaction was submitted before, its requests may have ended; no node has told";
const KEYLESS_TEXT = "The code in force has no idempotency keys, so no node can tell until they return";

/** An idempotency key with the public key of its signer. */
export interface OwnedKey {
  readonly author: string;
  readonly key: string;
}

interface KeyedCall extends OwnedKey, Pick<KeyUse, "hash"> {
  readonly operations: readonly { readonly name: string; readonly value: unknown }[];
}

const NO_SUCH_QUERY: ReadonlySet<string | undefined> = new Set([
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
]);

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
  #isSupported = false;
  /** The open questions about requests have their own pool, so that a proxy which refuses them holds up no submission. */
  #questions: { readonly caller: HttpCaller; readonly batcher: QueryBatcher; open: number } | undefined;

  constructor(caller: HttpCaller, batcher: QueryBatcher) {
    this.#caller = caller;
    this.#batcher = batcher;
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
    const keyed = readKeyedCall(draft.transaction.bytes, draft.author);
    if (keyed === undefined && draft.isNew) return outcome;
    const unknown = (why: string) =>
      new ClientError("OUTCOME_UNKNOWN", `an earlier call may have done this; call again. ${why}`, { id: outcome.id });
    const explain = (error: ClientError): never => {
      if (error.code === "ABORTED" || error.code === "ALREADY_DONE") throw error;
      throw unknown(`Its approvals are unknown: ${error.message}`);
    };
    if (mayHaveOldRequests(outcome, draft)) {
      const updated = await this.#resolveDoubt(outcome as Placed & Warned, patience).catch(explain);
      if (updated !== undefined) return updated;
      if (keyed === undefined) throw createAlreadyDoneError(outcome as Placed);
    }
    if (keyed === undefined) return outcome;
    const minHeight = "height" in outcome && outcome.chainId === undefined ? outcome.height : 0;
    const { applicationCode, message = "no node has the receipt" } = outcome as Partial<Refusal>;
    const isConflict = applicationCode === CONFLICTING_CALL;
    const use = await this.#awaitIrreversibleUse(keyed, minHeight, patience).catch((error: ClientError) => {
      if (isConflict) return undefined;
      // The chain has gone back to code without keys, so the next call is refused before it is sent.
      if (isUnknownQuery(error)) this.#isSupported = false;
      throw error.code === "ABORTED" ? error : unknown(isUnknownQuery(error) ? KEYLESS_TEXT : error.message);
    });
    if (use?.hash === keyed.hash) return this.#fetchOutcome(keyed, use, outcome, patience).catch(explain);
    if (outcome.status === "irreversible" || applicationCode === REPEATED_CALL) throw unknown(message);
    return isConflict && use ? ({ ...outcome, usedBy: { id: use.id, height: use.height } } as Outcome) : outcome;
  }

  /**
   * Asks for the present state of an outcome's requests. A possible first submission has its outcome already, so it only
   * waits for a node that catches up, and never fails.
   */
  async #resolveDoubt(placed: Placed & Warned, patience: Patience): Promise<Outcome | undefined> {
    const { nodes, platform } = this.#caller;
    const isCertain = findDoubt(placed)?.wasInChain === true;
    const deadline = Math.min(patience.deadline, isCertain ? Infinity : platform.now() + CATCH_UP_TIMEOUT_MS);
    const caller = this.#questions?.caller ?? new HttpCaller(nodes.copy(), platform);
    const questions = (this.#questions ??= { caller, batcher: new QueryBatcher(caller), open: 0 });
    questions.open++;
    try {
      const reader = this.#createRequestReader({ ...patience, deadline }, isCertain, questions);
      return await updateRequests(placed, reader);
    } catch (error) {
      const { code, message } = error as ClientError;
      // Calling again would not get past a proxy that only lets submissions through.
      if (isCertain && code !== "REFUSED" && code !== "ANSWER_INVALID") throw error;
      return { ...placed, warning: `${placed.warning ? `${placed.warning}; ` : ""}${UNCONFIRMED_TEXT}: ${message}` };
    } finally {
      if (--questions.open === 0) this.#questions = undefined;
    }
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
    const [{ platform }, { deadline, signal }] = [this.#caller, patience];
    const reader = this.#createRequestReader(patience);
    const lookUp = () => findTransactionOnAnyNode(id, { timeoutMs: deadline - platform.now(), signal }, this.#caller);
    for (; ; await platform.sleep(POLL_MS, signal)) {
      const state = await retryUntil({ deadline, signal }, platform, lookUp).catch(() => undefined);
      // Another node than the one that has named the transaction may lag behind.
      if (state?.status === "pending" || state?.status === "included") continue;
      const hasReceipt = state?.status === "irreversible" && state.receipt !== undefined;
      const first =
        hasReceipt && (await updateRequests(toOutcomeIfStatusReached(state, "irreversible") as Placed, reader));
      if (first) return first;
      const isOwn = !hasReceipt && own.id === id && own.status === "irreversible" && own.receipt === undefined;
      const waiting = await findWaitingRequests(keyed, height, reader);
      if (waiting.length > 0) return { ...(isOwn ? own : { status: "irreversible", id, height, index: -1 }), waiting };
      const error = createAlreadyDoneError({ id, height });
      if (isOwn) return { ...own, warning: error.message };
      throw error;
    }
  }

  #createRequestReader(
    patience: Patience,
    isPersistent = true,
    { caller, batcher } = { caller: this.#caller, batcher: this.#batcher },
  ): RequestReader {
    const how = { ...patience, onStale: () => undefined };
    const retry = <T>(read: () => Promise<T>): Promise<T> =>
      isPersistent ? retryUntil(patience, caller.platform, read) : read();
    const get = (path: string, more = {}) =>
      retry(() => readWithFailover(path, { ...how, ...more }, caller, createResponseParser(isObject)));
    return {
      get,
      getGenesis: () => get("/v1/genesis", { accept: WITHOUT_INITIAL_STATE }),
      query: (name, input) =>
        retry(() =>
          sendQuery({ name, input: JSON.stringify(input) }, { ...how, linearizable: true, batcher }, caller),
        ).then(
          ({ result }) => result,
          // An application without version 2 of accounts lacks the query, or has another of that name.
          (error: ClientError) =>
            error.details.applicationCode !== undefined || NO_SUCH_QUERY.has(error.details.nodeCode)
              ? undefined
              : Promise.reject(error),
        ),
    };
  }
}

/** Whether a transaction without a receipt has succeeded, as its idempotency key shows. */
export function isDoneByKey({ warning }: Outcome): boolean {
  return warning?.startsWith(DONE_TEXT) === true;
}

function createAlreadyDoneError({ id, height }: Pick<KeyUse, "id" | "height">): ClientError {
  const message = `${DONE_TEXT} ${id} at height ${height}, whose result no node has returned. If it needed approvals, the operation may not have run`;
  return new ClientError("ALREADY_DONE", message, { id, height });
}

function isUnknownQuery(error: unknown): boolean {
  return error instanceof ClientError && error.details.nodeCode === "UNKNOWN_QUERY";
}

function readKeyedCall(bytes: Uint8Array, author: string): KeyedCall | undefined {
  const call = author === "" ? undefined : readKeyedOperations(bytes);
  return call && { ...call, author, hash: sha256Hex(utf8(toCanonicalText(call.operations))) };
}
