/** A live query with its newest answer, which all streams that have this query share. */
import { sha256Hex } from "../../../base/hash.ts";
import { LIST_BYTES, LIVE_REFRESH_MS, LIVE_REFRESH_MIN_MS } from "../../directory/httpLimits.ts";
import type { QueryCall, ReaderOutcome } from "../../node/queries/readOnlyCall.ts";
import { ReadSet } from "../../node/reads/readSet.ts";
import { toRefusalJson, serializeQueryResult, createQueryTooLargeError } from "../json/queryJson.ts";

/** Time after which a query that has failed runs again, because the cause may be outside the state. */
const RETRY_MS = 5_000;
/** Estimated memory of a query, excluding its key, answer and read set. */
const QUERY_OVERHEAD_BYTES = 512;

export interface LiveQueryRequest {
  readonly name: string;
  readonly input?: unknown;
  readonly refreshMs?: number | undefined;
}

/** The state keys that blocks have changed since live queries were last refreshed. */
export interface StateChanges {
  readonly height: number;
  /** Sorted keys; undefined if anything may have changed. */
  readonly keys: readonly string[] | undefined;
}

/** Returns the key under which identical live queries are shared. */
export function toLiveQueryKey({ name, input = {}, refreshMs = LIVE_REFRESH_MS }: LiveQueryRequest): string {
  return JSON.stringify([name, input, Math.max(LIVE_REFRESH_MIN_MS, refreshMs)]);
}

export class SharedLiveQuery {
  readonly key: string;
  streams = 0;
  /**
   * The shared tail of the query's event: the `result` or `error` JSON member, and the event terminator. Replaced only
   * when it changes.
   */
  answer: Buffer = Buffer.alloc(0);
  /** Hash of the answer. A stream compares it with the last hash that it sent, to skip unchanged answers. */
  digest = "";
  /** Newest block height at which the answer is known to be valid. */
  height = 0;
  /** The clock value that the query read; undefined if it read none. */
  now: number | undefined;
  /** True while the answer may be outdated. */
  isDue = true;
  bytes: number;
  /** Earliest time at which the query should rerun. */
  restsUntil = 0;
  #reads = new ReadSet();
  #dueAt = Number.POSITIVE_INFINITY;

  constructor(key: string) {
    this.key = key;
    this.bytes = QUERY_OVERHEAD_BYTES + key.length;
  }

  get call(): QueryCall {
    const [name, input] = JSON.parse(this.key) as [string, unknown];
    return { name, input, listsReads: true };
  }

  /** Marks the query for a rerun if a key that it read has changed, or its refresh time has passed. */
  onKeysChanged({ height, keys }: StateChanges, now: number): void {
    const hasBlock = height > this.height;
    this.isDue ||= keys === undefined || now >= this.#dueAt || (hasBlock && this.#reads.isInvalidatedBy(keys));
    if (!this.isDue && hasBlock) this.height = height;
  }

  /** Stores the answer and the read set of a run that started at `began`. */
  update({ json: asked, now, reads }: ReaderOutcome, height: number, began: number): void {
    const [name, , refreshMs] = JSON.parse(this.key) as [string, unknown, number];
    this.#reads = new ReadSet(reads);
    this.now = now;
    const result = asked.ok ? serializeQueryResult(asked.value) : "";
    const failure = asked.ok
      ? result.length > LIST_BYTES
        ? createQueryTooLargeError(name)
        : undefined
      : toRefusalJson(asked.error);
    const answer = Buffer.from(`${failure === undefined ? result : `"error":${JSON.stringify(failure)}`}}\n\n`);
    if (!answer.equals(this.answer)) {
      // The answer gets its own allocation, because a pooled buffer would keep the whole pool alive.
      this.answer = Buffer.allocUnsafeSlow(answer.length).fill(answer);
      this.digest = sha256Hex(answer);
    }
    this.bytes = QUERY_OVERHEAD_BYTES + this.key.length + answer.length + this.#reads.finish();
    const lastsMs = this.now === undefined ? (asked.ok ? Number.POSITIVE_INFINITY : RETRY_MS) : refreshMs;
    this.#dueAt = began + lastsMs;
    this.height = height;
    this.isDue = false;
  }
}
