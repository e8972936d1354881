/** Lists the searches: complete where that is possible, and by drawn runs beyond. */
import type { Bounds } from "./world.ts";

const FIXED = [[0, 1, 2, 3]];
export const LARGE: Bounds = { views: 3, blocks: 4, byzantine: 1, sets: FIXED };
/** Bounds of a world in which producer 4 replaces producer 0. */
export const CHANGE: Bounds = { ...LARGE, claims: true, sets: [...FIXED, [1, 2, 3, 4]] };
/** Producer 4 began the chain alone and has handed it over. It is a former set, and producer 0 tells others what it signs. */
export const FORMER: Bounds = {
  views: 4,
  blocks: 4,
  byzantine: 0,
  claims: true,
  sets: [[4], [0, 1, 2, 3]],
  begin: [...committed("0.1ap", 4), ...committed("0.1ap.1ac!1", 1, 2, 4)],
};
/**
 * Two producers, each of which may lose its record. A producer leaves a view only once the others have reached it, so
 * it is at most three ahead: by a view that is closed, a turn that fails, and a restart in a view that it leads.
 */
export const PAIR: Bounds = { views: 5, blocks: 3, losses: 2, lead: 3, sets: [[0, 1]] };
export const TRIO: Bounds = { ...PAIR, sets: [[0, 1, 2]] };
/** The steps by which the two commit a block. */
export const PAIR_COMMITS = committed("0.1a", 0, 1);
/** Mutations are looked for in so many drawn runs at most; the slowest is found after some hundred. */
export const MUTATION_RUNS = 20_000;
export const MAX_WORLDS = 12_000_000;

/** Seconds. */
export const FAST: readonly Bounds[] = [
  { views: 1, blocks: 2, byzantine: 1, sets: FIXED },
  { views: 2, blocks: 1, byzantine: 1, sets: FIXED },
  { views: 2, blocks: 1, byzantine: 2, sets: FIXED },
  { views: 2, blocks: 3, claims: true, sets: [[0], [1]] },
  { ...PAIR, views: 3, blocks: 2, begin: PAIR_COMMITS },
];
export const FAST_RUNS: readonly Bounds[] = [
  LARGE,
  { views: 5, blocks: 7, byzantine: 1, claims: true, sets: FIXED },
  { ...CHANGE, blocks: 5, begin: committed("0.1ap", 0, 2) },
  FORMER,
  { ...PAIR, views: 7, begin: PAIR_COMMITS },
  { ...TRIO, byzantine: 2, begin: PAIR_COMMITS },
];

/** Minutes. */
export const WHOLE: readonly Bounds[] = [
  ...FAST,
  { views: 1, blocks: 3, byzantine: 1, sets: FIXED },
  { views: 2, blocks: 2, byzantine: 1, sets: FIXED },
  { views: 2, blocks: 2, byzantine: 2, sets: FIXED },
  { views: 3, blocks: 3, claims: true, sets: [[0], [1]] },
  { ...PAIR, blocks: 2 },
  { ...TRIO, views: 3, blocks: 2, losses: 1, byzantine: 2 },
];
export const RUNS: readonly Bounds[] = [
  ...FAST_RUNS,
  CHANGE,
  { ...CHANGE, sets: [...FIXED, [4]] },
  { ...FORMER, views: 6, blocks: 6 },
  { ...TRIO, views: 7, losses: 3 },
];

/** The steps by which these honest producers commit a block. */
function committed(block: string, ...producers: readonly number[]): string[] {
  const votes = ["prepares", "commits"].flatMap((vote) => producers.map((i) => `${i} ${vote} ${block}`));
  return [`block ${block}`, ...votes];
}
