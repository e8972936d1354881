/**
 * Replaces a producer's vote record after its operator has confirmed the loss. The new record prevents voting in any
 * view in which the producer may have voted (`consensus/engines/lostVoteRecord.ts`). Only this module writes such a record.
 */
import { mapOk, ok, type Result } from "../../base/result.ts";
import { toBlockRef } from "../../chain/block/header.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { type LossRefusal, buildRecordAfterLoss } from "../../consensus/engines/lostVoteRecord.ts";
import { appendOperatorDecision } from "../directory/nodeDirectory.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { finishDatabaseSwap } from "../snapshot/swapDatabases.ts";
import { ChainStore } from "../storage/chain/chainStore.ts";
import { replayJournal } from "../storage/chain/journalReplay.ts";
import { acquireLock } from "../storage/lock.ts";

export interface VoteRecordLoss {
  readonly verdict: "missing" | "damaged" | "undecodable" | "old";
  readonly engine: EngineName;
  /** Highest view in which the producer may have voted. */
  readonly unknownUpTo: number;
}

/**
 * Replaces a lost vote record.
 * @param isConfirmed false for a dry run that only checks whether replacing is possible
 * @param isAlone whether the operator says that there is no other producer
 * @throws StorageError: LOCKED while a node runs in the directory; DAMAGED if chain.db lacks the needed data
 */
export async function replaceLostVoteRecord(
  dir: string,
  isConfirmed: boolean,
  nowMs: number,
  isAlone = false,
): Promise<Result<VoteRecordLoss, LossRefusal>> {
  using _lock = acquireLock(dir);
  finishDatabaseSwap(dir);
  replayJournal(dir); // The journal may contain the newest vote record.
  const made = buildReplacementVoteRecord(dir, isAlone);
  if (!made.ok) return made;
  const { loss, chainId, record } = made.value;
  if (isConfirmed) {
    appendOperatorDecision(dir, "lostRecords", { time: new Date(nowMs).toISOString(), ...loss });
    await writeVoteRecord(dir, chainId, record);
  }
  return ok(loss);
}

function buildReplacementVoteRecord(
  dir: string,
  isAlone: boolean,
): Result<{ readonly loss: VoteRecordLoss; readonly chainId: string; readonly record: Uint8Array }, LossRefusal> {
  using directory = ChainDirectory.open(dir);
  const { engine: firstEngine, chainId } = toGenesis(directory.genesis);
  const vote = directory.readVoteRecord();
  const { head, byId } = directory.readForkTree();
  const left = {
    firstEngine,
    sets: directory.getNextProducerSets(),
    view: Math.max(...Array.from(byId.values(), ({ view }) => view)),
    head: toBlockRef(head),
    genesis: directory.genesisRef,
    old: vote.verdict === "ok" ? vote.record.content : undefined,
  };
  const verdict = vote.verdict === "ok" ? "old" : vote.verdict;
  return mapOk(buildRecordAfterLoss(left, isAlone), ({ record, ...loss }) => ({
    loss: { verdict, ...loss },
    chainId,
    record,
  }));
}

/** Resolves when the record is on disk. */
async function writeVoteRecord(dir: string, chainId: string, record: Uint8Array): Promise<void> {
  const written = Promise.withResolvers<void>();
  const store = await ChainStore.open(
    dir,
    { onPersisted: () => written.resolve(), onError: written.reject },
    { chainId },
  );
  try {
    store.persist({ token: 0, blocks: [], record });
    await written.promise;
  } finally {
    await store.close();
  }
}
