/**
 * Replaces `Date`, so that it returns the call's deterministic time and treats the same dates as invalid as Node.js.
 */
import { clock } from "../clock.ts";
import { defineGlobals } from "../host.ts";
import { replaceMethod } from "./methods.ts";

const NativeDate = Date;
const { parse } = NativeDate;

/** Matches dates with a month or day of 0, which must be invalid. The runtime would parse the 0 as the year 2000. */
const ZERO_MONTH_OR_DAY =
  /^(?:\d{4}[-/.](?:\d\d?[-/.])?00?(?!\d)|(?:00?[-/.]\d\d?|\d\d?[-/.]00?)[-/.]\d{4}|[a-z]{3,9} 00?,? \d{4})/i;

/**
 * Matches a time after a space that a zone follows directly, as SQL writes it: `2026-01-05 10:00:00-05`. The runtime
 * needs a space before that zone, or it takes the minus sign for a separator and the offset for a year or a time.
 */
const TIME_BEFORE_ZONE = / \d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?=[-+z])/i;

function parseDate(given: string): number {
  if (ZERO_MONTH_OR_DAY.test(given.trimStart())) return Number.NaN;
  const text = given.includes(" ") ? given.replace(TIME_BEFORE_ZONE, "$& ") : given;
  const time = parse(text);
  // Retry in upper case and with at most nine decimals, because RFC 3339 allows lower case and any number of decimals.
  return Number.isNaN(time) ? parse(text.toUpperCase().replace(/(?<=:\d\d\.\d{9})\d+/, "")) : time;
}

function DeterministicDate(...parts: unknown[]): Date | string {
  if (new.target === undefined) return new NativeDate(clock.read()).toString();
  if (parts.length === 0) parts[0] = clock.read();
  else if (parts.length === 1 && typeof parts[0] === "string") parts[0] = parseDate(parts[0]);
  return Reflect.construct(NativeDate, parts, new.target) as Date;
}

replaceMethod(NativeDate, "now", () => () => clock.read());
replaceMethod(NativeDate, "parse", () => (text: unknown) => parseDate(String(text)));
NativeDate.prototype.constructor = Object.defineProperties(
  DeterministicDate,
  Object.getOwnPropertyDescriptors(NativeDate),
);
defineGlobals({ Date: DeterministicDate });
