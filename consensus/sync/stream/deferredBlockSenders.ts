/**
 * Remembers the senders of blocks that could not enter the ledger at once (too early, orphaned or over quota). If the
 * block enters later, it is not sent back to them [H3]. A sender is forgotten when its link closes, which bounds the
 * senders per block.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import type { PeerKey } from "../../../base/key.ts";

/** Maximum number of deferred blocks whose senders are remembered. */
export const DEFERRED_BLOCKS_MAX = 1024;

export class DeferredBlockSenders {
  /** Senders by the id of the block; the oldest block comes first. */
  readonly #senders = new BoundedMap<string, PeerKey[]>(DEFERRED_BLOCKS_MAX);

  /** Records a sender. At the limit the oldest block is forgotten, so its senders may receive that block needlessly. */
  add(id: string, from: PeerKey): void {
    const known = this.#senders.get(id);
    if (known !== undefined) {
      if (!known.includes(from)) known.push(from);
      return;
    }
    this.#senders.set(id, [from]);
  }

  /**
   * Removes a peer from the recorded senders. If it crashed before storing the blocks, it needs them again when it
   * reconnects.
   */
  onPeerDown(peer: PeerKey): void {
    for (const [id, from] of this.#senders) {
      const index = from.indexOf(peer);
      if (index !== -1) from.splice(index, 1);
      if (from.length === 0) this.#senders.delete(id);
    }
  }

  /** Removes and returns the distinct senders of a block, in order of arrival. */
  remove(id: string): readonly PeerKey[] {
    const from = this.#senders.get(id) ?? [];
    this.#senders.delete(id);
    return from;
  }
}
