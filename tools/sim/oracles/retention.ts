/** Checks that a node deletes only the blocks that its retention setting allows it to delete. */
import { findRangeContaining, listGaps } from "../../../chain/history/heightRanges.ts";
import { RuleBroken } from "../violation.ts";
import type { ChainDisk } from "../world/disk.ts";

/**
 * Runs `change`, which modifies a node's disk, and checks that it deletes no block that must be retained.
 * @param keepBlocks number of newest blocks to retain; undefined: all
 */
export function checkRetention(
  node: { readonly index: number; readonly disk: ChainDisk },
  keepBlocks: number | undefined,
  change: () => void,
): void {
  const { firstHeight, archived, irreversibleHeight } = node.disk;
  change();
  const { disk, index } = node;
  if (disk.firstHeight === firstHeight && disk.archived === archived) return;
  const held = [...archived, { from: firstHeight, to: irreversibleHeight }];
  const lowest = keepBlocks === undefined ? 1 : disk.irreversibleHeight - keepBlocks + 1;
  for (const { from, to } of listGaps(disk.firstHeight, disk.archived))
    for (let height = Math.max(from, lowest); height <= to; height++) {
      if (findRangeContaining(held, height) === undefined) continue;
      const detail = `node ${index} keeps ${keepBlocks ?? "all"} blocks, and has deleted block ${height} at height ${disk.irreversibleHeight}`;
      throw new RuleBroken("snapshots", "a node keeps the blocks that its settings say to keep", detail, [index]);
    }
}
