/** A producer as a machine of numbered states. Each transition runs once on the real engine, and is looked up afterwards. */
import type { Block } from "../../../chain/block/block.ts";
import { createAbstraction } from "./abstraction.ts";
import type { Chain, Event, Input, OwnEvent } from "./chain.ts";
import { ObjectStates, type SavedState } from "./objectStates.ts";
import { type Output, Producer } from "./producer.ts";

/** A state of one producer, with what the search needs to know of it. */
export interface ProducerState {
  readonly number: number;
  readonly view: number;
  readonly head: Block;
  readonly committed: Block;
  /** The blocks in memory. */
  readonly blocks: ReadonlySet<Block>;
  /** Height of the highest block, and of the newest commit certificate. */
  readonly height: number;
  readonly certifiedHeight: number;
  /** The blocks and certificates that sync can give to each producer, by its index. */
  readonly offers: readonly (readonly Input[])[];
  readonly writes: number;
  readonly mayProduce: boolean;
  readonly hasRecord: boolean;
  readonly status: string;
  readonly saved: SavedState;
  readonly transitions: Map<Input, Transition>;
}

export interface Transition extends Output {
  readonly to: ProducerState;
  /** The rule that the producer has broken in this step. */
  readonly fault?: string;
}

export class Machine {
  readonly first: Transition;
  readonly #chain: Chain;
  readonly #index: number;
  readonly #producer: Producer;
  readonly #objects: ObjectStates;
  readonly #states = new Map<number, ProducerState>();
  readonly #ownInputs = new Map<OwnEvent, Input>();
  /** States with the same blocks and certificates share their offers. */
  readonly #offers = new Map<number, Pick<ProducerState, "blocks" | "offers">>();

  constructor(chain: Chain, index: number, hasTransaction: boolean) {
    this.#chain = chain;
    this.#index = index;
    this.#producer = new Producer(chain, index, hasTransaction);
    this.#objects = new ObjectStates(createAbstraction(() => this.#producer.now));
    this.first = this.#run({ kind: "restarts" });
  }

  get size(): number {
    return this.#states.size;
  }

  getOwnInput(kind: OwnEvent): Input {
    if (!this.#ownInputs.has(kind)) this.#ownInputs.set(kind, this.#chain.toInput(this.#index, this.#index, { kind }));
    return this.#ownInputs.get(kind) as Input;
  }

  step(state: ProducerState, input: Input): Transition {
    let transition = state.transitions.get(input);
    if (transition !== undefined) return transition;
    this.#objects.restore(state.saved);
    try {
      transition = this.#run(input.event);
    } catch (error) {
      transition = { to: state, messages: [], wanted: [], fault: (error as Error).message };
    }
    state.transitions.set(input, transition);
    return transition;
  }

  #run(event: Event): Transition {
    const { messages, wanted } = this.#producer.step(event);
    const identity = this.#objects.identify(this.#producer);
    if (!this.#states.has(identity)) this.#states.set(identity, this.#describeState());
    return { to: this.#states.get(identity) as ProducerState, messages, wanted };
  }

  #describeState(): ProducerState {
    const { engine, ledger, finality, writes, disk } = this.#producer;
    const saved = this.#objects.save(this.#producer);
    const { blocks, offers } = this.#listOffers();
    return {
      number: this.#states.size,
      view: engine.state.view,
      head: ledger.head.block,
      committed: ledger.committed.block,
      blocks,
      height: Math.max(...Array.from(blocks, ({ header }) => header.height)),
      certifiedHeight: finality.newest?.height ?? 0,
      offers,
      writes: writes.length,
      mayProduce: engine.lead.planNextBlock() !== undefined,
      hasRecord: disk.record !== undefined,
      status: `${engine.state.status} ${engine.abstention?.code ?? ""}`.trim(),
      saved,
      transitions: new Map(),
    };
  }

  #listOffers(): Pick<ProducerState, "blocks" | "offers"> {
    const { engine, ledger, finality } = this.#producer;
    const chain = this.#chain;
    const blocks = new Set(Array.from(ledger.listNodes(), ({ block }) => block));
    const [prepared, final] = [engine.bft?.highestPrepared, finality.newestHere];
    const identity = this.#objects.identify([blocks, prepared?.bytes, final?.bytes]);
    const known = this.#offers.get(identity);
    if (known !== undefined) return known;
    const held = new Set([...chain.listBranch(ledger.oldest.block).slice(1), ...blocks]);
    held.delete(chain.first);
    const events = Array.from(held, (block): Event => ({ kind: "block", block }));
    if (prepared !== undefined)
      events.push({
        kind: "certificate",
        bytes: prepared.bytes,
        block: chain.getBlock(prepared.ref.id),
        isFinal: false,
      });
    if (final !== undefined)
      events.push({ kind: "certificate", bytes: final.bytes, block: chain.getBlock(final.id), isFinal: true });
    const offers = chain.keys.map((_, to) =>
      to === this.#index ? [] : events.map((event) => chain.toInput(to, to, event)),
    );
    this.#offers.set(identity, { blocks, offers });
    return { blocks, offers };
  }
}
