/**
 * Invariants of network links. Block sync (oracle 6): a node receives a block's parent first, and each block at most
 * once per direction of a link. Routing: next hops never form a loop.
 */
import type { RouteView } from "../../../net/transport/types.ts";
import { RuleBroken } from "../violation.ts";

/** The receiver of a streamed block. */
interface BlockReceiver {
  /** Returns whether the receiver has a block: in its ledger, as an orphan, or as an irreversible block. */
  hasBlock(id: string): boolean;
  readonly irreversibleHeight: number;
}

/** A streamed block. */
interface StreamedBlock {
  readonly id: string;
  readonly parent: string;
  readonly height: number;
}

/** State of one direction of a link since the link came up. */
interface Direction {
  /** Virtual time at which each block arrived, by id, microseconds. */
  readonly blocks: Map<string, number>;
  /**
   * Highest `echo` (acknowledged sequence number) in the `hello` messages delivered in this direction. 0 before the
   * handshake.
   */
  echoed: number;
}

/** Checks the blocks that are streamed over each link. */
export class BlockStreamOracle {
  readonly #directions = new Map<string, Direction>();

  /** Resets the stream from `from` to `to` when `to` is notified that the link is up. */
  onLinkUp(from: number, to: number): void {
    this.#directions.set(`${from}>${to}`, { blocks: new Map(), echoed: 0 });
  }

  onHelloDelivered(from: number, to: number, echo: number): void {
    const direction = this.#getDirectedLinkState(from, to);
    direction.echoed = Math.max(direction.echoed, echo);
  }

  /**
   * Checks that `from` streams a block to `to` only after the `hello` handshake, and does not send back a block that
   * `to` sent.
   * @param seenUs virtual time up to which `from` has processed all received blocks, microseconds
   * @param hasUnread returns whether `from` still has unprocessed frames, whose blocks it cannot know yet
   */
  onBlockSent(from: number, to: number, id: string, seenUs: number, hasUnread = (): boolean => false): void {
    const back = this.#getDirectedLinkState(to, from);
    if (back.echoed === 0) {
      const detail = `${from} streams to ${to}, which has echoed none of its hellos`;
      throw new RuleBroken("sync", "a node streams blocks only after a matching pair of hellos [H1]", detail, [
        from,
        to,
      ]);
    }
    const arrivedUs = back.blocks.get(id);
    if (arrivedUs !== undefined && arrivedUs < seenUs && !hasUnread()) {
      throw new RuleBroken(
        "sync",
        "a block is not sent back to the peer that sent it [H3]",
        `${id}, ${from} to ${to}`,
        [from, to],
      );
    }
  }

  onBlockDelivered(
    from: number,
    to: number,
    { id, parent, height }: StreamedBlock,
    receiver: BlockReceiver,
    nowUs: number,
  ): void {
    const { blocks } = this.#getDirectedLinkState(from, to);
    if (blocks.has(id)) {
      throw new RuleBroken(
        "sync",
        "a block crosses a link at most once in each direction",
        `block ${height} ${id}, ${from} to ${to}`,
        [from, to],
      );
    }
    blocks.set(id, nowUs);
    if (blocks.has(parent) || receiver.hasBlock(parent) || height <= receiver.irreversibleHeight + 1) return;
    throw new RuleBroken(
      "sync",
      "the parent of a block arrives before it on a link",
      `block ${height} ${id}, ${from} to ${to}`,
      [from, to],
    );
  }

  #getDirectedLinkState(from: number, to: number): Direction {
    const direction = this.#directions.get(`${from}>${to}`);
    if (direction === undefined) throw new Error(`no link from ${from} to ${to} was ever up`);
    return direction;
  }
}

/** The parts of a node that the check for routing loops reads. */
interface Router {
  readonly index: number;
  readonly key: string;
  readonly isProducer: boolean;
  readonly isUp: boolean;
  /** Set if the node is faulty and may misreport its routes. The loop check skips such nodes. */
  readonly hostile?: unknown;
  readonly replica: { listRoutes(): readonly RouteView[] };
}

export interface Routers {
  readonly nodes: readonly Router[];
  readonly indexOf: (key: string) => number;
  readonly isLinked: (a: number, b: number) => boolean;
}

/**
 * Checks that the next hops of correct nodes form no loop over the links that are up. The Babel routing protocol (RFC
 * 8966) guarantees this at all times.
 */
export function assertNoRoutingLoop({ nodes, indexOf, isLinked }: Routers): void {
  // Next hop of each node, by producer.
  const hops = new Map<string, (number | undefined)[]>();
  for (const node of nodes) {
    if (!node.isUp || node.hostile !== undefined) continue;
    for (const { producer, via } of node.replica.listRoutes()) {
      const next = via === undefined ? undefined : indexOf(via);
      if (next === undefined || !isLinked(node.index, next)) continue;
      const of = hops.get(producer) ?? [];
      of[node.index] = next;
      hops.set(producer, of);
    }
  }
  for (const [producer, next] of hops) {
    const end = indexOf(producer);
    for (const { index } of nodes) {
      const seen: number[] = [];
      for (let at: number | undefined = index; at !== undefined && at !== end; at = next[at]) {
        if (seen.includes(at))
          throw new RuleBroken("routes", "next hops never form a loop", `to ${end}: ${[...seen, at].join(" ")}`, seen);
        seen.push(at);
      }
    }
  }
}
