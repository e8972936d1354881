/** Opens the state of a backup, a snapshot file or a node's directory, and changes none of them. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { isNodeDirectory } from "../../directory/findApplication.ts";
import { makeLockedScratchDir, removeScratchDir } from "../../inspect/scratchDirs.ts";
import { openStoredChain, type StoredChain } from "../../recovery/chainCopy.ts";
import { Failure } from "../../system/failure.ts";
import { restoreBackupState } from "../backup/restore.ts";
import { restoreSnapshotFile } from "../backup/snapshot.ts";

/** Runs `use` on the state of a source. A backup or a snapshot is restored into a temporary directory for that time. */
export async function withCopySource<T>(source: string, use: (chain: StoredChain) => Promise<T> | T): Promise<T> {
  if (!existsSync(source))
    throw new Failure("unavailable", `--from ${source}: there is no such backup, snapshot file or node's directory`);
  const scratch = isNodeDirectory(source) ? undefined : makeLockedScratchDir("cairn-copy-");
  using cleanup = new DisposableStack();
  if (scratch !== undefined) cleanup.adopt(scratch, removeScratchDir);
  const dir = scratch === undefined ? source : join(scratch, "node");
  if (scratch !== undefined) await restore(source, dir);
  const chain = openStoredChain(dir, scratch !== undefined);
  cleanup.use(chain.state);
  return await use(chain);
}

async function restore(source: string, dir: string): Promise<void> {
  const kind = statSync(source).isDirectory() ? "backup" : "snapshot";
  try {
    await (kind === "backup" ? restoreBackupState : restoreSnapshotFile)(source, dir);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    // The advice of a restore names flags that only its own command has.
    const remedy = `Run cairn ${kind} restore, and give its new directory to --from. That command says`;
    throw new Failure(
      "unavailable",
      `--from ${source}: it cannot be restored as a ${kind}. ${remedy}:\n${error.message}`,
    );
  }
}
