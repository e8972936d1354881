/**
 * The form of a transaction with an idempotency key, which clients and the chain share. The key is the last element
 * of the list of operations:
 *
 *     [{"pay": {"to": "ann"}}, {"cairn.idempotencyKey": "order 7"}]
 */
import { CALL_RECORD_RULES } from "../versions.ts";
import { type NamedValue, stringifySorted } from "./operationsJson.ts";

/** Name of the element that has the key, and of the query that returns its {@link KeyUse}. */
export const IDEMPOTENCY_KEY = "cairn.idempotencyKey";
/** Name of the query that says what has become of an approval request. */
export const REQUEST_QUERY = "cairn.request";
/** Failure code of a transaction that repeats the operations of its key. */
export const REPEATED_CALL = "IDEMPOTENCY_KEY_USED";
/** Failure code of a transaction whose key was used for other operations. */
export const CONFLICTING_CALL = "IDEMPOTENCY_KEY_CONFLICT";

const KEY_LENGTH_MAX = 255;
export const KEY_RULE = `a string of 1 to ${KEY_LENGTH_MAX} characters`;

/** The record of the transaction that has used a key. */
export interface KeyUse {
  readonly id: string;
  /** Height of the transaction's block, as the application sees it. */
  readonly height: number;
  /** SHA-256 of what {@link toCanonicalText} returns for its operations, hex. */
  readonly hash: string;
}

export interface KeyedCall {
  readonly operations: readonly NamedValue[];
  /** The key as the transaction has it, which {@link isValidKey} has to check. */
  readonly key: unknown;
}

export function isValidKey(key: unknown): key is string {
  return typeof key === "string" && key !== "" && key.length <= KEY_LENGTH_MAX && key.isWellFormed();
}

export function describeMissingSupport(application: string): string {
  return `${application} has no idempotency keys under these rules: the producers have to vote for version ${CALL_RECORD_RULES}`;
}

/** Separates the key from the operations of a transaction; undefined if it has none. */
export function splitKey(elements: readonly NamedValue[]): KeyedCall | undefined {
  const last = elements[elements.length - 1] as NamedValue;
  if (elements.length < 2 || last.name !== IDEMPOTENCY_KEY) return undefined;
  return { operations: elements.slice(0, -1), key: last.value };
}

/** Adds a key to the JSON of a transaction, in any of the forms that `transactionFromJson` reads. */
export function appendKey(json: unknown, key: string): unknown {
  const element = { [IDEMPOTENCY_KEY]: key };
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return [...(json as unknown[]), element];
  const { nonce, expiresAt, ...rest } = json as Readonly<Record<string, unknown>>;
  const whole = Object.hasOwn(rest, "operations") ? rest : { operations: [rest] };
  const { operations } = whole;
  return Array.isArray(operations) ? { ...whole, nonce, expiresAt, operations: appendKey(operations, key) } : json;
}

/** Formats operations so that neither the order of fields nor the spelling of their JSON matters. */
export function toCanonicalText(operations: readonly NamedValue[]): string {
  return stringifySorted(operations.map(({ name, value }) => [name, value]));
}

/** Says why a call may not run after the use of its key. Receipts contain these texts, so they must never change. */
export function toUsedKeyFailure({ id, height, hash }: KeyUse, ownHash: string): [code: string, message: string] {
  const first = `transaction ${id} at height ${height}`;
  return hash === ownHash
    ? [REPEATED_CALL, `already done by ${first}`]
    : [CONFLICTING_CALL, `${first} has used this idempotency key with another input`];
}

/** Returns that failure as one message, which begins with its code. */
export function describeUsedKey(use: KeyUse, ownHash: string): string {
  return toUsedKeyFailure(use, ownHash).join(": ");
}
