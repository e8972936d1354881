/**
 * A Map or Set that short-lived objects pass through is replaced by a copy now and then. V8 links each outgrown hash
 * table to its successor. Once one is in the old generation, all later ones and their deleted entries follow it there,
 * and only a full garbage collection frees them. A copy ends that chain, which saves almost a fifth of the CPU time
 * of a plain write.
 */

/** Number of entries that may be copied for each deleted one. */
const COPIES_MAX = 4;

/** Whether a copy costs little beside the deletions that have just been made. An empty copy counts as a few entries. */
export function isWorthRenewing({ size }: { readonly size: number }, deleted: number): boolean {
  return size < COPIES_MAX * (deleted - 1);
}
