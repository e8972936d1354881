/**
 * Requests blocks that other BFT producers have announced and this node lacks. A Byzantine leader may have withheld
 * them, and peers do not stream a block while they execute it (docs/design/protocol.md, "Hidden blocks").
 *
 * Each announcement schedules at most one request, at a fixed time. A Byzantine producer therefore cannot postpone the
 * request to an honest one.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import { ANNOUNCED_BLOCKS_MAX, GRAFT_AFTER_MAX_MS, GRAFT_AFTER_MS } from "../constants.ts";

interface Announcement {
  readonly block: BlockRef;
  /** Time of the request, ms; infinite once it is sent. */
  dueAt: number;
}

export class WithheldBlocks {
  readonly #lacks: (block: BlockRef) => boolean;
  /** Announcements of each producer by block id, the oldest first. */
  readonly #announced = new Map<PeerKey, Map<string, Announcement>>();
  #deadline = Number.POSITIVE_INFINITY;

  /**
   * @param lacks whether a block is needed and missing. An orphan block counts as missing, because its sender can cause
   * its eviction.
   */
  constructor(lacks: (block: BlockRef) => boolean) {
    this.#lacks = lacks;
  }

  /** Time from which {@link drainDue} may have a request, ms. */
  get deadline(): number {
    return this.#deadline;
  }

  /**
   * Schedules the request for an announced block. The first two producers that announce it get the same delay, since
   * one of them is honest if at most one is Byzantine. The delay doubles for each further one, to limit duplicates on a
   * slow network.
   */
  onAnnouncement(peer: PeerKey, block: BlockRef, now: number): void {
    const own = this.#announced.get(peer) ?? new BoundedMap<string, Announcement>(ANNOUNCED_BLOCKS_MAX);
    if (own.has(block.id) || !this.#lacks(block)) return;
    const waitMs = GRAFT_AFTER_MS * 2 ** Math.max(0, this.countAnnouncers(block.id) - 1);
    if (waitMs > GRAFT_AFTER_MAX_MS) return;
    this.#announced.set(peer, own.set(block.id, { block, dueAt: now + waitMs }));
    this.#deadline = Math.min(this.#deadline, now + waitMs);
  }

  /** Number of producers that are or will be asked for a block. */
  countAnnouncers(id: string): number {
    let count = 0;
    for (const own of this.#announced.values()) if (own.has(id)) count++;
    return count;
  }

  removePeer(peer: PeerKey): void {
    this.#announced.delete(peer);
  }

  /** Forgets the blocks that have arrived, and returns the requests whose time has come. */
  drainDue(now: number): [peer: PeerKey, id: string][] {
    const due: [PeerKey, string][] = [];
    this.#deadline = Number.POSITIVE_INFINITY;
    for (const [peer, own] of this.#announced)
      for (const [id, announcement] of own)
        if (!this.#lacks(announcement.block)) own.delete(id);
        else if (now < announcement.dueAt) this.#deadline = Math.min(this.#deadline, announcement.dueAt);
        else {
          announcement.dueAt = Number.POSITIVE_INFINITY;
          due.push([peer, id]);
        }
    return due;
  }
}
