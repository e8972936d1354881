/** Encodes the receipt of a successful transaction. */
import { utf8 } from "../../../base/bytes.ts";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { writeSlabs } from "../indexes.ts";
import { type SuccessReceipt, findNonJsonValue, type NamedValue, PLAIN_SUCCESS, RECEIPT_MAX_BYTES } from "../json.ts";
import { byteLength, tryStringify } from "../shortcuts.ts";

const PLAIN_RECEIPT = utf8(PLAIN_SUCCESS);

export function encodeReceipt(result: unknown, events: readonly NamedValue[]): Uint8Array {
  if (result === undefined && events.length === 0) return PLAIN_RECEIPT;
  const text = tryStringifyReceipt(result, events) ?? stringifyReceipt(result, events);
  const bytes = writeSlabs.encodeUtf8(text);
  // Skip counting the bytes of a short text, since a UTF-16 code unit takes at most three bytes in UTF-8.
  if (3 * text.length <= RECEIPT_MAX_BYTES || byteLength(bytes) <= RECEIPT_MAX_BYTES) return bytes;
  const message = `result and events have ${byteLength(bytes)} bytes, at most ${RECEIPT_MAX_BYTES}`;
  throw new TransactionFailed("RECEIPT_TOO_LARGE", message);
}

function stringifyReceipt(result: unknown, emitted: readonly NamedValue[]): string {
  const events = emitted.map(({ name, value }) => ({ [name]: value }));
  const receipt: SuccessReceipt = { ok: true, result, ...(events.length > 0 && { events }) };
  const lost = findNonJsonValue(receipt);
  if (lost !== undefined) throw new TransactionFailed("NOT_JSON", `the receipt's ${lost.slice(1)}`);
  return JSON.stringify(receipt);
}

function tryStringifyReceipt(result: unknown, events: readonly NamedValue[]): string | undefined {
  let text = '{"ok":true';
  if (result !== undefined) {
    const json = tryStringify(result);
    if (json === undefined) return undefined;
    text += `,"result":${json}`;
  }
  for (let i = 0; i < events.length; i++) {
    const event = events[i] as NamedValue;
    const json = tryStringify(event.value);
    if (json === undefined) return undefined;
    text += `${i === 0 ? ',"events":[' : ","}{"${event.name}":${json}}`;
  }
  return text + (events.length === 0 ? "}" : "]}");
}
