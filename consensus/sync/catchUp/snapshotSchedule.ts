/**
 * Decides in which snapshot periods a snapshot is taken (docs/design/protocol.md, section 8). Periods are grouped into
 * aligned spans; a span of level L has 2^L periods. A snapshot is due after a span that takes longer to replay than a
 * snapshot takes to install. A span's replay time includes both its halves, so nodes that decide differently on one
 * span agree at the end of a longer one.
 */
import { PART_COST_MS } from "./catchUpCosts.ts";

/** A snapshot of at most this many parts (chunks) is small enough to be taken in every period. */
const SMALL_SNAPSHOT_PARTS = 16;
/** Highest span level. The longest span always ends with a snapshot, so that pruning can continue. */
const LEVEL_MAX = 7;
const SPAN_MAX_MS = 86_400_000;

/** Whether a snapshot is due. "maybe": other nodes may make one and need this node's signature. */
export type SnapshotDecision = "yes" | "maybe" | "no";

export class SnapshotSchedule {
  readonly #everyMs: number;
  /** Estimated replay time of the blocks in the current span of each level, ms. */
  readonly #workMs: number[];
  #time: number;
  /** Lowest level whose current span began before this node started, so that its replay time is unknown. */
  #unknownLevel = 0;
  /** Lowest span level at whose end a snapshot is retried if no quorum has signed the last one. */
  #retryLevel = 0;
  /** Time of the first due snapshot since the last quorum-signed one, and height of the latest due snapshot. */
  #awaitedProof: { readonly since: number; readonly height: number } | undefined;

  /** @param time timestamp of the newest irreversible block, ms */
  constructor(everyMs: number, time: number) {
    this.#everyMs = everyMs;
    this.#time = time;
    const top = Math.max(0, Math.min(LEVEL_MAX, Math.floor(Math.log2(SPAN_MAX_MS / everyMs))));
    this.#workMs = Array.from({ length: top + 1 }, () => 0);
  }

  /** Chain time for which a due snapshot has lacked a quorum's signatures, ms. */
  get overdueMs(): number {
    return this.#time - (this.#awaitedProof?.since ?? this.#time);
  }

  /**
   * Adds the next irreversible block, and returns whether it gets a snapshot.
   * @param countParts gives the size of this node's newest snapshot, or 0
   */
  advance(time: number, replayMs: number, countParts: () => number): SnapshotDecision {
    const level = this.#workMs.findLastIndex((_, each) => {
      const spanMs = this.#everyMs * 2 ** each;
      return Math.floor(time / spanMs) > Math.floor(this.#time / spanMs);
    });
    this.#time = time;
    for (const [each, ms] of this.#workMs.entries()) this.#workMs[each] = ms + replayMs;
    if (level < 0) return "no";
    const due = this.#decideSnapshot(level, countParts());
    this.#workMs.fill(0, 0, level + 1);
    this.#unknownLevel = Math.max(this.#unknownLevel, level + 1);
    this.#retryLevel = Math.max(this.#retryLevel, level + 1);
    return due;
  }

  /** Records that a snapshot is due on all nodes at this height, so that a quorum's signatures are awaited. */
  onDue(height: number): void {
    this.#awaitedProof = { since: this.#awaitedProof?.since ?? this.#time, height };
    this.#retryLevel = 0;
  }

  onQuorumSigned(height: number): void {
    const awaited = this.#awaitedProof;
    this.#awaitedProof = awaited && awaited.height > height ? { ...awaited, since: this.#time } : undefined;
  }

  #decideSnapshot(level: number, parts: number): SnapshotDecision {
    if (level === this.#workMs.length - 1) return "yes";
    // Without an earlier snapshot the state's size is unknown, so this node cannot tell whether the others take one.
    if (parts === 0) return "maybe";
    if (parts <= SMALL_SNAPSHOT_PARTS || (this.#workMs[level] as number) >= parts * PART_COST_MS) return "yes";
    const isRetry = this.#awaitedProof !== undefined && level >= this.#retryLevel;
    return isRetry || level >= this.#unknownLevel ? "maybe" : "no";
  }
}
