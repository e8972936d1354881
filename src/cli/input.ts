/** Parsers for a command's input: numbers, durations, ids, files, standard input. */
import { parseDuration, type Unit, UNIT_MS } from "../system/duration.ts";
import { normalizeHex } from "../system/displayText.ts";
import { parseIsoTime, type TimeSpan } from "../system/isoTime.ts";
import { describeReadError } from "../system/systemError.ts";
import { Failure } from "../system/failure.ts";
// oxlint-disable-next-line no-restricted-imports -- A transaction may be binary, and callers pass text to `decodeText`.
import { readBytes, readStream } from "../system/textFile.ts";

/** Parses an integer flag within bounds. Throws a usage error. */
export function parseIntegerFlag(flag: string, text: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw new Failure("invalid", `${flag} ${text}: must be a whole number from ${min} to ${max}`);
}

interface DurationRule {
  /** The unit of a number that is given without one. If absent, such a number is refused. */
  readonly bare?: Unit;
  readonly minMs?: number;
  readonly maxMs?: number;
}

/** Parses a duration such as `30s` or `5m` into milliseconds. Throws a usage error. */
export function parseDurationFlag(flag: string, text: string, { bare, minMs = 0, maxMs }: DurationRule): number {
  const ms = parseDuration(text, bare);
  if (ms >= minMs && ms <= (maxMs ?? ms)) return ms;
  const bounds = maxMs === undefined ? "" : `, from ${formatDurationFlag(minMs)} to ${formatDurationFlag(maxMs)}`;
  throw new Failure("invalid", `${flag} ${text}: must be a duration such as 500ms, 30s, 5m, 12h or 7d${bounds}`);
}

/** Upper bound of a time argument, well below the maximum block time. */
const TIME_LIMIT_MS = Date.UTC(9000, 0);

/**
 * Parses a UTC date, or a time with its zone. Throws a usage error.
 * @param now if given, a duration relative to this time is also accepted
 */
export function parseTime(flag: string, text: string, now?: number): number {
  const time = now === undefined ? Number.NaN : now + parseDuration(text);
  if (time < TIME_LIMIT_MS) return time;
  if (Number.isNaN(time))
    return parseTimeSpan(flag, text, now === undefined ? "a time, such as" : "a time, such as 30d,").at;
  throw createLateTimeError(flag, text);
}

/**
 * Parses a UTC date, or a time with its zone, as the whole unit that it names. Throws a usage error.
 * @param expected the words of that error between "must be" and its examples
 */
export function parseTimeSpan(flag: string, text: string, expected: string): TimeSpan {
  const span = parseIsoTime(text);
  if (span !== undefined && span.at >= TIME_LIMIT_MS) throw createLateTimeError(flag, text);
  if (span !== undefined) return span;
  const why =
    parseIsoTime(`${text}Z`) === undefined
      ? `must be ${expected} 2040-01-31 or 2040-01-31T18:00:00Z`
      : `the time zone is missing; write ${text}Z for UTC, or ${text}+01:00`;
  throw new Failure("invalid", `${flag} ${text}: ${why}`);
}

function createLateTimeError(flag: string, text: string): Failure {
  return new Failure("invalid", `${flag} ${text}: must be a time before the year 9000`);
}

/** Writes a duration in the largest unit that gives a whole number. */
function formatDurationFlag(ms: number): string {
  const [unit, size] = Object.entries(UNIT_MS).find(([, each]) => ms >= each && ms % each === 0) ?? ["s", 1_000];
  return `${ms / size}${unit}`;
}

/** Parses an optional flag as a block height. Throws a usage error. */
export function parseHeightFlag(flag: string, text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseIntegerFlag(flag, text);
}

/** Parses the full id of a block or transaction. Throws a usage error. */
export function parseFullId(text: string, of: "block" | "transaction"): string {
  const id = normalizeHex(text);
  if (/^[0-9a-f]{64}$/.test(id)) return id;
  const command = `cairn inspect URL ${of === "block" ? "block" : "tx"} ${id}`;
  const remedy = /^[0-9a-f]{8,63}$/.test(id) ? `; ${command} shows the whole id` : "";
  throw new Failure("invalid", `${id}: a ${of}'s id is 64 hex digits${remedy}`);
}

/** Reads a file, or standard input for `-`. Throws a Failure with exit status 3 on failure. */
export async function readInput(file: string, maxBytes: number): Promise<Uint8Array> {
  try {
    // Read standard input asynchronously, because a synchronous read fails while a pipe is empty.
    return file === "-" ? await readStream(process.stdin, maxBytes) : readBytes(file, maxBytes);
  } catch (error) {
    throw new Failure("unavailable", describeReadError(getInputName(file), error));
  }
}

export function getInputName(file: string): string {
  return file === "-" ? "standard input" : file;
}
