/** Reads and writes the schedule's records in the state. All values are JSON, like those of collections. */
import { fromUtf8, toBinaryString, utf8 } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../application.ts";

/** Beginning of all keys of the schedule. No application may write them. */
export const SCHEDULE_PREFIX = "\0cairn/schedule/";

/** The party that owns the calls that a migration schedules, and all calls that these schedule in turn. */
export const CHAIN_PARTY = "(chain)";

/**
 * Returns the state key that exists while a call with this key is waiting. Packed applications read this entry
 * directly.
 */
export function toCallIndexKey(key: string): string {
  return `${SCHEDULE_PREFIX}k${encodeKeyPart(key)}`;
}

/** Parses a schedule record; undefined for invalid JSON, which an application could write there under earlier rules. */
export function parseRecord(value: Uint8Array | undefined): unknown {
  if (value === undefined) return undefined;
  try {
    return JSON.parse(fromUtf8(value) ?? "") as unknown;
  } catch {
    return undefined;
  }
}

export function writeRecord(state: StateAccess, key: string, record: unknown): void {
  state.put(key, utf8(JSON.stringify(record)));
}

export function readCounter(state: StateView, key: string): number {
  const value = state.get(key);
  return value === undefined ? 0 : Number(fromUtf8(value)) || 0;
}

/** Adds to a counter in the state. A counter at zero has no entry. */
export function addToCounter(state: StateAccess, key: string, more: number): void {
  const sum = readCounter(state, key) + more;
  if (sum > 0) state.put(key, utf8(String(sum)));
  else state.delete(key);
}

/** Encodes text as a part of a key. */
export function encodeKeyPart(text: string): string {
  return toBinaryString(utf8(text));
}

/** Finds the first key with a prefix, and returns its suffix. The prefix must end with an ASCII character. */
export function findFirstKeySuffix(state: StateView, prefix: string): string | undefined {
  const end = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  return state.range(prefix, end, 1)[0]?.key.slice(prefix.length);
}
