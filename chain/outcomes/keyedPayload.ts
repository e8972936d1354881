/** Separates an idempotency key from the payload that the application gets [O1]. */
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { decodeTransaction } from "../block/transaction.ts";
import type { ApplicationRefusal } from "../execution/application.ts";
import { IDEMPOTENCY_KEY, isValidKey, KEY_RULE } from "./keyedCalls.ts";
import { findNonJsonValueAt, type NamedValue, parseJsonOrNothing, readOperations } from "./operationsJson.ts";

const OPENING_BRACE = 0x7b;
/** The key's element with the comma before it, at the end of a payload. */
const KEY_ELEMENT = /,\s*\{\s*"cairn\.idempotencyKey"\s*:\s*"(?:[^"\\]|\\.)*"\s*\}\s*\]\s*$/;
/** Number of characters in which that element is sought. They suffice for a key that consists of escapes. */
const KEY_ELEMENT_MAX_LENGTH = 4_096;
const KEY_PLACE = `a transaction has one key, as its last element after the operations: {"${IDEMPOTENCY_KEY}": KEY}`;

export interface KeyedPayload {
  readonly author: string;
  readonly key: string;
  /** The payload without the key, in its own spelling. A single operation is not in a list. */
  readonly payload: Uint8Array;
  readonly operations: readonly NamedValue[];
}

/** Reads the key of an encoded transaction; undefined if it has none, or cannot be decoded. */
export function readKeyedTransaction(bytes: Uint8Array): ReturnType<typeof readKeyedPayload> {
  const decoded = decodeTransaction(bytes);
  return decoded.ok ? readKeyedPayload(decoded.value.payload, decoded.value.author) : undefined;
}

/** Returns undefined if a transaction has no key, and a refusal if its key cannot protect it. */
export function readKeyedPayload(
  payload: Uint8Array,
  author: string | undefined,
): Result<KeyedPayload, ApplicationRefusal> | undefined {
  if (payload[0] === OPENING_BRACE) return undefined;
  const text = fromUtf8(payload) ?? "";
  const json = parseJsonOrNothing(text);
  const elements = readOperations(json);
  const count = elements.ok ? elements.value.findIndex(({ name }) => name === IDEMPOTENCY_KEY) : -1;
  if (!elements.ok || count < 0) return undefined;
  const [element] = KEY_ELEMENT.exec(text.slice(-KEY_ELEMENT_MAX_LENGTH)) ?? [];
  const key = elements.value[count]?.value;
  if (!isValidKey(key)) return err({ code: "INVALID_INPUT", message: `an idempotency key is ${KEY_RULE}` });
  if (element === undefined || count < elements.value.length - 1)
    return err({ code: "INVALID_INPUT", message: KEY_PLACE });
  if (author === undefined)
    return err({ code: "NOT_SIGNED", message: "an idempotency key needs a signed transaction" });
  const lost = findNonJsonValueAt(json, 0);
  if (lost !== undefined) return err({ code: "NOT_AN_OPERATION", message: `the transaction's JSON${lost}` });
  const own = text.slice(text.indexOf("[") + 1, -element.length);
  return ok({ author, key, payload: utf8(count === 1 ? own : `[${own}]`), operations: elements.value.slice(0, count) });
}
