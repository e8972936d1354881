/** Limits how much state a query may read, because any client with read access can run queries. */
import type { StateView } from "../../../chain/execution/application.ts";
import { isEntryKey } from "../../application/indexes.ts";

/**
 * Maximum number of entries that a query may read. Index rows and reads that find nothing each have a separate count
 * with the same limit.
 */
const ENTRIES_MAX = 10_000;
/** Maximum number of bytes that a query may read. It equals the default limit of a transaction. */
const BYTES_MAX = 64 * 1024 * 1024;

export class QueryTooLarge extends Error {
  readonly code = "QUERY_TOO_LARGE";
}

/** Wraps a state so that reads beyond the limits throw an error with the code QUERY_TOO_LARGE. */
export function withQueryReadLimits(state: StateView): StateView {
  const read = { entries: 0, others: 0, inVain: 0, bytes: 0 };
  const check = (): void => {
    if (Math.max(read.entries, read.others, read.inVain) > ENTRIES_MAX)
      throw new QueryTooLarge(`it reads more than ${ENTRIES_MAX} entries; ask for fewer at a time`);
    if (read.bytes > BYTES_MAX)
      throw new QueryTooLarge(`it reads more than ${BYTES_MAX} bytes; ask for less at a time`);
  };
  const count = (key: string, value: Uint8Array): void => {
    read[isEntryKey(key) ? "entries" : "others"]++;
    read.bytes += value.length;
  };
  // Also check before each read, because a query may catch the error and continue reading.
  return {
    get: (key) => {
      check();
      const value = state.get(key);
      if (value === undefined) read.inVain++;
      else count(key, value);
      check();
      return value;
    },
    range: (start, end, limit, reverse) => {
      check();
      const rows = state.range(start, end, limit, reverse);
      if (rows.length === 0) read.inVain++;
      for (const { key, value } of rows) count(key, value);
      check();
      return rows;
    },
  };
}
