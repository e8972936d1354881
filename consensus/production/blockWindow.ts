/** Limits a leader's uncommitted blocks to what its links have lately carried, and its voters have executed. */
import { type Flight, FlowWindow } from "../../base/flowWindow.ts";
import { estimateBlockBytes } from "../../chain/block/block.ts";
import { STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import type { Transport } from "../../net/transport/types.ts";
import { UNCERTIFIED_BYTES_MAX } from "../bft/guarantees.ts";
import { FORWARD_MAX_BYTES } from "../constants.ts";
import { BLOCK_BUDGET_MS } from "../protocol/stepTimer.ts";
import { LINK_WINDOW } from "../linkCapacity.ts";
import { estimateRoundTripMs } from "../peers/roundTrip.ts";
import type { Core } from "../protocol/context.ts";

/** Steps that weigh as much as a byte, so that the smallest window also holds about one full block of execution. */
const STEPS_PER_BYTE = (BLOCK_BUDGET_MS * STEPS_PER_MS) / LINK_WINDOW.min;

export class BlockWindow {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #window = new FlowWindow({ ...LINK_WINDOW, max: UNCERTIFIED_BYTES_MAX / 2 });
  /** This leader's uncommitted blocks on the head's branch, oldest first. */
  readonly #flights = new Map<BlockNode, Flight>();
  #committedHeight = 0;
  #promptBytes = FORWARD_MAX_BYTES;

  constructor(core: Core, transport: Transport) {
    this.#core = core;
    this.#transport = transport;
  }

  /**
   * Size at which the next block is full; 0 while the window is. It is half the window, so that one block travels while
   * another is voted on.
   */
  get blockBytes(): number {
    const { ledger, now, options } = this.#core;
    if (!this.#window.hasRoom(now())) return 0;
    const isAlone = ledger.head.setsAfter.members.length === 1;
    return Math.min(options.settings.blockBytes, isAlone ? Number.POSITIVE_INFINITY : this.#window.getSize(now()) / 2);
  }

  /**
   * Size of a transaction that the links are known to carry promptly. It is the greatest window since the last block that was
   * large and quick to execute, so that no member can lower it by slow transactions.
   */
  get promptBytes(): number {
    return this.#promptBytes;
  }

  onBlockProduced(node: BlockNode): void {
    const amount = estimateBlockBytes(node.block) + Math.ceil((node.execution?.steps ?? 0) / STEPS_PER_BYTE);
    this.#flights.set(node, this.#window.begin(amount, this.#core.now()));
  }

  /** Ends the flights of blocks that are committed, or whose view is over. */
  update(): void {
    const { ledger, now, effects, getEngineAdapter } = this.#core;
    const { head, committed } = ledger;
    for (const [node, flight] of this.#flights) {
      if (node.height <= committed.height) {
        // A commit takes the block and one round of votes, or under BFT two. Each vote waits for a write.
        const rounds = getEngineAdapter().trustsProducers ? 1 : 2;
        const oneWayMs = estimateRoundTripMs(this.#transport, node.sets.members) / 2;
        this.#window.finish(flight, now(), oneWayMs + rounds * (oneWayMs + effects.diskMs));
      } else if (node.view === head.view) break;
      else this.#window.finish(flight, now());
      this.#flights.delete(node);
      const bytes = estimateBlockBytes(node.block);
      const isLinkSample = bytes > FORWARD_MAX_BYTES && flight.amount - bytes < LINK_WINDOW.min;
      this.#promptBytes = Math.max(isLinkSample ? FORWARD_MAX_BYTES : this.#promptBytes, this.#window.getSize(now()));
    }
    if (committed.height === this.#committedHeight || this.#flights.size > 0) return;
    this.#committedHeight = committed.height;
    // Start from what another leader gets here within one commit, because a BFT turn is too short to probe a distant link.
    let bytes = 0;
    for (let at: BlockNode | undefined = head; at !== undefined && at.height > committed.height; at = at.parent)
      bytes += estimateBlockBytes(at.block);
    this.#window.adopt(2 * bytes, now());
  }
}
