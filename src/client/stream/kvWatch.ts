/** Changes of keys, read from a stream of blocks. */
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { isBytes } from "../../kv/kvJson.ts";
import type { BlockAnswer } from "../responseGuards.ts";
import { ClientError, createArgumentError } from "../errors.ts";
import type { Receipt } from "../submit/outcome.ts";
import { isObject, isText } from "../../../base/jsonGuards.ts";
import type { PositionInBlock } from "./cursor.ts";
import type { ItemSelector } from "./itemSelector.ts";
import type { Bytes, BytesJson } from "../submit/transactionEncoding.ts";

/** A change of a key. A successful compare-and-set is a `put`. */
export interface KvChange {
  readonly kind: "put" | "delete";
  readonly key: BytesJson;
  /** New value; absent for `delete`. */
  readonly value?: BytesJson;
  /** Height of the block. */
  readonly height: number;
  /** New version of the key, which a compare-and-set can expect. */
  readonly version: number;
  /** Index of the transaction in the block. */
  readonly index: number;
  readonly transactionId: string;
}

/** Selects the changes of keys with a prefix. */
export function createKvChangeSelector(prefix: Uint8Array): ItemSelector<KvChange> {
  return {
    topic: prefix.length === 0 ? undefined : toBase64Url(prefix),
    needsReceipts: ({ transactions = [], height }) =>
      transactions.some(({ operations = [] }) => {
        const steps = operations.map((operation) => readOperation(operation, height));
        return steps.some(({ key }) => hasPrefix(key, prefix)) && steps.some(({ isConditional }) => isConditional);
      }),
    listItems: (block) => listChangesWithPositions(block, prefix),
  };
}

/** Yields a block's changes of keys with a prefix, in order. Throws ClientError RECEIPTS_MISSING, ANSWER_INVALID. */
export function* listKvChanges(block: BlockAnswer, prefix: Uint8Array): Generator<KvChange, void, undefined> {
  for (const [change] of listChangesWithPositions(block, prefix)) yield change;
}

function* listChangesWithPositions(
  block: BlockAnswer,
  prefix: Uint8Array,
): Generator<[KvChange, PositionInBlock], void, undefined> {
  for (const [i, transaction] of (block.transactions ?? []).entries()) {
    const { index, id, operations } = transaction;
    const changes = (operations ?? []).map((operation) => readOperation(operation, block.height));
    const touching = [...changes.entries()].filter(([, { key }]) => hasPrefix(key, prefix));
    const receipt = block.receipts?.[i];
    if (touching.length === 0 || !hasTransactionSucceeded(block, receipt, changes)) continue;
    const { height } = block;
    const { version = height } = typeof receipt === "object" ? receipt : {};
    for (const [item, { kind, key, value }] of touching)
      yield [
        { kind, key, ...(value === undefined ? {} : { value }), height, version, index, transactionId: id },
        [index, item],
      ];
  }
}

/**
 * Filters a block's transactions by topic, as nodes do; undefined if none matches. A transaction matches if one of its
 * keys starts with the topic, or one of its events has the topic as its name.
 */
export function filterByTopic(block: BlockAnswer, topic: Uint8Array): BlockAnswer | undefined {
  const { transactions = [], receipts } = block;
  const name = fromUtf8(topic);
  const isShown = transactions.map(({ operations = [] }, i) => {
    const { events = [] } = Object(receipts?.[i]) as { readonly events?: readonly object[] };
    if (events.some((event) => name !== undefined && Object.hasOwn(event, name))) return true;
    return operations.some((operation) => {
      const [fields] = isObject(operation) ? Object.values(operation) : [];
      const key = isObject(fields) ? fields["key"] : undefined;
      // Validate the field first: a custom application's input may have a field `key` that is not an encoded key.
      const isKey = isBytesJson(key) && (isText(key) || fromBase64Url(key.base64url) !== undefined);
      return isKey && hasPrefix(key, topic);
    });
  });
  if (!isShown.includes(true)) return undefined;
  const only = <T>(list: readonly T[]): readonly T[] => list.filter((_, i) => isShown[i]);
  return { ...block, transactions: only(transactions), ...(receipts && { receipts: only(receipts) }) };
}

interface ParsedOperation {
  readonly kind: "put" | "delete";
  readonly key: BytesJson;
  readonly value?: BytesJson;
  readonly isConditional: boolean;
}

/** Returns whether a transaction succeeded. Without a receipt this is certain only if it has no compare-and-set. */
function hasTransactionSucceeded(
  { height }: BlockAnswer,
  receipt: Receipt | undefined,
  steps: readonly ParsedOperation[],
): boolean {
  if (typeof receipt === "object") return receipt.ok;
  if (!steps.some(({ isConditional }) => isConditional)) return true;
  const message = `the node has no receipts of block ${height}, so its changes are unknown`;
  throw new ClientError("RECEIPTS_MISSING", message, { height });
}

function readOperation(operation: unknown, height: number): ParsedOperation {
  const { put, delete: deletion, compareAndSet } = isObject(operation) ? operation : {};
  const [kind, fields] =
    deletion === undefined ? (["put", put ?? compareAndSet] as const) : (["delete", deletion] as const);
  if (isObject(fields) && isBytesJson(fields["key"]) && (kind === "delete" || isBytesJson(fields["value"]))) {
    const { key, value } = fields as { readonly key: BytesJson; readonly value?: BytesJson };
    const isConditional = compareAndSet !== undefined;
    return { kind, key, isConditional, ...(value === undefined ? {} : { value }) };
  }
  throw new ClientError("ANSWER_INVALID", `block ${height} has an invalid operation`, { height });
}

export function isBytesJson(value: unknown): value is BytesJson {
  return isText(value) || (isObject(value) && isText(value["base64url"]));
}

/** Bytes of a key or value. Throws ClientError INVALID_ARGUMENT. */
export function toBytes(value: Bytes): Uint8Array {
  if (typeof value === "string") return utf8(value);
  if (isBytes(value)) return Uint8Array.from(value);
  if (!isBytesJson(value)) throw createArgumentError('a key is a string, a Uint8Array or {"base64url": "..."}');
  const bytes = fromBase64Url(value.base64url);
  if (bytes !== undefined) return bytes;
  throw createArgumentError(`${JSON.stringify(value.base64url)} is not unpadded base64url`);
}

function hasPrefix(value: BytesJson, prefix: Uint8Array): boolean {
  const bytes = toBytes(value);
  return bytes.length >= prefix.length && prefix.every((byte, i) => bytes[i] === byte);
}
