import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import { toCanonicalText } from "./keyedCalls.ts";
import type { NamedValue } from "./operationsJson.ts";

/** Computes the hash by which a record names the operations of its call. */
export function hashOperations(operations: readonly NamedValue[]): string {
  return sha256Hex(utf8(toCanonicalText(operations)));
}
