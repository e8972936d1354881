/**
 * Chooses the periods that begin with a snapshot (docs/design/protocol.md, section 8). Periods form spans of 1, 2, 4 and
 * more, aligned like the marks of a ruler; a span of level L has 2^L periods. A snapshot is due after a span whose replay
 * costs more than installing one. A longer span has the work of its halves, so nodes that judge one span differently
 * agree at the end of a longer one.
 */
import { PART_MS } from "./catchUpCosts.ts";

/** A state of up to so many parts has a snapshot in each period. */
const SMALL_PARTS = 16;
/** The longest span always ends with a snapshot, so that pruning goes on. */
const LEVEL_MAX = 7;
const SPAN_MAX_MS = 86_400_000;

/** "maybe": other nodes may need this node's signature, and may as well make no snapshot. */
export type Due = "yes" | "maybe" | "no";

export class SnapshotSchedule {
  readonly #everyMs: number;
  /** Replay that this node has seen in the running span of each level, ms. */
  readonly #workMs: number[];
  #time: number;
  /** The running spans from this level on began before the node's start, so it does not know all their work. */
  #unknownLevel = 0;
  /** Level from which the end of a span repeats a snapshot that no quorum has signed. */
  #retryLevel = 0;
  /** Time of the first due snapshot since the last proven one, and height of the last due one. */
  #awaited: { readonly since: number; readonly height: number } | undefined;

  /** @param time of the newest irreversible block */
  constructor(everyMs: number, time: number) {
    this.#everyMs = everyMs;
    this.#time = time;
    const top = Math.max(0, Math.min(LEVEL_MAX, Math.floor(Math.log2(SPAN_MAX_MS / everyMs))));
    this.#workMs = Array.from({ length: top + 1 }, () => 0);
  }

  /** Chain time for which a due snapshot has been without a proof. */
  get overdueMs(): number {
    return this.#time - (this.#awaited?.since ?? this.#time);
  }

  /** Takes the next irreversible block. @param countParts gives the size of this node's newest snapshot, or 0 */
  advance(time: number, replayMs: number, countParts: () => number): Due {
    const level = this.#workMs.findLastIndex((_, each) => {
      const spanMs = this.#everyMs * 2 ** each;
      return Math.floor(time / spanMs) > Math.floor(this.#time / spanMs);
    });
    this.#time = time;
    for (const [each, ms] of this.#workMs.entries()) this.#workMs[each] = ms + replayMs;
    if (level < 0) return "no";
    const due = this.#judge(level, countParts());
    this.#workMs.fill(0, 0, level + 1);
    this.#unknownLevel = Math.max(this.#unknownLevel, level + 1);
    this.#retryLevel = Math.max(this.#retryLevel, level + 1);
    return due;
  }

  /** Notes that all nodes make a snapshot of the newest block. */
  onDue(height: number): void {
    this.#awaited = { since: this.#awaited?.since ?? this.#time, height };
    this.#retryLevel = 0;
  }

  onProven(height: number): void {
    const awaited = this.#awaited;
    this.#awaited = awaited && awaited.height > height ? { ...awaited, since: this.#time } : undefined;
  }

  #judge(level: number, parts: number): Due {
    if (level === this.#workMs.length - 1) return "yes";
    // A node without a snapshot does not know the size of the state.
    if (parts === 0) return "maybe";
    if (parts <= SMALL_PARTS || (this.#workMs[level] as number) >= parts * PART_MS) return "yes";
    const isRetry = this.#awaited !== undefined && level >= this.#retryLevel;
    return isRetry || level >= this.#unknownLevel ? "maybe" : "no";
  }
}
