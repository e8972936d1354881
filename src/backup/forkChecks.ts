/** Makes sure that a node and a backup have the same history, as far as their hashes overlap. All checks throw BackupError. */
import { equalBytes } from "../../base/bytes.ts";
import type { PrunedIdsSummary } from "../../chain/history/historyTree.ts";
import { type Frontier, hashNode } from "../../chain/history/merkle.ts";
import { BackupError } from "./backupFolder.ts";
import type { BackupRun } from "./backupRun.ts";

export function requireSameBlock({ source }: BackupRun, height: number, own: string, found: string): void {
  if (own !== found) throw createForkError(`block ${height} is ${own} in the backup, and ${found} on ${source.name}`);
}

/**
 * Throws if two frontiers of the Merkle tree over block ids disagree on a subtree that both contain. If they have no
 * subtree in common, the later frontier's first peak is recomputed from the earlier one's with block 0's Merkle path.
 * Either way, over half of the earlier blocks are compared.
 */
export function requireSameHistory(
  { source }: BackupRun,
  earlier: Frontier,
  { frontier, genesisPath }: Pick<PrunedIdsSummary, "frontier"> & Partial<PrunedIdsSummary>,
): void {
  const [bits, laterBits] = [earlier.size.toString(2), frontier.size.toString(2)];
  const expected: Uint8Array[] = [];
  if (bits.length === laterBits.length) {
    for (let at = 0; at < bits.length && bits[at] === laterBits[at]; at++)
      if (bits[at] === "1") expected.push(earlier.peaks[expected.length] as Uint8Array);
  } else if (genesisPath !== undefined && bits.length < laterBits.length)
    expected.push(
      genesisPath.slice(bits.length - 1).reduce((left, right) => hashNode(left, right), earlier.peaks[0] as Uint8Array),
    );
  if (!expected.every((peak, at) => equalBytes(peak, frontier.peaks[at] as Uint8Array)))
    throw createForkError(`the blocks up to ${earlier.size - 1} are others in the backup than on ${source.name}`);
}

function createForkError(why: string): BackupError {
  return new BackupError(`${why}: they are on different forks. Keep this backup, and compare both with other nodes`);
}
