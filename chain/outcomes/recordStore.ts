/**
 * Keeps the records of outcomes in the state, and lets them lapse [O4]. Their age counts the days on which a record was
 * written, so a jump of the chain's time costs one day at most. State keys:
 *
 * - `PREFIX`: the {@link calendarMessage}
 * - `PREFIX GENERATION NAME`: a record, which counts in its own generation and in the next
 */
import { bool, bytes, type Decoded, hash, message, uint } from "../../base/codec.ts";
import type { Application, StateAccess, StateView } from "../execution/application.ts";
import { hasLibraryKeys } from "../legacy/libraryKeys.ts";
import { CALL_RECORD_RULES } from "../versions.ts";

export const RECORD_PREFIX = "\0cairn/outcomes/";
const DAY_MS = 86_400_000;
/** One day more than the promised week, so that the promise survives a jump. */
const GENERATION_DAYS = 8;
/** Number of lapsed records that a new one removes. It is above 1, so that they become fewer. */
const REMOVALS_PER_RECORD = 2;
/** Half of what a snapshot allows an entry. A receipt of the library has 64 KiB at most. */
const RECEIPT_MAX_BYTES = 32 * 1024 * 1024;

export const calendarMessage = message("OutcomeCalendar", {
  /** Number of days on which a record was written. */
  days: uint(1),
  /** The last of these days, since the epoch. */
  lastDay: uint(2),
  /** Whether lapsed records may be left. */
  hasLapsed: bool(3),
  /** Whether the library's keys from before version 9 of the rules were all gone on that day, so that no call seeks them. */
  lacksLibraryKeys: bool(4),
});

export const outcomeRecordMessage = message("OutcomeRecord", {
  id: hash(1),
  /** Height of the block as applications see it, which also counts the blocks before a recovery. */
  height: uint(2),
  chainId: hash(3),
  /** Height of the block in that chain. */
  block: uint(4),
  index: uint(5),
  /** Hash of the operations, as in a `KeyUse`. */
  hash: hash(6),
  receipt: bytes(7, RECEIPT_MAX_BYTES),
});

export type OutcomeRecord = Decoded<typeof outcomeRecordMessage>;
type Calendar = Decoded<typeof calendarMessage>;
export type RecordReader = Pick<StateView, "get">;

/** The key-value application has no reserved keys, and so no records. */
export function keepsOutcomes({ usesAllKeys }: Pick<Application, "usesAllKeys">, rules: number): boolean {
  return rules >= CALL_RECORD_RULES && usesAllKeys !== true;
}

/** Returns the newest record of each of these names that has one. */
export function readRecords(
  state: RecordReader,
  names: readonly string[],
  { days } = readCalendar(state),
): OutcomeRecord[] {
  const generation = toGeneration(days);
  const [present, previous] = [toPrefix(generation), generation > 0 && toPrefix(generation - 1)];
  return names.flatMap((name) => {
    const value = state.get(present + name) ?? (previous && state.get(previous + name));
    const decoded = value ? outcomeRecordMessage.decode(value) : undefined;
    return decoded?.ok ? decoded.value : [];
  });
}

/** @param time of the block, ms */
export function writeRecord(state: StateAccess, name: string, record: OutcomeRecord, time: number): void {
  const before = readCalendar(state);
  const lastDay = Math.floor(time / DAY_MS);
  const days = before.days + Number(lastDay > before.lastDay);
  const generation = toGeneration(days);
  state.put(toPrefix(generation) + name, outcomeRecordMessage.encode(record));
  const mayHaveLapsed = generation > 1 && (before.hasLapsed || generation > toGeneration(before.days));
  const lapsed = mayHaveLapsed ? state.range(toPrefix(0), toPrefix(generation - 1), REMOVALS_PER_RECORD) : [];
  for (const { key } of lapsed) state.delete(key);
  const hasLapsed = lapsed.length > 0;
  if (lastDay === before.lastDay && hasLapsed === before.hasLapsed) return;
  const lacksLibraryKeys = !hasLibraryKeys(state);
  state.put(RECORD_PREFIX, calendarMessage.encode({ days, lastDay, hasLapsed, lacksLibraryKeys }));
}

export function readCalendar(state: RecordReader): Calendar {
  const value = state.get(RECORD_PREFIX);
  const decoded = value && calendarMessage.decode(value);
  return decoded?.ok ? decoded.value : { days: 0, lastDay: 0, hasLapsed: false, lacksLibraryKeys: false };
}

function toGeneration(days: number): number {
  return Math.floor(days / GENERATION_DAYS);
}

function toPrefix(generation: number): string {
  return RECORD_PREFIX + String(generation).padStart(5, "0");
}
