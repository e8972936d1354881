/** Locators (as in Bitcoin): some blocks of a chain, from which two nodes find their nearest common ancestor. */
import { LOCATOR_MAX } from "../streamMessages.ts";

export interface LocatorEntry {
  readonly height: number;
  readonly id: string;
}

/**
 * Maximum number of entries in a narrowed locator. Each round splits the search interval into one fewer parts than
 * this.
 */
const NARROWED_ENTRIES_MAX = 32;

type BlockIdLookup = (height: number) => string | undefined;

/** Blocks at distances 0, 1, 2, 4, 8 and so on below the head, down to the irreversible block. */
export function makeLocator(headHeight: number, irreversibleHeight: number, idAt: BlockIdLookup): LocatorEntry[] {
  const heights: number[] = [];
  for (let distance = 0; headHeight - distance > irreversibleHeight; distance = Math.max(1, distance * 2)) {
    if (heights.length === LOCATOR_MAX - 1) break;
    heights.push(headHeight - distance);
  }
  heights.push(irreversibleHeight);
  return buildEntries(heights, idAt);
}

/**
 * Builds a locator of evenly spaced blocks in the search interval, from the common block `low` up to `high` or the
 * head.
 */
export function narrowLocator({ low, high }: Interval, headHeight: number, idAt: BlockIdLookup): LocatorEntry[] {
  const top = Math.min(high, headHeight);
  const step = Math.max(1, Math.ceil((top - low) / (NARROWED_ENTRIES_MAX - 1)));
  const heights: number[] = [];
  for (let height = top; height > low; height -= step) heights.push(height);
  heights.push(low);
  return buildEntries(heights, idAt);
}

/** A range of heights in which the nearest common ancestor lies: at `low` or above, and below `high`. */
export interface Interval {
  readonly low: number;
  readonly high: number;
}

/**
 * Finds the range of heights in which the local chain and a peer's chain diverge, from the peer's locator.
 * @param has whether the local best chain contains a block
 * @returns undefined if no entry is on the local chain
 */
export function findForkInterval(
  locator: readonly LocatorEntry[],
  has: (entry: LocatorEntry) => boolean,
): Interval | undefined {
  const index = locator.findIndex(has);
  const common = locator[index];
  if (common === undefined) return undefined;
  const above = locator[index - 1];
  return { low: common.height, high: above?.height ?? common.height + 1 };
}

/** Whether the search interval has narrowed to a single height, that of the common ancestor. */
export function isAncestorPinpointed({ low, high }: Interval): boolean {
  return high - low <= 1;
}

function buildEntries(heights: readonly number[], idAt: BlockIdLookup): LocatorEntry[] {
  const entries: LocatorEntry[] = [];
  for (const height of heights) {
    const id = idAt(height);
    if (id !== undefined) entries.push({ height, id });
  }
  return entries;
}
