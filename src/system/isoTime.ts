/** Parses the dates and times of ISO 8601 and RFC 3339. `Date.parse` refuses some of them, and guesses at others. */
import { UNIT_MS } from "./duration.ts";

/** The whole milliseconds in the smallest unit that a text names, such as its day or its minute. */
export interface TimeSpan {
  /** The named moment, rounded down, ms since the epoch. */
  readonly at: number;
  /** The first millisecond that is not before that moment, and the first one after the unit. */
  readonly from: number;
  readonly end: number;
  /** Whether the unit is a day, or the last of its day, hour or minute, as in 23:59:59. */
  readonly isLast: boolean;
  /** Whether the unit is the last minute of a day in its zone, or the end of that. */
  readonly endsDay?: boolean;
}

const DATE = String.raw`(\d{4})(?:-(\d\d)-(\d\d)|(\d\d)(\d\d)(?=T))`;
const TIME = String.raw`(\d\d)(?::?(\d\d)(?::?(\d\d)(?:[.,](\d{1,9}))?)?)?`;
const ZONE = String.raw`(?:Z|([+-])(\d\d)(?::?(\d\d))?)`;
const ISO_TIME = new RegExp(`^${DATE}(?:[T ]${TIME} ?${ZONE})?$`, "i");

/** Parses a date in UTC, or a time with its zone. Returns undefined for any other text. */
export function parseIsoTime(text: string): TimeSpan | undefined {
  const match = ISO_TIME.exec(text);
  if (match === null) return undefined;
  const [, year, month = match[4], day = match[5], , , hour, minute, second, fraction = "", sign, ...zone] = match;
  const date = `${year}-${month}-${day}`;
  const midnight = Date.parse(date);
  // The date must round-trip, because `Date.parse` rolls 30 February over into March.
  if (Number.isNaN(midnight) || !new Date(midnight).toISOString().startsWith(date)) return undefined;
  const [h = 0, m = 0, s = 0, zoneH = 0, zoneM = 0] = [hour, minute, second, ...zone].map((each) => Number(each ?? 0));
  // Unix time has no leap second, so that counts as the second before it.
  const sinceMidnight =
    h * UNIT_MS.h + m * UNIT_MS.m + Math.min(s, 59) * UNIT_MS.s + Number(fraction.padEnd(3, "0").slice(0, 3));
  if (sinceMidnight > UNIT_MS.d || m > 59 || s > 60 || zoneH > 23 || zoneM > 59) return undefined;
  const at = midnight + sinceMidnight - (sign === "-" ? -1 : 1) * (zoneH * UNIT_MS.h + zoneM * UNIT_MS.m);
  const from = /[1-9]/.test(fraction.slice(3)) ? at + 1 : at;
  // The time 24:00 is the end of its day, and no unit of the next one.
  if (h === 24) return { at, from, end: at + 1, isLast: false };
  if (hour === undefined) return { at, from, end: at + UNIT_MS.d, isLast: true };
  if (minute === undefined) return { at, from, end: at + UNIT_MS.h, isLast: h === 23 };
  if (second === undefined) return { at, from, end: at + UNIT_MS.m, isLast: m === 59, endsDay: h === 23 && m === 59 };
  const end = at + 10 ** Math.max(0, 3 - fraction.length);
  const isLast = end % UNIT_MS.m === 0;
  return { at, from, end, isLast, endsDay: isLast && h === 23 && m === 59 };
}
