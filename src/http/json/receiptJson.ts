/** Converts receipts to JSON, and parses state keys in request parameters. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { toHex, utf8 } from "../../../base/bytes.ts";
import type { JsonForm } from "../../../chain/execution/application.ts";
import { decodeFailure, type TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import { decodeChangeReceipt, type ProducerChangeReceipt } from "../../../chain/producers/producerChange.ts";
import { withApplicationCode } from "../../application/failureCode.ts";
import { toDisplayReceipt } from "../../application/displayJson.ts";
import { createHttpError } from "../errors.ts";

/**
 * Decodes a state key from a request parameter. Throws HttpError if the encoding is invalid.
 * @param parameter the parameter's name, for the error message
 */
export function parseKeyParam(text: string, encoding: "utf-8" | "base64url", parameter: string): Uint8Array {
  const bytes = encoding === "utf-8" ? utf8(text) : fromBase64Url(text);
  if (bytes === undefined) throw createHttpError("INVALID_REQUEST", `${parameter}: must be unpadded base64url text`);
  return bytes;
}

/** Receipt of a transaction that failed. */
export interface FailureJson extends TransactionFailure {
  readonly ok: false;
  readonly applicationCode?: string;
}

/**
 * Converts a failure receipt, a producer-change receipt or an application's receipt to JSON. Unrecognized bytes become
 * base64url text.
 */
export function toReceiptJson(
  receipt: Uint8Array,
  form: JsonForm,
): FailureJson | ProducerChangeReceipt | object | string {
  const failure = decodeFailure(receipt);
  if (failure !== undefined) return { ok: false, ...withApplicationCode(failure) };
  return decodeChangeReceipt(receipt) ?? toDisplayReceipt(receipt, form);
}

let lastReceipt: { readonly hex: string; readonly form: JsonForm; readonly text: string } | undefined;

/** Serializes {@link toReceiptJson}. Caches the last result, because the receipts in a block are mostly equal. */
export function serializeReceipt(receipt: Uint8Array, form: JsonForm): string {
  const hex = toHex(receipt);
  if (lastReceipt?.hex !== hex || lastReceipt.form !== form) {
    lastReceipt = { hex, form, text: JSON.stringify(toReceiptJson(receipt, form)) };
  }
  return lastReceipt.text;
}
