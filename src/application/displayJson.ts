/**
 * Decides which bytes of a chain are displayed as JSON. A Byzantine producer can include any payload, so only JSON that
 * is safe to print and store is decoded. Everything else stays bytes, with the reason.
 */
import { toBase64Url } from "../../base/base64url.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { JsonForm } from "../../chain/execution/application.ts";
import { decodeJson } from "./json.ts";
import { type ProducerChangeJson, toProducerChangeJson } from "./producerChangeJson.ts";

/** Deepest nesting that is shown: an application's 100 levels, and one for the operation list or history version. */
const DEPTH_MAX = 101;

/** The reasons why bytes are not shown as JSON. Saved proofs contain these words, so they cannot change. */
const UNDECODED_REASONS = {
  otherForm: "not in the application's format",
  tooDeep: "nested deeper than 100 levels",
  outOfRange: "a number is out of range",
} as const;

/** A transaction's payload, decoded for display. Exactly one of the fields is set. */
export interface DisplayPayload {
  readonly operations?: readonly unknown[];
  readonly producerChange?: ProducerChangeJson;
  /** The reason why the payload is given only as bytes. */
  readonly undecoded?: string;
}

export function toDisplayPayload(payload: Uint8Array, form: Pick<JsonForm, "operations">): DisplayPayload {
  const producerChange = toProducerChangeJson(payload);
  if (producerChange !== undefined) return { producerChange };
  const operations = decodeSafely(() => form.operations(payload));
  return operations.ok ? { operations: operations.value } : { undecoded: operations.error };
}

/** Decodes an application's receipt for display. Falls back to base64url if it is not safe JSON. */
export function toDisplayReceipt(receipt: Uint8Array, form: Pick<JsonForm, "receipt">): object | string {
  const json = decodeSafely(() => form.receipt(receipt));
  return json.ok ? json.value : toBase64Url(receipt);
}

/** Decodes a state value for display. Falls back to `{ base64url, undecoded }` if it is not safe JSON. */
export function toDisplayValue(value: Uint8Array): unknown {
  const json = decodeSafely(() => decodeJson(value));
  return json.ok ? json.value : { base64url: toBase64Url(value), undecoded: json.error };
}

/** Formats undecoded bytes with the reason, if there is one. */
export function describeBytes(encoded: string, undecoded: string | undefined): string {
  return undecoded === undefined ? encoded : `bytes (${undecoded}) ${encoded}`;
}

function decodeSafely<T>(decode: () => T | undefined): Result<T, string> {
  try {
    const json = decode();
    if (json === undefined) return err(UNDECODED_REASONS.otherForm);
    const reason = findUnsafeReason(json);
    return reason === undefined ? ok(json) : err(reason);
  } catch {
    // Treat an exception as undecodable: an application's own decoder may throw on bytes that its `check` would have
    // rejected.
    return err(UNDECODED_REASONS.otherForm);
  }
}

/** Returns the reason why parsed JSON is unsafe to print or store; undefined if it is safe. */
export function findUnsafeReason(json: unknown, depth = 0): string | undefined {
  if (typeof json === "number") return Number.isFinite(json) ? undefined : UNDECODED_REASONS.outOfRange;
  if (typeof json !== "object" || json === null) return undefined;
  if (depth === DEPTH_MAX) return UNDECODED_REASONS.tooDeep;
  for (const member of Array.isArray(json) ? json : Object.values(json)) {
    const reason = findUnsafeReason(member, depth + 1);
    if (reason !== undefined) return reason;
  }
  return undefined;
}
