/**
 * Snapshots of a simulated node: the ones that it has made, the parts of one from which it starts, and the time that
 * writing them takes.
 */
import { concatBytes, fromBinaryString, hexBytes } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { deletedWith } from "../../../chain/history/historyTree.ts";
import {
  isPart,
  partHash,
  type SnapshotAnchor,
  type SnapshotEntry,
  snapshotParts,
  SnapshotReader,
  type SnapshotRoot,
  snapshotRootOf,
} from "../../../chain/snapshot.ts";
import type { FlushEffect, TellEffect } from "../../../consensus/replica/driver.ts";
import type { SnapshotStore } from "../../../consensus/replica/start.ts";
import type { StoredBlock } from "../../../chain/stored.ts";
import type { Input, StateFlush } from "../../../consensus/replica/types.ts";
import type { Dice } from "./dice.ts";
import type { ChainDisk, StateDisk } from "./disk.ts";
import type { SnapshotHabits } from "../profile.ts";

interface Kept {
  readonly root: SnapshotRoot;
  /** Height of the first block that belongs to the snapshot. */
  readonly firstHeight: number;
  readonly hashes: Uint8Array;
  readonly parts: readonly Uint8Array[];
  proof: Uint8Array | undefined;
}

/** A snapshot that the node is downloading in order to start from it. */
interface Joined {
  readonly proof: Uint8Array;
  readonly hashes: Uint8Array;
  readonly parts: (Uint8Array | undefined)[];
  readonly blocks: StoredBlock[];
}

/** Number of proven snapshots that are kept. Peers may still read the one before the newest. */
const PROVEN_KEPT = 2;

export class SnapshotDisk {
  readonly #kept: Kept[] = [];
  #joined: Joined | undefined;

  /**
   * Returns the snapshots as the replica reads them.
   * @param fails says whether reads fail at the moment
   */
  store(everyMs: number, joinBlocks: number, fails: () => boolean): SnapshotStore {
    const at = (height: number): Kept | undefined =>
      fails() ? undefined : this.#kept.find(({ root }) => root.height === height);
    return {
      everyMs,
      joinBlocks,
      partMebibytes: 1 / 1024,
      made: () => this.#kept.map(({ root }) => root),
      proven: (height) =>
        height === undefined ? this.#kept.findLast(({ proof }) => proof !== undefined)?.proof : at(height)?.proof,
      hashes: (height) => at(height)?.hashes,
      part: (height, index) => at(height)?.parts[index],
    };
  }

  /** Makes a snapshot of the state directly after a flush. */
  make(
    { height, id }: StateFlush,
    chain: ChainDisk,
    state: StateDisk,
    expiryAheadMs: number,
    partBytes: number,
  ): SnapshotDisk {
    const anchor = anchorOf(height, chain, expiryAheadMs);
    const made = new SnapshotDisk();
    made.keep(height, id, anchor.firstHeight, [...snapshotParts(anchor, entriesOf(state), partBytes)]);
    return made;
  }

  /** Height of the first block that belongs to a proven snapshot. Undefined when none is proven. */
  get lowestNeeded(): number | undefined {
    return this.#kept.find(({ proof }) => proof !== undefined)?.firstHeight;
  }

  get newest(): SnapshotRoot | undefined {
    return this.#kept.at(-1)?.root;
  }

  keep(height: number, id: string, firstHeight: number, parts: readonly Uint8Array[]): Kept {
    const hashes = concatBytes(...parts.map(partHash));
    const kept: Kept = { root: snapshotRootOf(height, id, hashes), firstHeight, hashes, parts, proof: undefined };
    this.#kept.push(kept);
    return kept;
  }

  /**
   * Begins to collect the parts of a snapshot, or continues.
   * @returns for each part 1 when an earlier attempt has left it here, else 0
   */
  join(proof: Uint8Array, hashes: Uint8Array): Uint8Array {
    const before = this.#joined?.parts ?? [];
    const parts = Array.from({ length: hashes.length / HASH_BYTES }, (_, index) => {
      const part = before[index];
      return part && isPart(hashes, index, part) ? part : undefined;
    });
    this.#joined = { proof, hashes, parts, blocks: [] };
    return Uint8Array.from(parts, (part) => (part === undefined ? 0 : 1));
  }

  keepPart(index: number, part: Uint8Array): void {
    (this.#joined as Joined).parts[index] = part.slice();
  }

  keepBlocks(blocks: readonly StoredBlock[]): void {
    (this.#joined as Joined).blocks.push(...blocks);
  }

  /**
   * Ends the collection and keeps the complete snapshot, if its state is the one of its block.
   * @returns its root, its content and blocks
   */
  install(isOfBlock: (snapshot: ReturnType<typeof readSnapshot>) => boolean): {
    readonly root: SnapshotRoot;
    readonly isKept: boolean;
    readonly blocks: readonly StoredBlock[];
  } & ReturnType<typeof readSnapshot> {
    const { proof, parts, blocks } = this.#joined as Joined;
    this.#joined = undefined;
    const whole = parts.map((part, index) => {
      if (part === undefined) throw new Error(`part ${index} of the snapshot was never kept`);
      return part;
    });
    const last = blocks.at(-1) as StoredBlock;
    const snapshot = readSnapshot(whole);
    const joined = new SnapshotDisk().keep(last.height, last.id, snapshot.anchor.firstHeight, whole);
    const isKept = isOfBlock(snapshot);
    if (isKept) this.#kept.splice(0, Number.POSITIVE_INFINITY, { ...joined, proof });
    return { root: joined.root, isKept, blocks, ...snapshot };
  }

  /** Takes over the snapshots of another object. A snapshot becomes visible when it is completely written. */
  take(other: SnapshotDisk): void {
    this.#kept.push(...other.#kept);
  }

  proven(height: number, proof: Uint8Array): void {
    const proven = this.#kept.find(({ root }) => root.height === height);
    if (proven === undefined) throw new Error(`no snapshot of height ${height} was made`);
    proven.proof = proof;
    const oldest = this.#kept.filter((each) => each.proof !== undefined).at(-PROVEN_KEPT) ?? proven;
    this.#kept.splice(0, this.#kept.indexOf(oldest));
  }
}

function* entriesOf(state: StateDisk): Generator<{ readonly key: Uint8Array; readonly value: Uint8Array }> {
  for (const { key, value } of state.reader().range("", undefined, Number.POSITIVE_INFINITY))
    yield { key: fromBinaryString(key), value };
}

function anchorOf(height: number, chain: ChainDisk, expiryAheadMs: number): SnapshotAnchor {
  const block = chain.blockAt(height);
  let firstHeight = height;
  const timeAt = (at: number): number => chain.blockAt(at).header.time + chain.keptLongerMs(at);
  while (firstHeight > 1 && timeAt(firstHeight) >= block.header.time - expiryAheadMs) firstHeight--;
  const { deletedIds } = chain;
  const log = chain.log(() => false);
  const below = log.idsFrom(deletedIds.frontier.size, firstHeight - deletedIds.frontier.size);
  return {
    header: block.headerBytes,
    firstHeight,
    deleted: deletedWith(deletedIds, below.map(hexBytes)),
    producerSets: chain.producerSets
      .filter(({ from }) => from <= height + 1)
      .map(({ from, provenHeight, sets }) => ({
        from,
        provenHeight,
        sets,
        proof: (provenHeight > 0 ? log.changeProving(provenHeight - 1)?.certificate : undefined) ?? NOTHING,
        // Only light clients use header and path.
        header: NOTHING,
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

const NOTHING = new Uint8Array(0);

/** The parts of a node that write snapshots: one write at a time, and each takes time. */
interface SnapshotWriterHost {
  readonly dice: Dice;
  /**
   * Returns how often this node makes snapshots and how long they take, and the time between two of them, microseconds.
   */
  storing(): SnapshotHabits;
  periodUs(): number;
  /** Returns the snapshots on the disk. */
  disk(): SnapshotDisk;
  /** Makes a snapshot of the present state. */
  make(flush: FlushEffect["flush"]): SnapshotDisk;
  /**
   * Calls `run` after this time of the disk, microseconds. The disk goes on while the process is paused, but not after
   * a crash.
   */
  written(tookUs: number, run: () => void): void;
  /** Passes an input to the replica, after a pause if the process is paused. */
  step(input: Input): void;
  /** Called when the snapshot is complete, and the node can start from it. */
  install(): void;
}

/** Longest time to write a snapshot on a fast disk, microseconds. */
const SNAPSHOT_MAX_US = 300_000;
/** Longest time to write one part of a snapshot, microseconds. */
const PART_MAX_US = 20_000;

export class SnapshotWriter {
  readonly #host: SnapshotWriterHost;
  /** True while a snapshot is written. Other snapshots that are due are skipped. */
  #isMaking = false;

  constructor(host: SnapshotWriterHost) {
    this.#host = host;
  }

  crashed(): void {
    this.#isMaking = false;
  }

  /** Makes a snapshot. The state is read at once, like a database transaction of the product. Writing takes longer. */
  make(flush: FlushEffect["flush"]): void {
    if (this.#isMaking) return;
    this.#isMaking = true;
    const { dice } = this.#host;
    const { dies, hangs } = this.#host.storing();
    if (dice.chance(hangs)) return;
    const made = this.#host.make(flush);
    const hasDied = dice.chance(dies);
    this.#host.written(dice.between(1, SNAPSHOT_MAX_US) + this.#slowUs, () => {
      this.#isMaking = false;
      if (hasDied) return;
      this.#host.disk().take(made);
      this.#host.step({ kind: "snapshotMade", root: made.newest as SnapshotRoot });
    });
  }

  /**
   * Carries out effects about snapshots.
   * @returns false for all other effects
   */
  follow(effect: TellEffect): boolean {
    switch (effect.kind) {
      case "snapshotProven":
        this.#host.disk().proven(effect.height, effect.proof);
        return true;
      case "join": {
        const held = this.#host.disk().join(effect.proof, effect.hashes);
        this.#write(() => this.#host.step({ kind: "joinReady", held }));
        return true;
      }
      case "keepPart": {
        const { index, part } = effect;
        this.#write(() => {
          this.#host.disk().keepPart(index, part);
          this.#host.step({ kind: "partKept", index });
        });
        return true;
      }
      case "keepBlocks":
        this.#host.disk().keepBlocks(effect.blocks);
        this.#write(() => this.#host.step({ kind: "blocksKept" }));
        return true;
      case "install":
        this.#write(() => this.#host.install(), this.#slowUs);
        return true;
      default:
        return false;
    }
  }

  get #slowUs(): number {
    return this.#host.storing().takesPeriods * this.#host.periodUs();
  }

  #write(run: () => void, slowUs = 0): void {
    this.#host.written(this.#host.dice.between(1, PART_MAX_US) + slowUs, run);
  }
}
