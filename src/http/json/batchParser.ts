/**
 * Splits a batch body into JSON lines or varint-length-prefixed transactions. An invalid item yields an error line at
 * its position, and the valid items are still submitted.
 */
import { isUtf8 } from "node:buffer";
import { type ByteRange, scanVarint } from "../../../chain/block/protobufScan.ts";
import { SINGLE_BODY_BYTES } from "../../api/limits.ts";
import { BATCH_SLICE_BYTES } from "../../directory/httpLimits.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { transactionFromJson, type NoncePool } from "./transactionJson.ts";
import { formatInvalidLine } from "./submitResultJson.ts";

/** An encoded transaction, or the error line for an invalid part of the batch. */
export type BatchItem = Uint8Array | string;
/** Marker by which a parser asks its consumer to yield to the event loop. */
export const YIELD_MARKER = undefined;

/** Offset at which a batch is truncated: the length prefix is missing or exceeds the rest of the body. */
interface BatchTruncation {
  readonly at: number;
}

const NEWLINE = 0x0a;
const [SPACE, TAB, RETURN] = [0x20, 0x09, 0x0d];

/** Yields the byte ranges of the non-blank lines of a body, without parsing them. */
export function* findLineRanges(body: Buffer): Generator<ByteRange, void, undefined> {
  for (let start = skipWhitespace(body, 0); start < body.length;) {
    const found = body.indexOf(NEWLINE, start);
    const end = found === -1 ? body.length : found;
    yield { start, end };
    start = skipWhitespace(body, end);
  }
}

/**
 * Returns the offset after any JSON whitespace. Blank lines are skipped in the same loop, so millions of them stay
 * cheap.
 */
function skipWhitespace(body: Buffer, from: number): number {
  let at = from;
  for (; at < body.length; at++) {
    const byte = body[at];
    if (byte !== NEWLINE && byte !== SPACE && byte !== TAB && byte !== RETURN) break;
  }
  return at;
}

/** Yields the byte ranges of length-prefixed transactions, and stops at an invalid length. */
export function* findLengthPrefixedRanges(body: Buffer): Generator<ByteRange | BatchTruncation, void, undefined> {
  for (let at = 0; at < body.length;) {
    const length = scanVarint(body, at);
    if (length === undefined || length.end + length.value > body.length) return yield { at };
    const { end: start, value } = length;
    at = start + value;
    yield { start, end: at };
  }
}

/** Counts the items of an iterator, but stops at `most + 1` without reading the rest. */
export function countItemsUpTo(most: number, parts: Iterator<unknown>): number {
  let count = 0;
  while (count <= most && parts.next().done !== true) count++;
  return count;
}

/** Parses a body of JSON lines into transactions or error lines. */
export function* parseJsonBatch(
  body: Buffer,
  nonces: NoncePool,
  expiresAt: number,
): Generator<BatchItem | typeof YIELD_MARKER, void, undefined> {
  // Validates UTF-8 once for the whole body, which is cheaper than validating each line.
  const isText = isUtf8(body);
  let pausedAt = 0;
  for (const { start, end } of findLineRanges(body)) {
    if (end - start > SINGLE_BODY_BYTES) {
      const message = `the line has ${end - start} bytes, and no transaction needs more than ${SINGLE_BODY_BYTES}`;
      yield formatInvalidLine("TRANSACTION_TOO_LARGE", `${message}; is each one on a line of its own?`);
      continue;
    }
    const isLineText = isText || isUtf8(body.subarray(start, end));
    yield parseBatchLine(isLineText ? body.toString("utf8", start, end) : undefined, nonces, expiresAt);
    if (end - pausedAt < BATCH_SLICE_BYTES) continue;
    yield YIELD_MARKER;
    pausedAt = end;
  }
}

function parseBatchLine(line: string | undefined, nonces: NoncePool, expiresAt: number): BatchItem {
  if (line === undefined) return formatInvalidLine("NOT_JSON", "the line is not UTF-8");
  const json = parseStrictJson(line);
  if (!json.ok) return formatInvalidLine("NOT_JSON", `the line ${json.error}`);
  const transaction = transactionFromJson(json.value, nonces, expiresAt);
  return transaction.ok ? transaction.value : formatInvalidLine(transaction.error.code, transaction.error.message);
}

/** Parses a body of length-prefixed transactions. */
export function* parseBinaryBatch(body: Buffer): Generator<BatchItem | typeof YIELD_MARKER, void, undefined> {
  let pausedAt = 0;
  for (const part of findLengthPrefixedRanges(body)) {
    if ("at" in part) {
      const message = `at byte ${part.at}: no length, or fewer bytes than it says; the rest is not read`;
      yield formatInvalidLine("BATCH_CUT_SHORT", message);
    }
    // The bytes are copied, so that a pending transaction does not keep the whole batch in memory.
    else {
      yield Uint8Array.prototype.slice.call(body, part.start, part.end);
      if (part.end - pausedAt < BATCH_SLICE_BYTES) continue;
      yield YIELD_MARKER;
      pausedAt = part.end;
    }
  }
}
