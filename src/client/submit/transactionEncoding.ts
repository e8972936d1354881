/** Encoding of transactions. Each is encoded once, so its id is known before it is sent. */
import { decodeTransaction, type Transaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../../chain/constants.ts";
import { countVarintBytes, writeVarint } from "../../../chain/block/protobufScan.ts";
import { fromBase64Url } from "../../../base/base64url.ts";
import { toHex } from "../../../base/bytes.ts";
import type { JsonForm } from "../../../chain/execution/application.ts";
import { transactionFromJson } from "../../application/transactionJson.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { createArgumentError } from "../errors.ts";
import { isObject, isText } from "../../../base/jsonGuards.ts";

/** Bytes in JSON: a string for UTF-8 text, or `{ base64url }` for arbitrary bytes. */
export type BytesJson = string | { readonly base64url: string };

/** A key or value in any form that the client accepts. */
export type Bytes = BytesJson | Uint8Array;

/** An operation of the key-value application. `KvOperation<Bytes>` may have a Uint8Array as key or value. */
export type KvOperation<B extends Bytes = BytesJson> =
  | { readonly put: { readonly key: B; readonly value: B } }
  | { readonly delete: { readonly key: B } }
  | {
      readonly compareAndSet: {
        readonly key: B;
        /**
         * Height of the key's last write, 0 for an absent key, or "genesis" for a key that is unchanged since the
         * genesis. The receipt of a write has its version.
         */
        readonly expectedVersion: number | "genesis";
        readonly value: B;
      };
    };

/**
 * Input for {@link CairnClient.submit}: one operation, several of them (all or none), or an encoded transaction. With
 * your own `nonce` (32 hex digits) and `expiresAt` (ms since the epoch), you can submit the same transaction again
 * later.
 */
export type TransactionInput =
  | KvOperation<Bytes>
  | (KvOperation<Bytes> & { readonly nonce?: string; readonly expiresAt?: number })
  | readonly KvOperation<Bytes>[]
  | { readonly operations: readonly KvOperation<Bytes>[]; readonly nonce?: string; readonly expiresAt?: number }
  | Uint8Array;

/** A transaction that can be submitted again, also after `JSON.stringify` and `JSON.parse`. */
export interface PreparedTransaction {
  /** Transaction id, 64 hex digits. */
  readonly id: string;
  /** The whole encoded transaction. */
  readonly bytes: Uint8Array;
  /** Expiry, ms since the epoch. Blocks with a later time cannot contain the transaction. */
  readonly expiresAt: number;
}

/** Transactions with a new nonce that were never sent, so no node can have them. */
const unsentTransactions = new WeakSet<PreparedTransaction>();

/** Returns true if the transaction was never sent, and marks it as sent. */
export function markSent(transaction: PreparedTransaction): boolean {
  return unsentTransactions.delete(transaction);
}

/** Marks a transaction as unsent again, after no node could be reached. */
export function markUnsent(transaction: PreparedTransaction): void {
  unsentTransactions.add(transaction);
}

/** Prepared transactions whose expiry the client has chosen, and not its caller. */
const chosenExpiries = new WeakSet<object>();

export function hasChosenExpiry(prepared: object): boolean {
  return chosenExpiries.has(prepared);
}

/** An encoded transaction. `isNew` is true if it has a new nonce. */
export interface EncodedTransaction {
  readonly bytes: Uint8Array;
  readonly isNew?: boolean;
}

/**
 * Encodes a transaction from its JSON form.
 * @param expiresAt the expiry, unless the input has its own
 * @throws ClientError INVALID_ARGUMENT
 */
export function encodeTransactionInput(
  input: unknown,
  { encode }: Pick<JsonForm, "encode">,
  expiresAt: number,
  { platform }: Pick<HttpCaller, "platform">,
): EncodedTransaction {
  let isNew = false;
  const newNonce = (): Uint8Array => {
    isNew = true;
    return platform.randomBytes(NONCE_BYTES);
  };
  const encoded = transactionFromJson(input, encode, newNonce, expiresAt);
  if (encoded.ok) return { bytes: encoded.value, isNew };
  const { code, message } = encoded.error;
  throw createArgumentError(message, { nodeCode: code });
}

/**
 * Prepares a transaction that the caller can store and submit more than once.
 * @param chosenExpiry the expiry that the client has chosen, if its caller has named no lifetime
 * @throws ClientError INVALID_ARGUMENT
 */
export function toPreparedTransaction(
  { bytes, isNew }: EncodedTransaction,
  chosenExpiry?: number,
): PreparedTransaction {
  const prepared = attachTransactionId(bytes);
  if (isNew) unsentTransactions.add(prepared);
  if (prepared.expiresAt === chosenExpiry) chosenExpiries.add(prepared);
  return prepared;
}

/** @throws ClientError INVALID_ARGUMENT */
export function attachTransactionId(bytes: Uint8Array): PreparedTransaction {
  const { expiresAt } = requireTransaction(bytes);
  return { id: toHex(computeTransactionId(bytes)), bytes, expiresAt };
}

/** @throws ClientError INVALID_ARGUMENT */
export function requireTransaction(bytes: Uint8Array): Transaction {
  const decoded = decodeTransaction(bytes);
  if (!decoded.ok) throw createArgumentError("these bytes are not an encoded transaction");
  return decoded.value;
}

/**
 * Restores a prepared transaction that may have been stored as JSON, and checks its bytes against its id.
 * @throws ClientError INVALID_ARGUMENT
 */
export function readPreparedTransaction(stored: {
  readonly id: unknown;
  readonly bytes: unknown;
}): PreparedTransaction {
  if (unsentTransactions.has(stored as PreparedTransaction)) return stored as PreparedTransaction;
  const bytes = readStoredBytes(stored.bytes);
  const prepared = bytes && attachTransactionId(bytes);
  if (prepared !== undefined && prepared.id === stored.id) return prepared;
  throw createArgumentError("this prepared transaction is damaged: its bytes do not match its id");
}

/**
 * Restores stored bytes. JSON turns a Uint8Array into `{"0":10,...}`, and a Buffer into
 * `{"type":"Buffer","data":[10,...]}`.
 */
function readStoredBytes(stored: unknown): Uint8Array | undefined {
  if (stored instanceof Uint8Array) return new Uint8Array(stored);
  if (isText(stored)) return fromBase64Url(stored);
  const values: unknown[] = Object.values((isObject(stored) ? stored["data"] : undefined) ?? stored ?? []);
  return values.every((each) => typeof each === "number") ? Uint8Array.from(values) : undefined;
}

/** Encodes transactions for the batch endpoint, each after its length as a varint. */
export function encodeBatch(transactions: readonly Pick<PreparedTransaction, "bytes">[]): Uint8Array {
  const total = transactions.reduce((sum, each) => sum + computeFramedSize(each), 0);
  const batch = new Uint8Array(total);
  let at = 0;
  for (const { bytes } of transactions) {
    at = writeVarint(batch, at, bytes.length);
    batch.set(bytes, at);
    at += bytes.length;
  }
  return batch;
}

export function computeFramedSize({ bytes }: Pick<PreparedTransaction, "bytes">): number {
  return countVarintBytes(bytes.length) + bytes.length;
}

/** Value of the header `accept` that asks a node to answer as soon as the application refuses an accepted transaction. */
export const WITH_EARLY_REFUSALS = "application/x-ndjson; refusals=early";
