/**
 * Replays consecutive blocks of a backup or an export. A restore or an import also stores the blocks and their
 * execution results.
 *
 * A block counts as irreversible only if it or a later block has a certificate, as on a node [S9], or if the user
 * trusts a later block. The remaining blocks are also verified, but stored as uncommitted.
 */
import type { Block } from "../../chain/block/block.ts";
import type { Application } from "../../chain/execution/application.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../chain/producers/producerChange.ts";
import type { StoredEvidence, StoredSets } from "../../chain/storedRecords.ts";
import { type GenesisFile, toGenesis } from "../directory/genesisFile.ts";
import { checkStoredEvidence } from "../inspect/chainRowChecks.ts";
import type { LoadedBlock } from "../inspect/exportChain.ts";
import { type Check, type StateProgress, type VerifiedCounts, FaultFound } from "../inspect/verificationReport.ts";
import { findProducerEntry } from "../../chain/producers/governedSettings.ts";
import { getMatchingCertificate } from "./blockCertificates.ts";
import { RestoredChainWriter } from "./restoredChainWriter.ts";
import type { Frontier } from "../../chain/history/merkle.ts";
import { type ReplayBase, withReplayStartState } from "../inspect/replay/replayStartState.ts";
import { type BlockStreamReader, type ChainReplay, replay } from "../inspect/replay/replay.ts";
import { readSnapshot, SnapshotError } from "../snapshot/snapshotFile.ts";
import { decodeStoredProducerSets } from "../storage/chain/storedBlocks.ts";
import { BASE_FILE, createDamageError } from "./backupFolder.ts";

export interface ReplayableLog {
  /** The folder or file, for messages. */
  readonly name: string;
  readonly genesis: GenesisFile;
  readonly application: Application;
  /** Path of the initial-state file, if the genesis references one. */
  readonly firstState: string;
  /** A snapshot that producers have signed, if the log begins with one. */
  readonly base?:
    | { readonly height: number; readonly bytes: AsyncIterable<Uint8Array>; readonly file?: string }
    | undefined;
  /**
   * The Merkle frontier of earlier blocks, and the producer sets, needed if the first block follows neither the genesis
   * nor the snapshot. Only blocks above a snapshot are then executed. The producer sets default to the snapshot's.
   */
  readonly start?: { readonly frontier: Frontier; readonly producerSets?: readonly StoredSets[] } | undefined;
  /** If false, blocks that follow the genesis are verified but not executed. */
  readonly executes?: boolean;
  /**
   * The folder in which an earlier verification saved its progress. That checkpoint overrides `base` and `start`,
   * unless it is below both.
   */
  readonly audit?: string | undefined;
  readonly blocks: AsyncIterable<LoadedBlock> | BlockStreamReader;
  /** A block that a signed snapshot proves irreversible. */
  readonly proven?: ReplayableLog["trusted"];
  readonly evidence: readonly StoredEvidence[];
  /** A block that the user trusts. The replay fails unless the log contains it. */
  readonly trusted: { readonly height: number; readonly id: string } | undefined;
  /**
   * Whether to tolerate an invalid producer signature on an irreversible block. Backups do, because their files are
   * immutable and may be the only copy. Default false.
   */
  readonly mayBeSpoiled?: boolean;
  /** Called after the last block, while its state can be read. */
  readonly onEnd?: ((run: ChainReplay) => Promise<void>) | undefined;
  /** Memory limit for blocks that wait for a certificate. The default is {@link WAITING_MAX_BYTES}. */
  readonly waitingMaxBytes?: number;
}

export interface ReplayResult extends VerifiedCounts {
  readonly checks: readonly Check[];
  /** Id and time of the newest block, whose height is `blocks`. */
  readonly id: string;
  readonly time: number;
  /** Height up to which the replayed blocks are proven irreversible. */
  readonly irreversibleHeight: number;
  readonly evidence: number;
  /** Irreversible blocks whose producer's signature is wrong: how many, and the lowest height. Absent if there are none. */
  readonly spoiled?: { readonly blocks: number; readonly firstHeight: number };
  /** Producers that signed a certificate. The name of a former producer may be empty. */
  readonly signers: readonly { readonly key: string; readonly name: string }[];
}

/** Maximum bytes of blocks that wait in memory for a proof that they are irreversible. */
const WAITING_MAX_BYTES = 32 * 1024 * 1024;
/** Approximate memory of a block besides its body. */
const BLOCK_OVERHEAD_BYTES = 2_048;

/**
 * Verifies and replays a log. Rejects with FaultFound at the first fault, with a StorageError, or with an error of the
 * block source.
 * @param dir receives the databases, and must have a chain.db without blocks; if undefined, nothing is stored
 */
export async function replayLog(
  log: ReplayableLog,
  dir: string | undefined,
  onProgress: (progress: VerifiedCounts | StateProgress) => void,
): Promise<ReplayResult> {
  const { application, firstState, audit, base: snapshot, start, executes = start === undefined } = log;
  const genesis = toGenesis(log.genesis);
  const state = snapshot ? readSnapshot(snapshot.bytes) : executes ? "genesis" : "none";
  const gapEnd = snapshot && Math.min(snapshot.height, (start?.frontier.size ?? Number.POSITIVE_INFINITY) - 1);
  const onStateRead = (stateBytes: number): void => onProgress({ stateBytes });
  return withReplayStartState({ genesis, application, firstState, state, dir, audit, gapEnd, onStateRead }, (base) => {
    if (start === undefined || base.audit?.anchor !== undefined) return replayBlocks(log, base, dir, onProgress);
    const { frontier } = start;
    const producerSets =
      base.anchor?.producerSets ?? decodeStoredProducerSets(log.name, genesis, start.producerSets ?? []);
    const isBelow = frontier.size <= (base.anchor?.block.header.height ?? frontier.size);
    return replayBlocks(
      log,
      isBelow ? { ...base, start: { height: frontier.size, frontier, producerSets } } : base,
      dir,
      onProgress,
    );
  }).catch((error: unknown) => {
    throw error instanceof SnapshotError
      ? createDamageError(snapshot?.file ?? `${log.name}/${BASE_FILE}`, error.message)
      : error;
  });
}

async function replayBlocks(
  log: ReplayableLog,
  base: ReplayBase,
  dir: string | undefined,
  onProgress: (counts: VerifiedCounts) => void,
): Promise<ReplayResult> {
  const lowest = base.start?.height ?? base.anchor?.block.header.height ?? 0;
  if (log.trusted !== undefined && log.trusted.height < lowest)
    throw new FaultFound("chain row", `the blocks begin after the trusted block ${log.trusted.height}`, {
      height: lowest,
    });
  const chain = dir === undefined ? undefined : new RestoredChainWriter(dir, base.audit !== undefined);
  const uncommitted: LoadedBlock[] = [];
  let spoiled: ReplayResult["spoiled"];
  let end!: Omit<ReplayResult, keyof VerifiedCounts | "checks">;
  const onSpoiled = (height: number): void => {
    spoiled = { blocks: (spoiled?.blocks ?? 0) + 1, firstHeight: Math.min(spoiled?.firstHeight ?? height, height) };
  };
  const { ok: _, ...report } = await replay(base, (from) => readCommittedBlocks(log, base, from, uncommitted), {
    onSpoiled: log.mayBeSpoiled === true ? onSpoiled : undefined,
    onStart: ({ verifier }) => assertMatchesTrustedBlock(log, verifier.block),
    onBlock({ verifier }, { block, certificate }) {
      assertMatchesTrustedBlock(log, block);
      chain?.writeIrreversible(verifier, certificate);
      onProgress(verifier.counts);
    },
    onCheckpoint: () => chain?.commit(),
    async onEnd(replay) {
      const { verifier, reexecutor } = replay;
      const irreversibleHeight = verifier.height;
      for (const read of uncommitted) await replay.add(read, false);
      const { id, header } = verifier.block;
      for (const { height } of listTrustedBlocks(log))
        if (height > header.height)
          throw new FaultFound("chain row", `the blocks end before the trusted block ${height}`, {
            height: header.height,
          });
      const evidenceRows = () => log.evidence.map((piece) => ({ ...piece, isIntact: true }));
      const evidence = checkStoredEvidence({ file: log.name, readEvidenceRows: evidenceRows }, verifier.adapter);
      chain?.finish(
        irreversibleHeight,
        uncommitted.map(({ block }) => block),
        log.evidence,
      );
      const record = readProducerSetRecord(reexecutor?.read(PRODUCER_SET_KEY));
      const signers = [...verifier.signers].map((key) => ({
        key,
        name: findProducerEntry(key, record, log.genesis).name,
      }));
      end = { id, time: header.time, irreversibleHeight, evidence, signers };
      await log.onEnd?.(replay);
    },
  }).finally(() => chain?.close());
  return { ...report, ...end, ...(spoiled && { spoiled }) };
}

function listTrustedBlocks({ trusted, proven }: ReplayableLog): NonNullable<ReplayableLog["trusted"]>[] {
  return [trusted, proven].filter((each) => each !== undefined);
}

function assertMatchesTrustedBlock(log: ReplayableLog, { id, header: { height } }: Block): void {
  for (const trusted of listTrustedBlocks(log))
    if (trusted.height === height && trusted.id !== id)
      throw new FaultFound("block id", "it is not the trusted block", { height, expected: trusted.id, found: id });
}

/**
 * Yields each block once a certificate or a trusted block marks it irreversible; the verifier checks that claim later.
 * A node that caught up has long runs without certificates, so blocks are also yielded when the buffer is full. Throws
 * if no later proof covers those blocks.
 * @param waiting receives the blocks that were not yielded
 */
async function* readCommittedBlocks(
  log: ReplayableLog,
  { anchor }: ReplayBase,
  from: number,
  waiting: LoadedBlock[],
): AsyncGenerator<LoadedBlock, void, undefined> {
  const { blocks, waitingMaxBytes = WAITING_MAX_BYTES } = log;
  const countBytes = ({ block, receipts }: LoadedBlock): number =>
    block.body.length + (receipts?.length ?? 0) + BLOCK_OVERHEAD_BYTES;
  // Start at the checkpoint's height: an earlier verification may have stopped at blocks that still need a later
  // certificate.
  let passed = anchor?.block.header.height ?? 0;
  let proven = Math.max(anchor?.certifiedHeight ?? 0, ...listTrustedBlocks(log).map(({ height }) => height));
  let bytes = 0;
  let isFirst = true;
  for await (const read of typeof blocks === "function" ? blocks(from) : blocks) {
    const { block } = read;
    const { height, irreversibleHeight } = block.header;
    if (height === 0 || (isFirst && height < from)) continue; // Block 0 is derived from the genesis.
    if (isFirst && height > 1 && from === 1 && anchor === undefined) {
      const detail = "the blocks begin here, and a node is made from all blocks from height 1 on";
      throw new FaultFound("chain row", detail, { height });
    }
    isFirst = false;
    const certificate = getMatchingCertificate(read);
    if (block.proof !== undefined) proven = Math.max(proven, irreversibleHeight);
    if (certificate !== undefined) proven = Math.max(proven, height);
    waiting.push({ ...read, certificate });
    bytes += countBytes(read);
    for (let first = waiting[0]; first !== undefined; first = waiting[0]) {
      if (first.block.header.height > proven && bytes <= waitingMaxBytes) break;
      waiting.shift();
      bytes -= countBytes(first);
      passed = Math.max(passed, first.block.header.height);
      yield first;
    }
  }
  if (passed <= proven || isFirst) return;
  const remedy = "name the last block with --trust HEIGHT:ID, if a node that you trust shows it as irreversible";
  throw new FaultFound("certificate", `no certificate covers this block and the many after it; ${remedy}`, {
    height: proven + 1,
  });
}
