/**
 * Finds the last block of a stopped chain, and the state after it.
 *
 * The last block is the one from which the consensus engine would continue [S1, B7], according to a stopped node's
 * data. It may be above that node's irreversible height, because other nodes may have committed later blocks, and users
 * may rely on those blocks.
 */
import type { Application, StateView } from "../../chain/execution/application.ts";
import { type BlockNode, listBranch } from "../../chain/blockNode.ts";
import { makeGenesisBlock } from "../../chain/genesisBlock.ts";
import { type BlockRef, isRankGreater, toBlockRef } from "../../chain/block/header.ts";
import { EXECUTION_DIFFERS, Ledger } from "../../chain/ledger.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import type { ProducerLookup, ProducerSets } from "../../chain/producers/producerSets.ts";
import type { StateChange } from "../../chain/state/state.ts";
import type { Versions } from "../../chain/versions.ts";
import { decodeVoteRecord, findEngineAboveHeight } from "../../consensus/engines/engineChange.ts";
import { isTimestampFarAhead } from "../../consensus/sync/stream/uncommittedBlockQuota.ts";
import { createEngineAdapter, getGenesisEngineEra } from "../../consensus/engines/engineAdapters.ts";
import { getRecordStatus } from "../../consensus/record/recordStatus.ts";
import { RestoreError } from "../../consensus/replica/restoreState.ts";
import { readDocumentState } from "../application/documents/documentState.ts";
import type { NodeDirectory } from "../directory/nodeDirectory.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { OperatorBlocklist, REJECTED_BLOCKS } from "../directory/operatorBlocklist.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { NodeDatabases } from "../node/disk/nodeDatabases.ts";
import { describeRebuild, rebuildState } from "../node/disk/rebuildState.ts";
import { type RestoredState, restoreFromDisk } from "../node/disk/restoreFromDisk.ts";
import { decodeStoredBlock } from "../storage/chain/storedBlocks.ts";
import type { ChainReader } from "../storage/chain/chainReader.ts";
import type { StorageError } from "../storage/types.ts";
import { SILENT } from "../system/logging.ts";

/** The last block of the old chain, as a node knows it. */
export interface LastBlock {
  readonly height: number;
  readonly view: number;
  readonly id: string;
  readonly time: number;
  /** Number of blocks up to this one for which the node has no stored proof of irreversibility. */
  readonly uncommitted: number;
  /** Number of stored blocks above this one or on other branches. The new chain does not contain them. */
  readonly unproven: number;
  /** Producer sets that vote on the next block. */
  readonly sets: ProducerSets;
  /** The rules version and application version with which the block was executed. */
  readonly versions: Versions;
  /** Messages about damage in the node's databases. */
  readonly damaged: readonly string[];
  readonly producers: readonly ProducerEntry[];
  /** Whether an operation has ever attached a private document. */
  readonly hasDocuments: boolean;
}

/** Receives what a long step is doing, such as "writes genesis.state: 12 MB". */
export type OnRecoveryProgress = (doing: string) => void;

/**
 * Reads the old chain's last block; undefined if it has only block 0. Rejects with a StorageError or a RestoreError.
 */
export async function readLastBlock(
  node: NodeDirectory,
  application: Application,
  onProgress: OnRecoveryProgress,
): Promise<LastBlock | undefined> {
  const directory = ChainDirectory.open(node.dir);
  const [sets, producers] = [directory.getNextProducerSets(), directory.listProducers()];
  directory.close();
  return withStateAfterLastBlock(
    node,
    application,
    onProgress,
    ({ last, versions, uncommitted, leftOut, damaged, view }) => {
      const { height, id } = last;
      if (height === 0) return undefined;
      const { time } = last.block.header;
      return {
        height,
        view: last.view,
        id,
        time,
        uncommitted: uncommitted.length,
        unproven: leftOut,
        sets,
        versions,
        producers,
        damaged,
        hasDocuments: readDocumentState(view).readLastChange() > 0,
      };
    },
  );
}

/** The chain of a stopped node, executed up to its last block. */
export interface LastState {
  readonly last: BlockNode;
  readonly versions: Versions;
  /** Blocks up to `last` that are not proven irreversible, oldest first. */
  readonly uncommitted: readonly BlockNode[];
  /** Number of blocks above `last` or on other branches. */
  readonly leftOut: number;
  /** Changes that the uncommitted blocks make to the state in state.db. */
  readonly changes: readonly StateChange[];
  /** The state after `last`. */
  readonly view: StateView;
  readonly chain: ChainReader;
  /** Messages about damage in the node's databases. */
  readonly damaged: readonly string[];
}

/** Runs `use` while the databases are open. The caller holds the directory's lock. Rejects with a StorageError or RestoreError. */
export async function withStateAfterLastBlock<T>(
  { dir, genesis: file }: Pick<NodeDirectory, "dir" | "genesis">,
  application: Application,
  onProgress: OnRecoveryProgress,
  use: (state: LastState) => T,
): Promise<T> {
  const genesis = toGenesis(file);
  await rebuildState(dir, genesis, application, SILENT, (bytes) => onProgress(describeRebuild(bytes)));
  let failure: StorageError | undefined;
  const failed = (error: StorageError): void => void (failure ??= error);
  await using databases = await NodeDatabases.open(
    { dir, chainId: genesis.chainId, index: false },
    { onFatalError: failed },
    SILENT,
  );
  const { chain, derived } = databases;
  const damaged: string[] = [];
  const log = {
    ...SILENT,
    write: (level: string, layer: string, text: string) =>
      level === "error" && layer === "storage" && damaged.push(text),
  };
  const restored = await restoreFromDisk(genesis, application, databases, log, {
    onProgress,
    checksWholeState: true,
  });
  const { height } = restored.oldest.block.header;
  if (derived.readAppliedHeight() !== height) throw failure ?? new Error(`the state is not that of block ${height}`);
  const lookup: ProducerLookup = {
    findProducerSets: (hash, at) => ledger.producerSets.findProducerSets(hash, at),
    isProducer: (key) => ledger.isProducer(key),
    listSetsInForce: () => ledger.producerSets.inForce,
  };
  const genesisId = makeGenesisBlock(genesis, application).block.id;
  const { producerSets } = restored.oldest;
  const refAt = (at: number): BlockRef | undefined => {
    const stored = chain.reader.readBlockAt(at);
    return stored && toBlockRef({ ...decodeStoredBlock(chain.reader.file, stored).header, id: stored.id });
  };
  const adapter = createEngineAdapter(
    genesis,
    genesisId,
    lookup,
    findEngineAboveHeight(height, getGenesisEngineEra(genesis, genesisId), producerSets, refAt),
  );
  const rejected = OperatorBlocklist.open(REJECTED_BLOCKS, dir).ids;
  const ledger: Ledger = new Ledger(restored.execution, restored.oldest, adapter.headerRule, rejected);
  for (const block of restored.blocks) ledger.add(block, isTimestampFarAhead);
  const certified = adapter.trustsProducers ? undefined : findHighestCertifiedBlock(ledger, restored);
  if (certified !== undefined) ledger.restrictForkChoice(certified, true);
  while (ledger.executeBlocks(Number.POSITIVE_INFINITY).more);
  const last = ledger.head;
  assertNoDivergentResult(certified === undefined ? [...ledger.listNodes()] : [certified], last);
  const uncommitted = listBranch(ledger.oldest, last);
  const undos = uncommitted.flatMap(({ execution }) => execution?.undo ?? []);
  return use({
    last,
    versions: ledger.state.getVersionsAt("head"),
    uncommitted,
    leftOut: restored.blocks.length - uncommitted.length,
    changes: restored.execution.state.computeNetChanges(undos, [], last.height),
    view: {
      get: (key) => ledger.state.read(key, "head"),
      range: (start, end, limit) => ledger.state.readRange(start, end, limit, "head"),
    },
    chain: chain.reader,
    damaged,
  });
}

/**
 * Throws RestoreError if a block that ranks above `last` has a different execution result on this node. That block may
 * be irreversible, which would mean that this node's application is wrong.
 */
function assertNoDivergentResult(nodes: readonly BlockNode[], last: BlockNode): void {
  for (const node of nodes) {
    if (node.invalid === undefined || !isRankGreater(node, last)) continue;
    let first: BlockNode | undefined = node;
    while (first?.invalid?.code === "ANCESTOR_INVALID") first = first.parent;
    if (first?.invalid?.code !== EXECUTION_DIFFERS) continue;
    const { height, id } = first;
    const what = `block ${height} ${id} has another result here, and might be irreversible`;
    const remedy =
      "install the application that the other nodes ran; if the block was never committed, list it in " +
      `${REJECTED_BLOCKS.file}`;
    throw new RestoreError("REPLAY_DIFFERS", height, `${what}: ${remedy}`);
  }
}

/**
 * Returns the block of the highest quorum certificate in the BFT vote record. All irreversible blocks are on its
 * branch.
 */
function findHighestCertifiedBlock(ledger: Ledger, { record }: RestoredState): BlockNode | undefined {
  const decoded = record && decodeVoteRecord(record);
  const content = decoded?.ok && decoded.value.engine === "bft" ? decoded.value.content : undefined;
  // A vote record that replaced a lost record may lack the highest certificate. Returns undefined then, so that the
  // caller uses the best block.
  if (content === undefined || getRecordStatus(content) === "lost" || content.highQc.view < (content.unknownUpTo ?? 0))
    return undefined;
  return ledger.get(content.highQc.id) ?? ledger.oldest;
}
