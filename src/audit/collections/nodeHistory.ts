/** The blocks and past states of a node's directory or URL, from which the proof of a collection is made. */
import { existsSync } from "node:fs";
import { setImmediate as eventLoop } from "node:timers/promises";
import type { ProvableState } from "../../../chain/stateReads.ts";
import { listConfigurations } from "../../../chain/producers/producerSets.ts";
import type { ProvenBlock } from "../../../consensus/proofs/proofs.ts";
import type { StateProof } from "../../../consensus/proofs/stateProof.ts";
import type { BlockAnswer } from "../../api/blocks.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import type { BackupSource } from "../../backup/backupSource.ts";
import { toSingleKeyRange } from "../../client/light/verifiedStateReads.ts";
import { type GenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { FIRST_STATE_FILE } from "../../directory/genesisStateFile.ts";
import type { LoadedBlock } from "../../inspect/exportChain.ts";
import { type ChainReplay, replay } from "../../inspect/replay/replay.ts";
import { withReplayStartState } from "../../inspect/replay/replayStartState.ts";
import type { ChainCode } from "../../inspect/source/chainCode.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { explainMissingBlocks } from "../../inspect/source/missingHistoryMessages.ts";
import { FaultFound, formatFault } from "../../inspect/verificationReport.ts";
import { Failure } from "../../system/failure.ts";

export type ReportProgress = (text: string) => void;

/** Executes the chain up to a block, and calls `onEnd` there. */
type ReplayUpTo = (block: ProvenBlock, onEnd: (run: ChainReplay) => Promise<void>) => Promise<unknown>;

interface ChainDefinition {
  readonly genesis: GenesisFile;
  readonly code: ChainCode;
}

export interface ChainHistory extends ChainDefinition, Pick<ChainSource, "listProducerChangeProofs"> {
  readonly certifiedHeight: number;
  /** Returns a block's time, or a lower bound if the block is missing. The results never decrease with the height. */
  readTime(height: number): Promise<number>;
  proveBlock(height: number): Promise<unknown>;
  /** Lends the state after a block. It does not change while the chain goes on. */
  withStateAfter(block: ProvenBlock, use: (state: ProvableState) => Promise<void>): Promise<void>;
}

export async function openNodeHistory(
  source: ChainSource,
  chain: ChainDefinition,
  replayUpTo: ReplayUpTo,
): Promise<ChainHistory> {
  const { directory } = source;
  // Over HTTP, any proof of the state names the newest certified block.
  const certifiedHeight = directory
    ? directory.pinState()
    : ((await source.getProof({ kind: "key", range: toSingleKeyRange(VERSION_KEY) })) as StateProof).block.height;
  if (certifiedHeight === undefined)
    throw new Failure(
      "refused",
      "no block has a certificate here yet: use a node that has run with its peers, or its backup",
    );
  const firstHeight = await source.getFirstHeight();
  const readBlock = async (height: number): Promise<BlockAnswer> => {
    if (height >= firstHeight) for await (const block of source.listBlocks(height, 1)) return block;
    throw await createPrunedError(source);
  };
  return {
    ...chain,
    certifiedHeight,
    listProducerChangeProofs: () => source.listProducerChangeProofs(),
    readTime: async (height) => (height < firstHeight ? 0 : (await readBlock(height)).header.time),
    proveBlock: async (height) => source.getProof({ kind: "block", id: (await readBlock(height)).id }),
    async withStateAfter(block, use) {
      const stored = directory?.readStateAfter(block.height);
      if (stored?.ok) return use(stored.value);
      directory?.unpinState();
      await replayUpTo(block, async ({ reexecutor }) => {
        if (reexecutor?.hashState() === block.header.stateHash) return use(reexecutor.state);
        throw new Failure(
          "refused",
          `the blocks here do not lead to the state of block ${block.height}: try again, or use another source`,
        );
      });
    },
  };
}

/** Replays a node's blocks from its snapshot or the genesis. The proven state hash makes their signatures needless. */
export function createNodeReplay(
  source: ChainSource,
  files: BackupSource,
  { genesis, code }: ChainDefinition,
  report: ReportProgress,
): ReplayUpTo {
  const { application, fetchCodeForBlock } = code;
  const { snapshotHeight, firstState } = files;
  return async ({ height }, onEnd) => {
    const base = snapshotHeight <= height ? snapshotHeight : 0;
    if ((await source.getFirstHeight()) > base + 1) throw await createPrunedError(source);
    if (base === 0 && genesis.firstState !== undefined && !existsSync(firstState ?? ""))
      throw new Failure(
        "unavailable",
        `the initial state is needed: name a genesis with ${FIRST_STATE_FILE} beside it as --genesis`,
      );
    const snapshot = async function* () {
      report(`reading the snapshot of block ${base}`);
      yield* files.readSnapshot();
    };
    const blocks = async function* (from: number): AsyncGenerator<LoadedBlock, void, undefined> {
      for await (const { block } of from > height ? [] : files.readBlocks({ from, to: height })) {
        report(`executing block ${block.header.height} of ${height}`);
        await fetchCodeForBlock?.(block);
        // Signals are handled only between turns of the event loop.
        await eventLoop();
        yield { block, certificate: undefined };
      }
    };
    const onStart = async ({ verifier }: ChainReplay): Promise<void> => {
      for (const { sets } of verifier.producerSets.slice(-2))
        for (const nextConfiguration of listConfigurations(sets)) await fetchCodeForBlock?.({ nextConfiguration });
    };
    const options = { genesis: toGenesis(genesis), application, firstState, state: base > 0 ? snapshot() : undefined };
    await withReplayStartState(options, (start) =>
      replay(start, blocks, { ignoresSignatures: true, onStart, onEnd }),
    ).catch((error: unknown) => {
      if (!(error instanceof FaultFound)) throw error;
      throw new Failure("refused", `the chain cannot be executed again: ${formatFault(error.fault)}`);
    });
  };
}

async function createPrunedError(source: ChainSource): Promise<Failure> {
  const why = await explainMissingBlocks(source, await source.getFirstHeight());
  return new Failure("refused", `that state needs older blocks, and ${why}. This command also reads a backup's folder`);
}
