/**
 * Finds the first part in which this node's snapshot differs from that of a quorum, before the node halts: people who look
 * for the cause begin there. A neighbour that has the other snapshot tells the hashes of its parts.
 */
import { areHashesOf, type SnapshotRoot } from "../../../chain/snapshot.ts";
import { PIECE, type SnapshotPiece } from "../../sync/bulk/snapshotMessages.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { equalBytes } from "../../../base/bytes.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { encodeSnapshotRequest } from "../../messages.ts";
import type { Sync } from "../../sync/sync.ts";
import { DIFFERENCE_AWAITED_MS } from "../constants.ts";
import type { Core } from "../core.ts";

interface Difference {
  readonly mine: SnapshotRoot;
  readonly theirs: SnapshotRoot;
  readonly until: number;
}

export class StateDifference {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #sync: Sync;
  #found: Difference | undefined;

  constructor(core: Core, transport: Transport, sync: Sync) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
  }

  get deadline(): number {
    return this.#found?.until ?? Number.POSITIVE_INFINITY;
  }

  found(mine: SnapshotRoot, theirs: SnapshotRoot): void {
    if (this.#found !== undefined) return;
    this.#found = { mine, theirs, until: this.#core.now() + DIFFERENCE_AWAITED_MS };
    const { height } = theirs;
    const question = encodeSnapshotRequest({ height, piece: PIECE.hashes, above: height });
    for (const peer of this.#sync.connections().keys()) this.#transport.toNeighbour(peer, "bulk", question);
  }

  tick(): void {
    if (this.#found !== undefined && this.#core.now() >= this.#found.until) this.#halt(undefined);
  }

  /** True if this piece has the hashes that were asked for. */
  isDue({ height, piece }: Pick<SnapshotPiece, "height" | "piece">): boolean {
    return piece === PIECE.hashes && height === this.#found?.theirs.height;
  }

  received({ content }: SnapshotPiece): void {
    if (this.#found === undefined || !areHashesOf(this.#found.theirs, content)) return;
    const mine = this.#core.start.snapshots?.hashes(this.#found.mine.height) ?? new Uint8Array(0);
    let part = 0;
    const hashAt = (hashes: Uint8Array): Uint8Array => hashes.subarray(part * HASH_BYTES, (part + 1) * HASH_BYTES);
    while (part < this.#found.theirs.parts && equalBytes(hashAt(mine), hashAt(content))) part++;
    this.#halt(part);
  }

  #halt(part: number | undefined): void {
    const { mine, theirs } = this.#found as Difference;
    this.#found = undefined;
    this.#core.effects.halt({ code: "STATE_DIFFERS", height: mine.height, own: mine.root, other: theirs.root, part });
  }
}
