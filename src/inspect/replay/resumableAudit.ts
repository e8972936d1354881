/**
 * Stores an audit's checkpoint in a folder, so that a later run resumes from it. state/state.db holds the state;
 * audit.db holds the producer sets and the blocks of the duplicate window.
 *
 * A new checkpoint is made durable before its state is written, and the previous checkpoint is deleted only once that
 * state is durable. So after a crash, audit.db always has the checkpoint for the block applied in state.db.
 */
import { mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { toHex } from "../../../base/bytes.ts";
import { assembleBlock, type Block } from "../../../chain/block/block.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import { encodeFrontier, computeFrontierRoot } from "../../../chain/history/merkle.ts";
import { encodeProducerSets, getSetsAt, getProducerSetVersions } from "../../../chain/producers/producerSets.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import type { StoredBlock, StoredSets } from "../../../chain/storedRecords.ts";
import { decodeStoredFrontier, decodeStoredProducerSets } from "../../storage/chain/storedBlocks.ts";
import { type Connection, openWriter } from "../../storage/connection.ts";
import { StateReader } from "../../storage/derived/stateDatabase.ts";
import { toStorageError } from "../../storage/errors.ts";
import { acquireLock, type Lock } from "../../storage/lock.ts";
import { getSnapshotDir } from "../../storage/storedSnapshot.ts";
import { isEmptyDirectory } from "../../system/emptyDirectory.ts";
import { describeWriteError } from "../../system/systemError.ts";
import { listCheckIfRangeNonEmpty } from "../verificationReport.ts";
import type { ReplayAnchor, ChainVerifier } from "./chainVerifier.ts";
import type { BlockReexecutor } from "./blockReexecutor.ts";

const FORMAT_VERSION = "cairn-audit/1";
const DATABASE_FILE = "audit.db";
const SCHEMA = `
CREATE TABLE IF NOT EXISTS audit (one INTEGER PRIMARY KEY, format TEXT NOT NULL, chainId TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS checkpoints (height INTEGER PRIMARY KEY, baseHeight INTEGER NOT NULL,
  firstHeight INTEGER NOT NULL, certifiedHeight INTEGER NOT NULL, frontier BLOB NOT NULL, root TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS producers (height INTEGER PRIMARY KEY, sets BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS blocks (height INTEGER PRIMARY KEY, header BLOB NOT NULL, signature BLOB NOT NULL,
  body BLOB NOT NULL) STRICT;
`;

interface Checkpoint {
  readonly height: number;
  /** Height of the snapshot from which the audit started; 0 if it started from the genesis. */
  readonly baseHeight: number;
  /** Height of the first block in the duplicate window. */
  readonly firstHeight: number;
  readonly certifiedHeight: number;
  /** Frontier (right-edge hashes) of the Merkle tree over the ids of all earlier blocks. */
  readonly frontier: Uint8Array;
  /** Root of the state tree, stored here because headers contain it only from rules version 3 on. */
  readonly root: string;
}

/** Thrown when an audit cannot continue. The message gives the cause and the remedy. */
export class AuditError extends Error {
  override readonly name = "AuditError";
}

/** Thrown when an audit cannot use its folder, whatever the folder holds. */
export class AuditDiskError extends AuditError {}

export function getAuditStateDir(folder: string): string {
  return join(folder, "state");
}

/** Reads the height of an audit's checkpoint; undefined for a new audit. Throws AuditError. */
export function readAuditedHeight(folder: string, genesis: Genesis): number | undefined {
  const audit = ResumableAudit.open(folder, genesis);
  audit.close();
  return audit.anchor?.block.header.height;
}

/** A resumable verification of the chain, with its checkpoint in a folder. All methods throw AuditError. */
export class ResumableAudit {
  readonly folder: string;
  readonly stateDir: string;
  /** The last block that earlier runs verified; undefined for a new audit. */
  anchor: ReplayAnchor | undefined;
  #lock: Lock | undefined;
  #connection!: Connection;
  #checkpoint: Checkpoint | undefined;
  #baseHeight = 0;
  /** The blocks since the last checkpoint. */
  #blocks: Block[] = [];

  private constructor(folder: string) {
    this.folder = folder;
    this.stateDir = getAuditStateDir(folder);
  }

  /**
   * Opens an audit's folder, and creates it if it is missing.
   * @param gapEnd height of the last block missing from the source. A checkpoint below it is moved to a subfolder, and
   * a new audit begins
   */
  static open(folder: string, genesis: Genesis, gapEnd = 0): ResumableAudit {
    const audit = new ResumableAudit(folder);
    try {
      audit.#openDatabase(genesis.chainId);
      audit.#resumeFromCheckpoint(genesis, gapEnd);
      return audit;
    } catch (error) {
      audit.close();
      throw audit.#toAuditError(error);
    }
  }

  /** Begins a new audit with the snapshot that was installed in {@link stateDir}. */
  beginAfterSnapshot({ block, readRecentBlocks }: ReplayAnchor): void {
    this.#baseHeight = block.header.height;
    this.#writeInTransaction(() => this.#putBlocks(readRecentBlocks()));
    rmSync(getSnapshotDir(this.stateDir), { recursive: true, force: true });
  }

  /** Reads the whole state, and compares its root with that of the checkpoint. */
  checkStateRoot(reexecutor: BlockReexecutor): void {
    try {
      if (this.anchor !== undefined) reexecutor.checkAndLoadStateTree();
      const root = reexecutor.hashState();
      if (root !== (this.#checkpoint?.root ?? root))
        throw this.#createDamageError("its state is not that of its block");
    } catch (error) {
      throw this.#toAuditError(error);
    }
  }

  addBlock(block: Block): void {
    this.#blocks.push(block);
  }

  /** Saves a checkpoint at the last block. The caller must have executed it and verified all signatures up to it. */
  async saveCheckpoint(verifier: ChainVerifier, reexecutor: BlockReexecutor): Promise<void> {
    const { blocks: height, certifiedHeight } = verifier.counts;
    if (height < reexecutor.height || height === (this.#checkpoint?.height ?? 0)) return;
    const firstHeight = reexecutor.trimDuplicateWindow();
    const [frontier, root] = [encodeFrontier(verifier.frontierBelow), reexecutor.hashState()];
    const checkpoint = { height, baseHeight: this.#baseHeight, firstHeight, certifiedHeight, frontier, root };
    const savedSets = (this.#checkpoint?.height ?? 0) + 1;
    this.#writeInTransaction(() => {
      this.#putBlocks(this.#blocks.filter(({ header }) => header.height >= firstHeight));
      const putSets = this.#connection.prepare("INSERT INTO producers VALUES (?, ?)");
      for (const { from, sets } of verifier.producerSets)
        if (from > savedSets) putSets.run(from, encodeProducerSets(sets));
      this.#connection
        .prepare(
          "INSERT INTO checkpoints VALUES (:height, :baseHeight, :firstHeight, :certifiedHeight, :frontier, :root)",
        )
        .run(checkpoint);
    });
    this.#blocks = [];
    await reexecutor.makeDurable().catch((error: unknown) => Promise.reject(this.#toAuditError(error)));
    this.#pruneToCheckpoint(checkpoint);
  }

  close(): void {
    this.#connection?.close();
    this.#lock?.release();
  }

  #openDatabase(chainId: string): void {
    const { folder } = this;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    if (!readdirSync(folder).includes(DATABASE_FILE) && !isEmptyDirectory(folder, ["lock", "lock-journal"]))
      throw new AuditError(`${folder} has other files than those of an audit; name a new or empty folder`);
    this.#lock = acquireLock(folder);
    this.#connection = openWriter(join(folder, DATABASE_FILE), {
      durable: true,
      pageBytes: 4_096,
      cacheBytes: 2 ** 21,
    });
    this.#writeInTransaction(() => {
      this.#connection
        .exec(SCHEMA)
        .prepare("INSERT OR IGNORE INTO audit VALUES (1, ?, ?)")
        .run(FORMAT_VERSION, chainId);
      const own = this.#connection.prepare<[], { format: string; chainId: string }>("SELECT * FROM audit").get();
      if (own?.format !== FORMAT_VERSION)
        throw new AuditError(`${folder} is in the format of another release; use that release, or a new folder`);
      if (own.chainId !== chainId)
        throw new AuditError(`${folder} is an audit of chain ${own.chainId}, not of ${chainId}; name a new folder`);
    });
  }

  #resumeFromCheckpoint(genesis: Genesis, gapEnd: number): void {
    const saved = this.#connection.prepare<[], Checkpoint>("SELECT * FROM checkpoints").all();
    const state = saved.length === 0 ? undefined : StateReader.open(this.stateDir, genesis.chainId);
    const applied = state?.readAppliedBlock();
    state?.close();
    const checkpoint = saved.find(({ height }) => height === applied?.height);
    if (checkpoint === undefined && applied?.height !== saved[0]?.baseHeight)
      throw this.#createDamageError("its state is of another height");
    this.#pruneToCheckpoint(checkpoint);
    if (checkpoint !== undefined && checkpoint.height < gapEnd) this.#archiveCheckpoint(checkpoint);
    // An audit that is still at the source's snapshot reads it again, because there may be no block to compare.
    else if (checkpoint?.height === gapEnd && checkpoint.baseHeight === gapEnd) this.#pruneToCheckpoint(undefined);
    else if (checkpoint !== undefined) {
      this.#baseHeight = checkpoint.baseHeight;
      this.anchor = this.#readVerifiedCheckpoint(genesis, checkpoint, applied?.id);
      return;
    }
    rmSync(this.stateDir, { recursive: true, force: true });
    mkdirSync(this.stateDir, { mode: 0o700 });
  }

  /** Moves the checkpoint into a subfolder, where it can be continued with blocks from another source. */
  #archiveCheckpoint({ height }: Checkpoint): void {
    const aside = join(this.folder, `until-${height}`);
    rmSync(aside, { recursive: true, force: true });
    mkdirSync(aside, { mode: 0o700 });
    this.#connection.prepare("VACUUM INTO ?").run(join(aside, DATABASE_FILE));
    this.#pruneToCheckpoint(undefined);
    renameSync(this.stateDir, join(aside, basename(this.stateDir)));
  }

  /**
   * Reads the checkpoint, and verifies it against block `id`. The replay later checks that this block is on the chain.
   */
  #readVerifiedCheckpoint(genesis: Genesis, checkpoint: Checkpoint, id: string | undefined): ReplayAnchor {
    const { height, baseHeight, firstHeight, certifiedHeight, root } = checkpoint;
    const select = this.#connection.prepare<[number], StoredBlock>("SELECT * FROM blocks WHERE height = ?");
    const readBlock = (at: number): Block => {
      const row = select.get(at);
      const read = row && assembleBlock(row.header, row.signature, row.body);
      if (read?.ok === true) return read.value;
      throw this.#createDamageError(`its copy of block ${at} cannot be read`);
    };
    for (let [at, expected] = [height, id]; at >= Math.min(firstHeight, height); at--) {
      const each = readBlock(at);
      if (each.id !== expected) throw this.#createDamageError(`its copy of block ${at} is wrong`);
      expected = each.header.parent;
    }
    const block = readBlock(height);
    const { historyRoot, configuration, stateHash } = block.header;
    const below = decodeStoredFrontier(DATABASE_FILE, checkpoint.frontier);
    const rows = this.#connection.prepare<[], StoredSets>('SELECT height AS "from", sets FROM producers ORDER BY 1');
    const producerSets = decodeStoredProducerSets(DATABASE_FILE, genesis, rows.all());
    const sets = getSetsAt(producerSets, height);
    const hasRoot = getProducerSetVersions(sets, genesis.versions).rules >= TREE_RULES;
    if (
      toHex(computeFrontierRoot(below)) !== historyRoot ||
      sets.hash !== configuration ||
      (hasRoot && root !== stateHash)
    )
      throw this.#createDamageError(`its checkpoint does not match the header of block ${height}`);
    return {
      block,
      frontier: below,
      producerSets,
      certifiedHeight,
      signers: [],
      checks: [
        ...listCheckIfRangeNonEmpty("snapshot", Math.max(1, baseHeight), baseHeight),
        ...listCheckIfRangeNonEmpty("audited", baseHeight + 1, height),
      ],
      *readRecentBlocks() {
        for (let at = firstHeight; at <= height; at++) yield readBlock(at);
      },
    };
  }

  #putBlocks(blocks: Iterable<Block>): void {
    const put = this.#connection.prepare("INSERT INTO blocks VALUES (?, ?, ?, ?)");
    for (const { header, headerBytes, signature, body } of blocks) put.run(header.height, headerBytes, signature, body);
  }

  #pruneToCheckpoint(checkpoint: Checkpoint | undefined): void {
    const { height = 0, firstHeight = 0 } = checkpoint ?? {};
    this.#checkpoint = checkpoint;
    this.#writeInTransaction(() =>
      this.#connection.exec(`DELETE FROM checkpoints WHERE height != ${height};
        DELETE FROM producers WHERE height > ${height + 1};
        DELETE FROM blocks WHERE height < ${firstHeight}; DELETE FROM blocks WHERE height > ${height}`),
    );
  }

  #writeInTransaction(write: () => void): void {
    try {
      this.#connection.transaction(write)();
    } catch (error) {
      throw this.#toAuditError(error);
    }
  }

  /** Converts an error into an AuditError. Storage errors are reworded, because their advice is meant for nodes. */
  #toAuditError(error: unknown): AuditError {
    const { folder } = this;
    if (error instanceof AuditError) return error;
    if (error instanceof Error && "syscall" in error) return new AuditDiskError(describeWriteError(folder, error));
    const { code, file, message } = toStorageError(error, join(folder, DATABASE_FILE), "derived");
    if (code === "LOCKED") return new AuditDiskError(`another command is using ${folder}; wait until it has ended`);
    if (code === "DISK_FULL")
      return new AuditDiskError(`the disk of ${folder} is full; an audit needs about as much space as state.db`);
    if (code === "CANNOT_OPEN")
      return new AuditDiskError(`${file} is missing or not writable; correct that, or begin again in a new folder`);
    if (code === "IO") return new AuditDiskError(`${message}; check the disk, and run the command again`);
    return this.#createDamageError(`${file} cannot be read`);
  }

  #createDamageError(why: string): AuditError {
    return new AuditError(`the audit in ${this.folder} is damaged: ${why}. Delete that folder to begin again`);
  }
}
