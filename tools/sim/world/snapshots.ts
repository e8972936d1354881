/**
 * Snapshots of a simulated node: those it has taken, the chunks of one it is downloading, and the time that writes
 * take.
 */
import { concatBytes, fromBinaryString, fromTrustedHex } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { extendPrunedIdsSummary } from "../../../chain/history/historyTree.ts";
import {
  matchesPartHash,
  hashSnapshotPart,
  type SnapshotAnchor,
  type SnapshotEntry,
  encodeSnapshotParts,
  SnapshotReader,
  type SnapshotRoot,
  computeSnapshotRoot,
} from "../../../chain/snapshot.ts";
import type { FlushEffect, PassThroughEffect } from "../../../consensus/replica/driver.ts";
import type { SnapshotStore } from "../../../consensus/sync/context.ts";
import type { StoredBlock } from "../../../chain/storedRecords.ts";
import type { Input, StateFlush } from "../../../consensus/replica/types.ts";
import type { SeededRandom } from "./seededRandom.ts";
import type { ChainDisk, StateDisk } from "./disk.ts";
import type { SnapshotTiming } from "../faultProfiles.ts";

interface SavedSnapshot {
  readonly root: SnapshotRoot;
  /** Height of the oldest block that a node needs in order to start from this snapshot. */
  readonly firstHeight: number;
  readonly hashes: Uint8Array;
  readonly parts: readonly Uint8Array[];
  proof: Uint8Array | undefined;
}

/** A snapshot that the node is downloading in order to start from it. */
interface SnapshotDownload {
  readonly proof: Uint8Array;
  readonly hashes: Uint8Array;
  readonly parts: (Uint8Array | undefined)[];
  readonly blocks: StoredBlock[];
}

/** Number of quorum-signed snapshots to retain. Peers may still be downloading the one before the newest. */
const PROVEN_SNAPSHOTS_MAX = 2;

export class SnapshotDisk {
  readonly #kept: SavedSnapshot[] = [];
  #joined: SnapshotDownload | undefined;

  /**
   * Returns the snapshots as the replica reads them.
   * @param fails says whether reads fail at the moment
   */
  openStore(everyMs: number, joinBlocks: number, fails: () => boolean): SnapshotStore {
    const at = (height: number): SavedSnapshot | undefined =>
      fails() ? undefined : this.#kept.find(({ root }) => root.height === height);
    return {
      everyMs,
      joinBlocks,
      partMebibytes: 1 / 1024,
      listSnapshots: () => this.#kept.map(({ root }) => root),
      readProof: (height) =>
        height === undefined ? this.#kept.findLast(({ proof }) => proof !== undefined)?.proof : at(height)?.proof,
      readHashes: (height) => at(height)?.hashes,
      readPart: (height, index) => at(height)?.parts[index],
    };
  }

  /** Makes a snapshot of the state directly after a flush. */
  createSnapshot(
    { height, id }: StateFlush,
    chain: ChainDisk,
    state: StateDisk,
    expiryAheadMs: number,
    partBytes: number,
  ): SnapshotDisk {
    const anchor = buildSnapshotAnchor(height, chain, expiryAheadMs);
    const made = new SnapshotDisk();
    made.saveSnapshot(height, id, anchor.firstHeight, [
      ...encodeSnapshotParts(anchor, listStateEntries(state), partBytes),
    ]);
    return made;
  }

  /**
   * Lowest block height that the oldest retained quorum-signed snapshot needs. Undefined if no snapshot is signed by a
   * quorum.
   */
  get lowestNeeded(): number | undefined {
    return this.#kept.find(({ proof }) => proof !== undefined)?.firstHeight;
  }

  get newest(): SnapshotRoot | undefined {
    return this.#kept.at(-1)?.root;
  }

  saveSnapshot(height: number, id: string, firstHeight: number, parts: readonly Uint8Array[]): SavedSnapshot {
    const hashes = concatBytes(...parts.map(hashSnapshotPart));
    const kept: SavedSnapshot = {
      root: computeSnapshotRoot(height, id, hashes),
      firstHeight,
      hashes,
      parts,
      proof: undefined,
    };
    this.#kept.push(kept);
    return kept;
  }

  /**
   * Starts or resumes the download of a snapshot.
   * @returns one byte per chunk: 1 if an earlier attempt has already stored the chunk, else 0
   */
  beginDownload(proof: Uint8Array, hashes: Uint8Array): Uint8Array {
    const before = this.#joined?.parts ?? [];
    const parts = Array.from({ length: hashes.length / HASH_BYTES }, (_, index) => {
      const part = before[index];
      return part && matchesPartHash(hashes, index, part) ? part : undefined;
    });
    this.#joined = { proof, hashes, parts, blocks: [] };
    return Uint8Array.from(parts, (part) => (part === undefined ? 0 : 1));
  }

  storePart(index: number, part: Uint8Array): void {
    (this.#joined as SnapshotDownload).parts[index] = part.slice();
  }

  storeBlocks(blocks: readonly StoredBlock[]): void {
    (this.#joined as SnapshotDownload).blocks.push(...blocks);
  }

  /**
   * Finishes the download, and retains the snapshot if its state matches its block.
   * @returns the snapshot's root, content and blocks
   */
  finishDownload(isOfBlock: (snapshot: ReturnType<typeof readSnapshot>) => boolean): {
    readonly root: SnapshotRoot;
    readonly isKept: boolean;
    readonly blocks: readonly StoredBlock[];
  } & ReturnType<typeof readSnapshot> {
    const { proof, parts, blocks } = this.#joined as SnapshotDownload;
    this.#joined = undefined;
    const whole = parts.map((part, index) => {
      if (part === undefined) throw new Error(`part ${index} of the snapshot was never kept`);
      return part;
    });
    const last = blocks.at(-1) as StoredBlock;
    const snapshot = readSnapshot(whole);
    const joined = new SnapshotDisk().saveSnapshot(last.height, last.id, snapshot.anchor.firstHeight, whole);
    const isKept = isOfBlock(snapshot);
    if (isKept) this.#kept.splice(0, Number.POSITIVE_INFINITY, { ...joined, proof });
    return { root: joined.root, isKept, blocks, ...snapshot };
  }

  /**
   * Adds the snapshots of `other` to this disk. Called when their write completes, so that they become visible only
   * then.
   */
  adoptSnapshots(other: SnapshotDisk): void {
    this.#kept.push(...other.#kept);
  }

  onSnapshotProven(height: number, proof: Uint8Array): void {
    const proven = this.#kept.find(({ root }) => root.height === height);
    if (proven === undefined) throw new Error(`no snapshot of height ${height} was made`);
    proven.proof = proof;
    const oldest = this.#kept.filter((each) => each.proof !== undefined).at(-PROVEN_SNAPSHOTS_MAX) ?? proven;
    this.#kept.splice(0, this.#kept.indexOf(oldest));
  }
}

function* listStateEntries(state: StateDisk): Generator<{ readonly key: Uint8Array; readonly value: Uint8Array }> {
  for (const { key, value } of state.createReader().range("", undefined, Number.POSITIVE_INFINITY))
    yield { key: fromBinaryString(key), value };
}

function buildSnapshotAnchor(height: number, chain: ChainDisk, expiryAheadMs: number): SnapshotAnchor {
  const block = chain.readBlock(height);
  let firstHeight = height;
  const timeAt = (at: number): number => chain.readBlock(at).header.time + chain.getExtraDuplicateWindowMs(at);
  while (firstHeight > 1 && timeAt(firstHeight) >= block.header.time - expiryAheadMs) firstHeight--;
  const { deletedIds } = chain;
  const log = chain.openBlockLog(() => false);
  const below = log.listIdsFrom(deletedIds.frontier.size, firstHeight - deletedIds.frontier.size);
  return {
    header: block.headerBytes,
    firstHeight,
    deleted: extendPrunedIdsSummary(deletedIds, below.map(fromTrustedHex)),
    producerSets: chain.producerSets
      .filter(({ from }) => from <= height + 1)
      .map(({ from, provenHeight, sets }) => ({
        from,
        provenHeight,
        sets,
        proof: (provenHeight > 0 ? log.findChangeProof(provenHeight - 1)?.certificate : undefined) ?? EMPTY_BYTES,
        // `header` and `path` stay empty, because only light clients use them.
        header: EMPTY_BYTES,
        path: [],
      })),
  };
}

export function readSnapshot(parts: readonly Uint8Array[]): {
  readonly anchor: SnapshotAnchor;
  readonly entries: readonly SnapshotEntry[];
} {
  const reader = new SnapshotReader();
  const entries: SnapshotEntry[] = [];
  for (const part of parts) {
    const added = reader.add(part);
    if (!added.ok) throw new Error(`a checked snapshot does not read: ${added.error.detail}`);
    entries.push(...added.value);
  }
  const end = reader.end();
  if (!end.ok) throw new Error(`a checked snapshot does not read: ${end.error.detail}`);
  return { anchor: end.value, entries };
}

const EMPTY_BYTES = new Uint8Array(0);

/**
 * The node functions that `SnapshotWriter` needs. The writer writes one snapshot at a time, and each write takes
 * virtual time.
 */
interface SnapshotWriterHost {
  readonly random: SeededRandom;
  /** Return the node's snapshot frequency and duration, and the chain's snapshot interval in microseconds. */
  getTiming(): SnapshotTiming;
  getPeriodUs(): number;
  /** Returns the snapshots on the disk. */
  getDisk(): SnapshotDisk;
  /** Makes a snapshot of the present state. */
  makeSnapshot(flush: FlushEffect["flush"]): SnapshotDisk;
  /**
   * Calls `run` after a disk write of `tookUs` microseconds. The write continues while the process is paused, but not
   * after a crash.
   */
  scheduleWrite(tookUs: number, run: () => void): void;
  /** Passes an input to the replica. If the process is paused, the input waits until it resumes. */
  step(input: Input): void;
  /** Called when a downloaded snapshot is complete, so that the node can restart from it. */
  installDownloadedSnapshot(): void;
}

/** Longest time to write a snapshot on a fast disk, microseconds. */
const SNAPSHOT_MAX_US = 300_000;
/** Longest time to write one snapshot chunk, microseconds. */
const PART_MAX_US = 20_000;

export class SnapshotWriter {
  readonly #host: SnapshotWriterHost;
  /** True while a snapshot is being written. Snapshots that become due meanwhile are skipped. */
  #isWriting = false;

  constructor(host: SnapshotWriterHost) {
    this.#host = host;
  }

  onCrash(): void {
    this.#isWriting = false;
  }

  /**
   * Takes a snapshot. The state is read atomically, like a real node's database transaction, and written with a delay.
   */
  takeSnapshot(flush: FlushEffect["flush"]): void {
    if (this.#isWriting) return;
    this.#isWriting = true;
    const { random } = this.#host;
    const { dies, hangs } = this.#host.getTiming();
    if (random.chance(hangs)) return;
    const made = this.#host.makeSnapshot(flush);
    const hasDied = random.chance(dies);
    this.#host.scheduleWrite(random.between(1, SNAPSHOT_MAX_US) + this.#slowUs, () => {
      this.#isWriting = false;
      if (hasDied) return;
      this.#host.getDisk().adoptSnapshots(made);
      this.#host.step({ kind: "snapshotMade", root: made.newest as SnapshotRoot });
    });
  }

  /**
   * Executes a replica effect that concerns snapshots.
   * @returns false for any other effect
   */
  applyEffect(effect: PassThroughEffect): boolean {
    switch (effect.kind) {
      case "snapshotProven":
        this.#host.getDisk().onSnapshotProven(effect.height, effect.proof);
        return true;
      case "join": {
        const held = this.#host.getDisk().beginDownload(effect.proof, effect.hashes);
        this.#scheduleWrite(() => this.#host.step({ kind: "joinReady", held }));
        return true;
      }
      case "keepPart": {
        const { index, part } = effect;
        this.#scheduleWrite(() => {
          this.#host.getDisk().storePart(index, part);
          this.#host.step({ kind: "partKept", index });
        });
        return true;
      }
      case "keepBlocks":
        this.#host.getDisk().storeBlocks(effect.blocks);
        this.#scheduleWrite(() => this.#host.step({ kind: "blocksKept" }));
        return true;
      case "install":
        this.#scheduleWrite(() => this.#host.installDownloadedSnapshot(), this.#slowUs);
        return true;
      default:
        return false;
    }
  }

  get #slowUs(): number {
    return this.#host.getTiming().takesPeriods * this.#host.getPeriodUs();
  }

  #scheduleWrite(run: () => void, slowUs = 0): void {
    this.#host.scheduleWrite(this.#host.random.between(1, PART_MAX_US) + slowUs, run);
  }
}
