/** The producers of a search together, and how an input changes them. */
import type { Block } from "../../../chain/block/block.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import { Chain, type Input, type OwnEvent } from "./chain.ts";
import { Machine, type ProducerState } from "./machine.ts";

export interface Bounds {
  readonly engine: EngineName;
  readonly producers: number;
  /**
   * The search begins at the genesis, when all have committed a first block, or when after that producer 1 has
   * lost its disk, caught up, and had the loss confirmed.
   */
  readonly begin: "genesis" | "running" | "confirmed";
  /** Highest view and height that a producer reaches while faults happen. */
  readonly views: number;
  readonly height: number;
  /** Number of timeouts at all producers together. Default: any number. */
  readonly timeouts?: number;
  /** The crashes, in their order. Each can hit any producer at any moment. */
  readonly crashes: readonly ("restarts" | "loses its disk")[];
  /** Number of unfinished writes at which a producer waits for its disk. */
  readonly writes: number;
  /** BFT: whether no transaction waits until the faults end, and the blocks after which a leader closes its view. */
  readonly isIdle?: boolean;
  readonly tenureBlocks?: number;
}

export interface World {
  readonly producers: readonly ProducerState[];
  /** The highest block that any producer has ever committed. */
  readonly committed: Block;
}

/** The result of one input. */
export interface Change {
  readonly world: World;
  readonly messages: readonly Input[];
  readonly wanted: readonly string[];
}

/** A broken rule, with the inputs that have led to it since the last state of the search. */
export class Violation extends Error {
  readonly inputs: Input[] = [];
}

export class Cluster {
  readonly chain: Chain;
  readonly first: World;
  readonly #machines: readonly Machine[];

  constructor({ engine, producers, tenureBlocks, isIdle = false }: Bounds) {
    this.chain = new Chain(engine, producers, tenureBlocks);
    this.#machines = this.chain.keys.map((_, index) => new Machine(this.chain, index, !isIdle));
    this.first = { producers: this.#machines.map(({ first }) => first.to), committed: this.chain.first };
  }

  get producerStates(): number {
    return this.#machines.reduce((sum, { size }) => sum + size, 0);
  }

  getOwnInput(index: number, kind: OwnEvent): Input {
    return (this.#machines[index] as Machine).getOwnInput(kind);
  }

  /** Applies an input. After a crash, the others also notice the new link. @throws Violation */
  apply(world: World, input: Input): Change {
    const before = world.producers[input.to] as ProducerState;
    const { to, messages, wanted, fault } = (this.#machines[input.to] as Machine).step(before, input);
    if (fault !== undefined) throw new Violation(fault);
    if (to === before) return { world, messages, wanted };
    const committed = to.committed === before.committed ? world.committed : this.#merge(world.committed, to.committed);
    let change: Change = { world: { producers: world.producers.with(input.to, to), committed }, messages, wanted };
    if (!isCrash(input)) return change;
    const peer = this.chain.keys[input.to] as string;
    for (const index of world.producers.keys()) {
      if (index === input.to) continue;
      const next = this.apply(change.world, this.chain.toInput(index, index, { kind: "relink", peer }));
      change = { ...next, messages: [...change.messages, ...next.messages] };
    }
    return change;
  }

  /** Lists the blocks and certificates of its peers that a producer can take. */
  listOffers({ producers }: World, index: number): Input[] {
    const { blocks, certifiedHeight } = producers[index] as ProducerState;
    const isUseful = ({ event }: Input): boolean => {
      if (event.kind === "block")
        return !blocks.has(event.block) && blocks.has(this.chain.getBlock(event.block.header.parent));
      return event.kind === "certificate" && blocks.has(event.block) && event.block.header.height > certifiedHeight;
    };
    return producers.flatMap(({ offers }) => (offers[index] as readonly Input[]).filter(isUseful));
  }

  #merge(a: Block, b: Block): Block {
    const [low, high] = a.header.height <= b.header.height ? [a, b] : [b, a];
    if (!this.chain.listBranch(high).includes(low)) throw new Violation("two committed blocks conflict");
    return high;
  }
}

export function isCrash({ event: { kind } }: Input): boolean {
  return kind === "restarts" || kind === "loses its disk" || kind === "has its loss confirmed";
}

export function nameWorld({ producers, committed }: World): string {
  let name = `${committed.header.height}.${committed.id.slice(0, 8)}`;
  for (const { number } of producers) name += ` ${number}`;
  return name;
}
