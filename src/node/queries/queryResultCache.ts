/**
 * Caches query answers until a block changes a key that the query read. Each answer belongs to an irreversible state,
 * so a fork switch cannot invalidate it. It is also reused for the head if the pending blocks change none of its keys.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { ANSWER_CACHE_BYTES } from "../../directory/httpLimits.ts";
import { listKeysChangedSince, ReadSet } from "../reads/readSet.ts";
import type { ReaderOutcome } from "./readOnlyCall.ts";
import { scaleToMemoryBudget } from "../../system/memoryBudget.ts";

/**
 * Cache limits. The history of changed keys is kept short, so that validating a cached answer is faster than rerunning
 * its query.
 */
const LIMITS = { answersBytes: ANSWER_CACHE_BYTES, changes: 256, changesBytes: 1024 * 1024 };
/** Maximum share of the cache's memory for a single answer. */
const ANSWER_SHARE = 1 / 8;
/** Memory overhead of a cached answer and of a changed key, in addition to their strings, bytes. */
const ANSWER_OVERHEAD_BYTES = 384;
const KEY_OVERHEAD_BYTES = 32;

interface CachedAnswer {
  readonly json: ReaderOutcome["json"];
  readonly reads: ReadSet;
  readonly bytes: number;
  /** Newest irreversible height at which the answer is known to be valid. */
  height: number;
}

/**
 * The state keys that a run of consecutive blocks has written. The keys are sorted lazily, when a cached answer is
 * checked against them.
 */
interface ChangedKeySet {
  /** Height of the last block. */
  readonly height: number;
  readonly keys: string[];
  readonly bytes: number;
  isSorted: boolean;
}

/** The cache entry of one query on one state. */
export interface QueryCacheSlot {
  readonly json: ReaderOutcome["json"] | undefined;
  /** Caches a query's outcome if it is reusable. Safe to call after the chain has advanced. */
  store(outcome: ReaderOutcome): void;
}

export class QueryResultCache {
  readonly #ledger: Ledger;
  readonly #limits: typeof LIMITS;
  /** Two generations of answers. When `#recent` fills half of the cache, it replaces `#older`. */
  #recent = new Map<string, CachedAnswer>();
  #older = new Map<string, CachedAnswer>();
  #recentBytes = 0;
  /** The state keys written by the irreversible blocks above height `#floor`, oldest first. */
  #changes: ChangedKeySet[] = [];
  #changesBytes = 0;
  #floor = 0;
  /** The newest block whose changed keys are in `#changes`; undefined while no changes are tracked. */
  #lastTrackedBlock: Pick<BlockNode, "height" | "sets"> | undefined;
  #askedHeight = 0;
  /** Cached set of the keys changed between the irreversible block and the tip with this id. */
  #changeToTip: { readonly id: string; readonly change: ChangedKeySet | undefined } | undefined;

  constructor(ledger: Ledger, limits = { ...LIMITS, answersBytes: scaleToMemoryBudget(LIMITS.answersBytes) }) {
    this.#ledger = ledger;
    this.#limits = limits;
  }

  /**
   * Finds the cache entry of a query. Only the irreversible block and the tip have entries.
   * @param key identifies the code, the query and its input
   */
  findSlot(key: string, { block }: Pick<BlockNode, "block">): QueryCacheSlot | undefined {
    this.onIrreversible();
    const { irreversible, tip } = this.#ledger;
    const { height, sets } = irreversible;
    if (this.#lastTrackedBlock === undefined) [this.#lastTrackedBlock, this.#floor] = [{ height, sets }, height];
    this.#askedHeight = height;
    const isIrreversible = block === irreversible.block;
    const above = !isIrreversible && block === tip.block ? this.#findKeysChangedUpToTip() : undefined;
    if (!isIrreversible && above === undefined) return undefined;
    const holdsForBoth = (reads: ReadSet): boolean => above === undefined || !invalidatesReads(above, reads);
    const found = this.#findValidResult(key, height);
    return {
      json: found !== undefined && holdsForBoth(found.reads) ? found.json : undefined,
      store: ({ json, now, reads: listed }) => {
        // Failures are not cached, because their cause may be outside the state.
        if (!json.ok || now !== undefined || listed === undefined) return;
        const reads = new ReadSet(listed);
        const bytes = ANSWER_OVERHEAD_BYTES + 2 * (key.length + (json.value?.length ?? 0)) + reads.finish();
        if (holdsForBoth(reads)) this.#add(key, { json, reads, bytes, height });
      },
    };
  }

  /**
   * Records the keys that new irreversible blocks changed, so that stale answers can be detected. Clears the cache if
   * no query has run since the oldest retained record.
   */
  onIrreversible(): void {
    const { irreversible } = this.#ledger;
    if (this.#lastTrackedBlock === undefined || this.#lastTrackedBlock.height === irreversible.height) return;
    const change = this.#collectChangedKeys(this.#lastTrackedBlock, irreversible);
    this.#changeToTip = undefined;
    if (change === undefined) return this.#clear();
    this.#lastTrackedBlock = { height: irreversible.height, sets: irreversible.sets };
    this.#changes.push(change);
    this.#changesBytes += change.bytes;
    while (this.#changes.length > this.#limits.changes || this.#changesBytes > this.#limits.changesBytes) {
      const oldest = this.#changes.shift() as ChangedKeySet;
      this.#changesBytes -= oldest.bytes;
      this.#floor = oldest.height;
    }
    if (this.#askedHeight < this.#floor) this.#clear();
  }

  #findValidResult(key: string, height: number): CachedAnswer | undefined {
    const answer = this.#recent.get(key) ?? this.#older.get(key);
    if (answer === undefined) return undefined;
    const later = this.#changes.slice(this.#changes.findLastIndex((each) => each.height <= answer.height) + 1);
    if (answer.height < this.#floor || later.some((change) => invalidatesReads(change, answer.reads))) {
      this.#remove(key);
      return undefined;
    }
    answer.height = height;
    if (!this.#recent.has(key)) this.#add(key, answer);
    return answer;
  }

  #add(key: string, answer: CachedAnswer): void {
    const { answersBytes } = this.#limits;
    if (answer.bytes > answersBytes * ANSWER_SHARE) return;
    this.#remove(key);
    if (this.#recentBytes + answer.bytes > answersBytes / 2)
      [this.#older, this.#recent, this.#recentBytes] = [this.#recent, new Map(), 0];
    this.#recent.set(key, answer);
    this.#recentBytes += answer.bytes;
  }

  #remove(key: string): void {
    this.#recentBytes -= this.#recent.get(key)?.bytes ?? 0;
    this.#recent.delete(key);
    this.#older.delete(key);
  }

  #clear(): void {
    this.#recent.clear();
    this.#older.clear();
    this.#changes = [];
    this.#recentBytes = this.#changesBytes = 0;
    this.#lastTrackedBlock = undefined;
  }

  #findKeysChangedUpToTip(): ChangedKeySet | undefined {
    const { irreversible, tip } = this.#ledger;
    if (this.#changeToTip?.id !== tip.id)
      this.#changeToTip = { id: tip.id, change: this.#collectChangedKeys(irreversible, tip) };
    return this.#changeToTip.change;
  }

  /** Collects the keys written between two blocks; undefined if they are unknown or too many. */
  #collectChangedKeys(earlier: Pick<BlockNode, "height" | "sets">, newest: BlockNode): ChangedKeySet | undefined {
    const ofBlocks = listKeysChangedSince(earlier, newest);
    if (ofBlocks === undefined) return undefined;
    const keys: string[] = [];
    let bytes = 0;
    for (const ofBlock of ofBlocks)
      for (const key of ofBlock) {
        if ((bytes += KEY_OVERHEAD_BYTES + key.length) > this.#limits.changesBytes) return undefined;
        keys.push(key);
      }
    return { height: newest.height, keys, bytes, isSorted: false };
  }
}

function invalidatesReads(change: ChangedKeySet, reads: ReadSet): boolean {
  if (!change.isSorted) change.keys.sort();
  change.isSorted = true;
  return reads.isInvalidatedBy(change.keys);
}
