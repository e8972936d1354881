/** The state as a query sees it. Anybody who may read can ask, so what a query reads has a bound. */
import type { StateView } from "../../../chain/execution/application.ts";
import { isEntryKey } from "../../application/indexes.ts";

/**
 * Entries that a query may read. Rows of indexes and reads that find nothing are counted apart, each up to the same
 * number: they are what it takes to find the entries.
 */
const ENTRIES_MAX = 10_000;
/** Bytes that a query may read: as many as a transaction by default. */
const BYTES_MAX = 64 * 1024 * 1024;

export class QueryTooLarge extends Error {
  readonly code = "QUERY_TOO_LARGE";
}

/** A state whose reads throw an error with the code QUERY_TOO_LARGE beyond the bounds. */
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
  // The check comes before each read, too: a query may catch the error and go on.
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
