/**
 * Finds the first chunk in which this node's snapshot differs from a quorum's, to aid diagnosis, and then halts the
 * node. A neighbour with the quorum's snapshot supplies the chunk hashes.
 */
import { matchesSnapshotRoot, type SnapshotRoot } from "../../../chain/snapshot.ts";
import { PIECE_INDEX, type SnapshotPiece } from "../snapshotMessages.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { equalBytes } from "../../../base/bytes.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { RequestTable } from "../requestTable.ts";
import type { BlockSync } from "../stream/blockSync.ts";
import type { SyncContext } from "../context.ts";

/** Time for which a node whose state has diverged searches for the differing snapshot chunk before it halts, ms. */
const STATE_DIFF_TIMEOUT_MS = 2_000;

interface Difference {
  readonly mine: SnapshotRoot;
  readonly theirs: SnapshotRoot;
}

/** Key of the single request, since only the first mismatch is examined. */
const REQUEST_KEY = "hashes";

export class StateMismatchLocator {
  readonly #core: SyncContext;
  readonly #requests: RequestTable<Difference>;

  constructor(core: SyncContext, transport: Transport, sync: BlockSync) {
    this.#core = core;
    this.#requests = new RequestTable({
      now: core.now,
      listPeers: () => sync.getConnections().keys(),
      send: (peer, { theirs: { height } }) =>
        transport.sendToNeighbour(
          peer,
          "bulk",
          SYNC_MESSAGES.snapshotRequest.encode({ height, piece: PIECE_INDEX.hashes, above: height }),
        ),
      timeoutMs: STATE_DIFF_TIMEOUT_MS,
      asksAll: true,
      onUnanswered: (difference) => this.#halt(difference, undefined),
    });
  }

  get deadline(): number {
    return this.#requests.deadline;
  }
  get #found(): Difference | undefined {
    return this.#requests.open.get(REQUEST_KEY)?.subject;
  }

  onMismatch(mine: SnapshotRoot, theirs: SnapshotRoot): void {
    this.#requests.request(REQUEST_KEY, { mine, theirs });
  }

  tick(): void {
    this.#requests.tick();
  }

  /** Whether a snapshot response carries the requested chunk hashes of the quorum's snapshot. */
  awaitsPartHashes({ height, piece }: Pick<SnapshotPiece, "height" | "piece">): boolean {
    return piece === PIECE_INDEX.hashes && height === this.#found?.theirs.height;
  }

  onPartHashes({ content }: SnapshotPiece): void {
    if (this.#found === undefined || !matchesSnapshotRoot(this.#found.theirs, content)) return;
    const mine = this.#core.options.snapshots?.readHashes(this.#found.mine.height) ?? new Uint8Array(0);
    let part = 0;
    const hashAt = (hashes: Uint8Array): Uint8Array => hashes.subarray(part * HASH_BYTES, (part + 1) * HASH_BYTES);
    while (part < this.#found.theirs.parts && equalBytes(hashAt(mine), hashAt(content))) part++;
    this.#halt(this.#found, part);
  }

  #halt({ mine, theirs }: Difference, part: number | undefined): void {
    this.#requests.end(REQUEST_KEY);
    this.#core.effects.halt({ code: "STATE_DIFFERS", height: mine.height, own: mine.root, other: theirs.root, part });
  }
}
