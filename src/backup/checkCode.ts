/** Compares a backup's packed applications with those that its chain names. */
import type { Application } from "../../chain/execution/application.ts";
import { findMissingVersionOrCode, getCodeHash } from "../../chain/execution/codeSelection.ts";
import type { SetsFrom } from "../../chain/producers/producerSets.ts";
import { findCode, getCodePath } from "../directory/codeFiles.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { type Backup, listBlockRanges } from "./backupFolder.ts";

export interface LackingCode {
  readonly path: string;
  /** False if the code ran only before the backup's blocks, or if the user has named code that stands in for it. */
  readonly isNeeded: boolean;
}

/**
 * Lists the code that is damaged or missing. A replay does not show that, because it runs only the code of its own
 * blocks, and also finds code beside the genesis, which may be lost with the node.
 * @param named the application that the user has named
 */
export function listLackingCode(
  backup: Backup,
  history: readonly SetsFrom[],
  named: Application | undefined,
): LackingCode[] {
  const { folder, manifest } = backup;
  const genesis = toGenesis(backup.genesis);
  const first = listBlockRanges(manifest)[0]?.from === 1 ? 1 : (manifest.base?.height ?? 0) + 1;
  const lastUses = new Map(
    history.map(({ sets }, at) => [getCodeHash(sets, genesis), { sets, end: history[at + 1]?.from ?? Infinity }]),
  );
  return [...lastUses].flatMap(([hash, { sets, end }]) => {
    if (hash === undefined || findCode(folder, hash) !== undefined) return [];
    const isReplaced = named !== undefined && findMissingVersionOrCode(named, sets, genesis) === undefined;
    return { path: getCodePath(folder, "installed", hash), isNeeded: end > first && !isReplaced };
  });
}
