/**
 * Shows that a commit is reachable from a world once the faults end. All messages under way are lost, so the engines have
 * to repeat whatever they need. Then messages arrive in order, transactions wait, the producers time out in turn, and the
 * operator confirms a lost record. No bound on views or blocks applies.
 */
import type { Input, OwnEvent } from "./chain.ts";
import type { ProducerState } from "./machine.ts";
import { type Cluster, isCrash, nameWorld, Violation, type World } from "./world.ts";

/** Number of timeouts of each producer after which a chain counts as stopped. */
const TIMEOUTS_MAX = 8;
/** Number of inputs after which the producers count as answering each other for ever. */
const INPUTS_MAX = 20_000;

export class ProgressCheck {
  readonly #cluster: Cluster;
  /** Names of the worlds from which a commit is reachable. */
  readonly #live = new Set<string>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** @throws Violation if some producer commits no further block */
  check(world: World): void {
    const names: string[] = [];
    const isKnownLive = (reached: World): boolean => {
      const name = nameWorld(reached);
      if (reached.committed === world.committed) names.push(name);
      return this.#live.has(name);
    };
    new CalmRun(this.#cluster, world).runUntilCommit(isKnownLive);
    for (const name of names) this.#live.add(name);
  }
}

/** A run without faults. */
export class CalmRun {
  readonly #cluster: Cluster;
  readonly #height: number;
  readonly #inputs: Input[] = [];
  readonly #wanted = new Set<string>();
  #queue: Input[] = [];
  #world: World;

  constructor(cluster: Cluster, world: World) {
    this.#cluster = cluster;
    this.#world = world;
    this.#height = world.committed.header.height;
  }

  /**
   * Runs until every producer has committed a further block.
   * @param mayStop ends the run early; it is asked whenever no message is under way
   * @throws Violation
   */
  runUntilCommit(mayStop: (world: World) => boolean = () => false): World {
    try {
      if (mayStop(this.#world)) return this.#world;
      for (const _ of this.#listPhases()) {
        this.#settle();
        const hasCommitted = this.#world.producers.every(({ committed }) => committed.header.height > this.#height);
        if (hasCommitted || mayStop(this.#world)) return this.#world;
      }
      const states = this.#world.producers.map(({ status, view }) => `${status} in view ${view}`);
      throw new Violation(`the chain stops for good: ${states.join(", ")}`);
    } catch (error) {
      if (error instanceof Violation) error.inputs.push(...this.#inputs);
      throw error;
    }
  }

  /** Lets a producer lose its disk and catch up, and confirms the loss. */
  loseDisk(index: number): World {
    this.#applyOwn(index, "loses its disk");
    this.#settle();
    this.#applyOwn(index, "has its loss confirmed");
    return this.#world;
  }

  *#listPhases(): Generator<void> {
    const indices = [...this.#world.producers.keys()];
    const applyToAll = (kind: OwnEvent): void => indices.forEach((index) => this.#applyOwn(index, kind));
    yield;
    for (let turn = 0; turn < TIMEOUTS_MAX * indices.length; turn++) {
      // A question, its answer and what follows from that can each need a repetition.
      for (let i = 0; i < 3; i++) yield applyToAll("repeats its messages");
      for (const [index, { mayProduce }] of this.#world.producers.entries())
        if (mayProduce) yield this.#applyOwn(index, "makes a block");
      const lost = this.#world.producers.findIndex(({ hasRecord }) => !hasRecord);
      // A quorum of VSR producers has to restore a record without the operator.
      const isRestored = this.#cluster.chain.genesis.engine === "vsr" && indices.length > 2;
      if (lost !== -1 && !isRestored) yield this.#applyOwn(lost, "has its loss confirmed");
      else if (turn === 0) yield;
      else yield this.#applyOwn(turn % indices.length, "times out");
      if (turn === 0 && this.#cluster.chain.genesis.engine === "bft") yield applyToAll("gets a transaction");
    }
  }

  /** Finishes all writes, and delivers all messages, blocks and certificates. */
  #settle(): void {
    for (let isBusy = true; isBusy;) {
      for (const [index, { writes }] of this.#world.producers.entries()) if (writes > 0) this.#finishWrites(index);
      for (let input = this.#queue.shift(); input !== undefined; input = this.#queue.shift()) this.#apply(input);
      const before = this.#world;
      for (const index of before.producers.keys())
        for (const input of this.#cluster.listOffers(this.#world, index)) {
          const { producers } = this.#world;
          if (this.#isSynced(input)) this.#apply(input);
          if (this.#world.producers !== producers) break;
        }
      isBusy = this.#world !== before || this.#queue.length > 0;
    }
  }

  /** Whether sync delivers this without fail: a certificate, or a block that leads to a head or to a wanted block. */
  #isSynced({ event }: Input): boolean {
    if (event.kind !== "block") return true;
    const { chain } = this.#cluster;
    const ends = [
      ...this.#world.producers.map(({ head }) => head),
      ...Array.from(this.#wanted, (id) => chain.getBlock(id)),
    ];
    return ends.some((end) => chain.listBranch(end).includes(event.block));
  }

  #applyOwn(index: number, kind: OwnEvent): void {
    this.#apply(this.#cluster.getOwnInput(index, kind));
  }

  #finishWrites(index: number): void {
    if ((this.#world.producers[index] as ProducerState).writes > 0) this.#applyOwn(index, "finishes a write");
  }

  #apply(input: Input): void {
    if (this.#inputs.push(input) > INPUTS_MAX) throw new Violation("the producers never come to rest");
    const { world, messages, wanted } = this.#cluster.apply(this.#world, input);
    this.#world = world;
    if (isCrash(input)) this.#queue = [];
    this.#queue.push(...messages);
    for (const id of wanted) this.#wanted.add(id);
    this.#finishWrites(input.to);
  }
}
