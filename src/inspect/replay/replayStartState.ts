/** Prepares the base of a replay: the genesis, a snapshot that producers have signed, or the checkpoint of an audit. */
import type { Block } from "../../../chain/block/block.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import type { StoredBlock } from "../../../chain/storedRecords.ts";
import { FIRST_STATE_FILE, type OnStateRead } from "../../directory/genesisStateFile.ts";
import { importGenesisState } from "../../node/disk/rebuildState.ts";
import { createSnapshotVerifier, installRecords } from "../../snapshot/installSnapshot.ts";
import { SignedSnapshotVerifier } from "../../snapshot/snapshotVerifier.ts";
import { SnapshotError, type SnapshotRecord } from "../../snapshot/snapshotFile.ts";
import { ChainReader } from "../../storage/chain/chainReader.ts";
import { createChainDatabase } from "../../storage/chain/chainSchema.ts";
import { decodeStoredBlock, decodeStoredProducerSets, readPrunedIdsSummary } from "../../storage/chain/storedBlocks.ts";
import { explainScratchError, makeLockedScratchDir, removeScratchDir } from "../scratchDirs.ts";
import { ResumableAudit, AuditError } from "./resumableAudit.ts";
import type { ReplayAnchor, ChainStart } from "./chainVerifier.ts";
import { fromTrustedHex } from "../../../base/bytes.ts";
import { type PrunedIdsSummary, extendPrunedIdsSummary } from "../../../chain/history/historyTree.ts";

interface ChainDefinition {
  readonly genesis: Genesis;
  readonly application: Application;
}

export interface ReplayBaseOptions extends ChainDefinition {
  /** File with the initial state, if the genesis references one. */
  readonly firstState?: string | undefined;
  /** The state on which blocks are executed; "none": they are checked without execution. Default: "genesis". */
  readonly state?: "genesis" | "none" | AsyncIterableIterator<SnapshotRecord> | undefined;
  /**
   * Target directory for state, receipts and index; its chain.db must have no blocks. Default: a temporary directory.
   * With an audit, they go to the audit's folder instead.
   */
  readonly dir?: string | undefined;
  /** The folder of an audit. Its checkpoint, if it has one, takes the place of `state`. */
  readonly audit?: string | undefined;
  /** See {@link ResumableAudit.open}. */
  readonly gapEnd?: number | undefined;
  readonly onStateRead?: OnStateRead;
}

export interface ReplayBase extends ChainDefinition {
  /** The directory with state.db; undefined: nothing is executed. */
  readonly dir: string | undefined;
  readonly keepsReceipts?: boolean;
  /** The block up to which state.db has been executed; undefined for block 0. */
  readonly anchor?: ReplayAnchor | undefined;
  /**
   * The start of verification, if that is below the `anchor` block or there is none. Blocks up to `anchor` are not
   * executed.
   */
  readonly start?: ChainStart | undefined;
  readonly audit?: ResumableAudit | undefined;
}

/**
 * Prepares the starting state of a replay, runs `use`, and cleans up. Rejects with an AuditError, a SnapshotError or a
 * StorageError.
 */
export async function withReplayStartState<T>(
  options: ReplayBaseOptions,
  use: (base: ReplayBase) => Promise<T>,
): Promise<T> {
  const { genesis, application, state = "genesis", firstState = FIRST_STATE_FILE, onStateRead } = options;
  const audit = options.audit === undefined ? undefined : ResumableAudit.open(options.audit, genesis, options.gapEnd);
  const base = { genesis, application, audit, keepsReceipts: options.dir !== undefined };
  let scratch: string | undefined;
  const isTemporary = (options.dir ?? options.audit) === undefined;
  try {
    if (audit?.anchor !== undefined) return await use({ ...base, dir: audit.stateDir, anchor: audit.anchor });
    if (state === "none") {
      if (audit === undefined) return await use({ ...base, dir: undefined });
      throw new AuditError("an audit begins with block 1 or a signed snapshot; use a node or backup that has one");
    }
    const dir = audit?.stateDir ?? options.dir ?? (scratch = makeLockedScratchDir("cairn-verify-"));
    if (state === "genesis") {
      await importGenesisState(dir, genesis, application, firstState, onStateRead);
      return await use({ ...base, dir });
    }
    if (options.dir === undefined) createChainDatabase(dir, { chainId: genesis.chainId });
    const check = await createSnapshotVerifier(state, () => application);
    // Requires a quorum-signed snapshot, since nothing else proves that its producer sets and code belong to this
    // chain.
    if (!(check instanceof SignedSnapshotVerifier) || check.genesis.chainId !== genesis.chainId)
      throw new SnapshotError("the producers of this chain have not signed it");
    await installRecords(dir, check, state, application, () => onStateRead?.(check.stateBytes));
    const anchor = readSnapshotAnchor(dir, genesis, check);
    audit?.beginAfterSnapshot(anchor);
    return await use({ ...base, dir, anchor });
  } catch (error) {
    throw (isTemporary && explainScratchError(error)) || error;
  } finally {
    audit?.close();
    if (scratch !== undefined) removeScratchDir(scratch);
  }
}

function readSnapshotAnchor(dir: string, genesis: Genesis, { signers, height }: SignedSnapshotVerifier): ReplayAnchor {
  using chain = ChainReader.open(dir, genesis.chainId);
  const firstHeight = chain.readFirstHeight() ?? 1;
  const ids = chain.readIdsFrom(firstHeight, height - firstHeight).map((id) => fromTrustedHex(id));
  const [block] = readBlocks(dir, height, height);
  return {
    block: block as Block,
    frontier: extendPrunedIdsSummary(readPrunedIdsSummary(chain) as PrunedIdsSummary, ids).frontier,
    producerSets: decodeStoredProducerSets(chain.file, genesis, chain.readProducerSets()),
    certifiedHeight: height,
    signers: signers.map(({ key }) => key),
    checks: [{ kind: "snapshot", from: height, to: height }],
    readRecentBlocks: () => readBlocks(dir, firstHeight, height),
  };
}

function* readBlocks(dir: string, from: number, to: number): Generator<Block, void, undefined> {
  using chain = ChainReader.open(dir);
  for (let height = from; height <= to; height++)
    yield decodeStoredBlock(chain.file, chain.readBlockAt(height) as StoredBlock);
}
