/**
 * Limits on the input of a pending request. Other organisations list it by a query, which no input may cause to fail.
 */
import { isPlain } from "../../application/shortcuts.ts";
import { library } from "../../application/libraryMode.ts";
import { failOperation, hasInbox, type View } from "./state.ts";

/** Maximum size of a pending request's input as JSON, because the receipt of the last approval repeats the input. */
const BYTES_MAX = 16_384;
/**
 * Maximum input size with the option `inbox`: half of a receipt's limit, which is enough for an electronic invoice in
 * XML.
 */
const INBOX_BYTES_MAX = 32_768;
/**
 * Maximum nesting depth of a pending request's input. A query result may have 100 levels, and needs some of them around
 * the input.
 */
const DEPTH_MAX = 64;
/**
 * Allowed magnitude of non-zero numbers. The runtime takes tens of thousands of steps to parse or print one such as
 * 5e-324.
 */
const [NUMBER_MIN, NUMBER_MAX] = [1e-40, 1e40];

export function requireInputWithinLimits(input: unknown, json: string, state: View): void {
  const bytesMax = hasInbox(state) ? INBOX_BYTES_MAX : BYTES_MAX;
  // A UTF-16 code unit takes at most three bytes. Trusted code always counts, because a match sets its `RegExp.$1`.
  const surelyFits = library.isIsolated && 3 * json.length <= bytesMax;
  if (!surelyFits && countUtf8Bytes(json) > bytesMax) failInputTooLarge(`has at most ${bytesMax} bytes`);
  requireValueLimits(input, 0);
}

function requireValueLimits(value: unknown, level: number): void {
  if (typeof value === "number" && value !== 0 && (Math.abs(value) < NUMBER_MIN || Math.abs(value) > NUMBER_MAX))
    failInputTooLarge("has no number nearer to 0 than 1e-40, or beyond 1e40; write it as text");
  if (typeof value !== "object" || value === null) return;
  if (level === DEPTH_MAX) failInputTooLarge(`is nested at most ${DEPTH_MAX} levels deep`);
  const members = Object.values(value);
  for (let i = 0; i < members.length; i++)
    if (typeof members[i] !== "string") requireValueLimits(members[i], level + 1);
}

function failInputTooLarge(rule: string): never {
  return failOperation("INPUT_TOO_LARGE", `an input that waits for approvals ${rule}`);
}

/**
 * Counts the UTF-8 bytes of JSON text. `JSON.stringify` escapes lone surrogates, so each surrogate counts as two bytes.
 */
function countUtf8Bytes(json: string): number {
  if (isPlain(json)) return json.length;
  const count = (pattern: RegExp): number => json.match(pattern)?.length ?? 0;
  return json.length + count(/[\u0080-\uffff]/g) + count(/[\u0800-\ud7ff\ue000-\uffff]/g);
}
