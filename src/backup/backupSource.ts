/** The node that is backed up, and how its directory is read. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { toBase64Url } from "../../base/base64url.ts";
import type { Packed } from "../application/loading/packedFile.ts";
import { findCode } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { FIRST_STATE_FILE } from "../directory/firstStateFile.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { nodeWithin } from "../directory/nodeWithin.ts";
import { refuseForeignFile } from "../inspect/chainDirectory.ts";
import type { ReadBlock } from "../inspect/exportChain.ts";
import type { SnapshotRecord } from "../snapshot/snapshotFile.ts";
import { bestSnapshot } from "../snapshot/takeSnapshot.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { STORE_EVERY_MS } from "../storage/chain/chainStore.ts";
import { journalsOf } from "../storage/chain/journal.ts";
import { replayJournalIfPossible } from "../storage/chain/journalReplay.ts";
import { decodeStored } from "../storage/chain/storedBlocks.ts";
import { StorageError } from "../storage/types.ts";
import type { Manifest } from "./backupFolder.ts";
import { listSegments } from "../storage/archive.ts";
import type { HeightRange } from "../../chain/history/heightRanges.ts";

export interface BackupSource {
  /** The directory or URL, for messages. */
  readonly name: string;
  readonly genesis: GenesisFile;
  /** File with the first state, if the genesis names one. It may be missing. */
  readonly firstState: string | undefined;
  /** Height from which on the node has every block; 1 if it has all blocks. */
  readonly firstHeight: number;
  /** Older blocks in the archive of the node, each range of which is a source of its own. */
  readonly archived?: readonly HeightRange[] | undefined;
  readonly irreversibleHeight: number;
  /** Number of blocks above the irreversible one in the directory of a node that does not run. */
  readonly uncommitted?: number;
  /** True for the directory of a node that runs. It does not show whether the node is current. */
  readonly isRunning?: boolean;
  readonly evidence: Manifest["evidence"];
  /** Irreversible blocks from a height on. The blocks end early if one is missing. */
  blocks(from: number): AsyncIterable<ReadBlock> | Iterable<ReadBlock>;
  /** The newest snapshot that producers have signed, or else the present state. */
  snapshot(): AsyncIterable<SnapshotRecord>;
  /** A packed application by its hash; undefined if the node does not have it. */
  code(hash: string): Promise<Packed | undefined>;
  close(): void;
}

/** Opens the directory of a node that runs, is stopped or has crashed. No application is needed. Throws StorageError. */
export async function directorySource(dir: string): Promise<BackupSource> {
  const file = join(dir, NODE_FILES.genesis);
  const genesis = readGenesisFile(file);
  if (!genesis.ok) throw new StorageError("CANNOT_OPEN", file, genesis.error.message + (nodeWithin(dir) ?? ""));
  refuseForeignFile(join(dir, "chain.db"));
  replayJournalIfPossible(dir, genesis.value.chainId);
  // A running node has its newest writes only in its journal, for a moment.
  const isRunning = journalsOf(dir).length > 0;
  if (isRunning) await sleep(2 * STORE_EVERY_MS);
  const chain = ChainReader.open(dir, genesis.value.chainId);
  try {
    // From here on, the blocks stay for this reader, even if the node deletes them.
    chain.hold();
    const { firstHeight = 1, irreversible } = chain.meta();
    const irreversibleHeight = irreversible?.height ?? 0;
    const firstState = join(dir, FIRST_STATE_FILE);
    return {
      name: dir,
      genesis: genesis.value,
      firstState: existsSync(firstState) ? firstState : undefined,
      firstHeight,
      archived: listSegments(dir),
      irreversibleHeight,
      isRunning,
      uncommitted: isRunning ? 0 : [...chain.blocksAbove(irreversibleHeight)].length,
      evidence: chain.evidence().map(({ producer, kind, bytes }) => ({ producer, kind, evidence: toBase64Url(bytes) })),
      *blocks(from) {
        for (let height = from; height <= irreversibleHeight; height++) {
          const stored = chain.byHeight(height);
          if (stored === undefined) return;
          yield { block: decodeStored(chain.file, stored), certificate: chain.certificateFor(height)?.certificate };
        }
      },
      snapshot: () => bestSnapshot(dir),
      code: async (hash) => findCode(dir, hash),
      close: () => chain.close(),
    };
  } catch (error) {
    chain.close();
    throw error;
  }
}
