/** Receipts as JSON, and keys of the state in parameters. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { toHex, utf8 } from "../../../base/bytes.ts";
import type { JsonForm } from "../../../chain/execution/application.ts";
import { decodeFailure, type TransactionFailure } from "../../../chain/execution/failure.ts";
import { decodeChangeReceipt, type ProducerChangeReceipt } from "../../../chain/producers/producerChange.ts";
import { withApplicationCode } from "../../application/failureCode.ts";
import { toDisplayReceipt } from "../../application/displayJson.ts";
import { createHttpError } from "../errors.ts";

/**
 * Bytes of a key that a parameter holds. Throws HttpError if they are not in the encoding.
 * @param parameter its name, for the error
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
 * A receipt as a JSON value: that of a transaction that failed, of a change of the producer set, or of the application.
 * Bytes that are none of these, as of another application, are written in base64url.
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

/** {@link toReceiptJson} as text. The last one is kept, because transactions of a block mostly have equal receipts. */
export function serializeReceipt(receipt: Uint8Array, form: JsonForm): string {
  const hex = toHex(receipt);
  if (lastReceipt?.hex !== hex || lastReceipt.form !== form) {
    lastReceipt = { hex, form, text: JSON.stringify(toReceiptJson(receipt, form)) };
  }
  return lastReceipt.text;
}
