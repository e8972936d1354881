/**
 * Checks the blocks of a backup or an export from the genesis on, by the verifier of `cairn inspect verify`. For a restore or
 * an import, the blocks and the results of their execution are stored on the way.
 *
 * A block counts as irreversible only if a certificate of it or of a later block says so, as it does for a node [S9], or if the
 * user trusts a later block. The blocks after that are checked, too, and stored as uncommitted blocks.
 */
import type { Block } from "../../chain/block/block.ts";
import type { Application } from "../../chain/execution/application.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../chain/producers/producerChange.ts";
import type { StoredEvidence } from "../../chain/stored.ts";
import { type GenesisFile, toGenesis } from "../directory/genesisFile.ts";
import { checkStoredEvidence } from "../inspect/chainRows.ts";
import { ChainVerifier } from "../inspect/chainVerifier.ts";
import type { ReadBlock } from "../inspect/exportChain.ts";
import { type Counts, FaultFound } from "../inspect/report.ts";
import { producerEntryOf } from "../../chain/producers/governed.ts";
import { fromBase } from "./base.ts";
import { ownCertificate } from "./certifiedBlock.ts";
import { RestoredChain } from "./restoredChain.ts";

export interface Log {
  /** The folder or file, for messages. */
  readonly name: string;
  readonly genesis: GenesisFile;
  readonly application: Application;
  /** File with the first state, if the genesis names one. */
  readonly firstState: string;
  /** A snapshot that producers have signed, if the log begins with one. */
  readonly base?: { readonly height: number; readonly bytes: AsyncIterable<Uint8Array> } | undefined;
  /** Blocks from height 0 or 1 on, or those after the snapshot. */
  readonly blocks: AsyncIterable<ReadBlock>;
  readonly evidence: readonly StoredEvidence[];
  /** A block that the log must have. */
  readonly trusted: { readonly height: number; readonly id: string } | undefined;
  /**
   * Whether a block that the log proves irreversible may be a spoiled copy. That is so in a backup, whose parts never change,
   * and which may be all that is left. Default false.
   */
  readonly mayBeSpoiled?: boolean;
  /** Default: {@link WAITING_MAX_BYTES}. */
  readonly waitingMaxBytes?: number;
}

export interface Replayed extends Counts {
  /** Id and time of the newest block, whose height is `blocks`. */
  readonly id: string;
  readonly time: number;
  /** Height up to which the log proves its blocks irreversible. */
  readonly irreversibleHeight: number;
  readonly evidence: number;
  /** Irreversible blocks whose producer's signature is wrong: how many, and the lowest height. Absent if there are none. */
  readonly spoiled?: { readonly blocks: number; readonly firstHeight: number };
  /** Producers that signed a certificate. The name of a former producer may be empty. */
  readonly signers: readonly { readonly key: string; readonly name: string }[];
}

/** Most bytes of blocks that wait in memory for a proof that they are irreversible. */
const WAITING_MAX_BYTES = 32 * 1024 * 1024;
/** Memory of a block besides its body, about. */
const BLOCK_OVERHEAD_BYTES = 2_048;

/**
 * Rejects with FaultFound for the first thing that is wrong, with a StorageError, or with the error of the blocks.
 * @param dir gets the databases; it has a chain.db without blocks. Undefined: nothing is kept
 */
export async function replayLog(
  log: Log,
  dir: string | undefined,
  onProgress: (counts: Counts) => void,
): Promise<Replayed> {
  const { genesis, application, base, trusted } = log;
  if (base === undefined)
    return replayBlocks(
      log,
      await ChainVerifier.start(toGenesis(genesis), application, log.firstState, dir),
      dir,
      onProgress,
    );
  if (trusted !== undefined && trusted.height < base.height)
    throw new FaultFound("chain row", `the blocks begin after the trusted block ${trusted.height}`, {
      height: base.height,
    });
  return fromBase(log, base.bytes, dir, (verifier) => replayBlocks(log, verifier, dir, onProgress));
}

async function replayBlocks(
  log: Log,
  verifier: ChainVerifier,
  dir: string | undefined,
  onProgress: (counts: Counts) => void,
): Promise<Replayed> {
  let chain: RestoredChain | undefined;
  let checked: Block | undefined;
  let newestSpoiled: number | undefined;
  try {
    chain = dir === undefined ? undefined : new RestoredChain(dir);
    let spoiled: Replayed["spoiled"];
    const tolerate = (height: number) => (): void => {
      newestSpoiled = Math.max(newestSpoiled ?? height, height);
      spoiled = { blocks: (spoiled?.blocks ?? 0) + 1, firstHeight: Math.min(spoiled?.firstHeight ?? height, height) };
    };
    const check = async (block: Block, certificate?: Uint8Array, onSpoiled?: () => void): Promise<void> => {
      checked = block;
      verifier.add(block, onSpoiled);
      if (certificate !== undefined) verifier.addCertificate(certificate);
      verifier.execute();
      refuseUntrusted(log, block);
      // The code that a block names runs only when the signatures of its approvals have been checked.
      if (block.nextConfiguration?.code !== undefined) await verifier.signaturesChecked();
    };
    refuseUntrusted(log, verifier.block);
    const uncommitted: Block[] = [];
    for await (const { block, certificate } of committedBlocks(log, uncommitted)) {
      await check(block, certificate, log.mayBeSpoiled === true ? tolerate(block.header.height) : undefined);
      chain?.irreversible(verifier, certificate);
      if (verifier.isBusy) await verifier.pause();
      onProgress(verifier.counts);
    }
    const irreversibleHeight = verifier.block.header.height;
    // The state is written before the uncommitted blocks are executed, because state.db has only irreversible blocks.
    await verifier.reexecution.settled();
    for (const block of uncommitted) await check(block);
    await verifier.signaturesChecked();
    const { id, header } = verifier.block;
    if (log.trusted !== undefined && log.trusted.height > header.height)
      throw new FaultFound("chain row", `the blocks end before the trusted block ${log.trusted.height}`, {
        height: header.height,
      });
    const evidenceRows = () => log.evidence.map((piece) => ({ ...piece, isIntact: true }));
    const evidence = checkStoredEvidence({ file: log.name, evidenceRows }, verifier.kit);
    chain?.end(uncommitted, log.evidence);
    const record = readProducerSetRecord(verifier.reexecution.read(PRODUCER_SET_KEY));
    const signers = [...verifier.signers].map((key) => ({ key, name: producerEntryOf(key, record, log.genesis).name }));
    return {
      ...verifier.counts,
      id,
      time: header.time,
      irreversibleHeight,
      evidence,
      signers,
      ...(spoiled && { spoiled }),
    };
  } catch (error) {
    if (!(error instanceof FaultFound)) throw error;
    const first = await verifier.firstOf(error);
    const { id, height = 0 } = first.fault;
    const isRefused = checked !== undefined && id === checked.id && verifier.block !== checked;
    const below = isRefused ? verifier.block.header.height : height - 1;
    // A block with a changed header passes for a spoiled copy, until the next block does not link to it.
    first.lastGood = below === newestSpoiled ? below - 1 : below;
    throw first;
  } finally {
    chain?.close();
    await verifier.close();
  }
}

function refuseUntrusted({ trusted }: Log, { id, header: { height } }: Block): void {
  if (trusted?.height === height && trusted.id !== id)
    throw new FaultFound("block id", "it is not the trusted block", { height, expected: trusted.id, found: id });
}

/**
 * Passes a block on when a certificate or the trusted block says that it is irreversible. The verifier checks these claims
 * when it gets to them. A node that has caught up has long runs without certificates, so a block is also passed on when too
 * many wait. Then a later proof must cover it.
 * @param waiting has the blocks that were not passed on
 */
async function* committedBlocks(log: Log, waiting: Block[]): AsyncGenerator<ReadBlock, void, undefined> {
  const { blocks, trusted, waitingMaxBytes = WAITING_MAX_BYTES } = log;
  const sizeOf = ({ body }: Block): number => body.length + BLOCK_OVERHEAD_BYTES;
  let [bytes, passed, proven] = [0, 0, trusted?.height ?? 0];
  let isFirst = true;
  for await (const read of blocks) {
    const { block } = read;
    const { height, irreversibleHeight } = block.header;
    if (isFirst && height > 1 && log.base === undefined) {
      const detail = "the blocks begin here, and a node is made from all blocks from height 1 on";
      throw new FaultFound("chain row", detail, { height });
    }
    isFirst = false;
    if (height === 0) continue; // it follows from the genesis
    const certificate = ownCertificate(read);
    if (block.proof !== undefined) proven = Math.max(proven, irreversibleHeight);
    if (certificate !== undefined) proven = Math.max(proven, height);
    waiting.push(block);
    bytes += sizeOf(block);
    for (let first = waiting[0]; first !== undefined; first = waiting[0]) {
      if (first.header.height > proven && bytes <= waitingMaxBytes) break;
      waiting.shift();
      bytes -= sizeOf(first);
      passed = first.header.height;
      yield { block: first, certificate: first === block ? certificate : undefined };
    }
  }
  if (passed <= proven) return;
  const remedy = "name the last block with --trust HEIGHT:ID, if a node that you trust shows it as irreversible";
  throw new FaultFound("certificate", `no certificate covers this block and the many after it; ${remedy}`, {
    height: proven + 1,
  });
}
