/** Reads the idempotency key of an encoded transaction. */
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { isValidKey, splitKey } from "../../../chain/outcomes/keyedCalls.ts";
import { decodeJson, type NamedValue, readOperations } from "../../application/json.ts";

/** Returns a transaction's key with its other operations; undefined if it has no valid key. */
export function readKeyedOperations(
  bytes: Uint8Array,
): { readonly key: string; readonly operations: readonly NamedValue[] } | undefined {
  const decoded = decodeTransaction(bytes);
  const elements = readOperations(decoded.ok ? decodeJson(decoded.value.payload) : undefined);
  const call = elements.ok ? splitKey(elements.value) : undefined;
  return call !== undefined && isValidKey(call.key) ? { key: call.key, operations: call.operations } : undefined;
}
