/**
 * Searches every order of messages, timers, disk writes and crashes among honest producers, breadth first. It checks that
 * committed blocks never conflict, that no producer halts, breaks an invariant or finds evidence against another, and that
 * a commit is reachable from every state.
 *
 * A message that was sent may arrive at any time, repeatedly or never, until its link breaks. A state with more messages
 * under way can therefore do all that one with fewer can, and only the former is searched.
 *
 * Left out: Byzantine producers, changes of producers or engines, old backups, invalid blocks, reads, leadership transfers,
 * messages that outlive a process, and the lengths of timeouts. Sync is reduced to offering a peer's blocks and certificates.
 */
import type { Input, OwnEvent } from "./chain.ts";
import type { ProducerState } from "./machine.ts";
import { CalmRun, ProgressCheck } from "./progress.ts";
import { type Bounds, Cluster, isCrash, nameWorld, Violation, type World } from "./world.ts";

export interface Outcome {
  /** Number of the states of all producers with their messages, and of the states of single producers. */
  readonly states: number;
  readonly producerStates: number;
  readonly isWhole: boolean;
  readonly counterexample?: { readonly rule: string; readonly trace: readonly string[] };
}

interface State {
  readonly world: World;
  readonly crashes: number;
  readonly timeoutsLeft: number;
  /** The messages that may arrive. */
  readonly messages: readonly Input[];
  readonly from: State | undefined;
  readonly by: readonly Input[];
  isCovered: boolean;
}

export class Search {
  readonly #bounds: Bounds;
  readonly #cluster: Cluster;
  readonly #progress: ProgressCheck;
  /** For each world and number of crashes, the states of which none has all messages of another. */
  readonly #found = new Map<string, State[]>();
  #next: State[] = [];
  #states = 0;

  constructor(bounds: Bounds) {
    this.#bounds = bounds;
    this.#cluster = new Cluster(bounds);
    this.#progress = new ProgressCheck(this.#cluster);
  }

  run(maxStates: number): Outcome {
    let current: State | undefined;
    try {
      let world = this.#cluster.first;
      if (this.#bounds.begin !== "genesis") world = new CalmRun(this.#cluster, world).runUntilCommit();
      if (this.#bounds.begin === "confirmed") world = new CalmRun(this.#cluster, world).loseDisk(1);
      const { timeouts: timeoutsLeft = Number.POSITIVE_INFINITY } = this.#bounds;
      this.#add({ world, crashes: 0, timeoutsLeft, messages: [], from: undefined, by: [], isCovered: false });
      while (this.#next.length > 0)
        for (current of this.#next.splice(0)) {
          if (current.isCovered) continue;
          if (this.#states >= maxStates) return this.#report(false);
          this.#progress.check(current.world);
          this.#expand(current);
        }
      return this.#report(true);
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      return { ...this.#report(false), counterexample: { rule: error.message, trace: this.#trace(current, error) } };
    }
  }

  #report(isWhole: boolean): Outcome {
    return { states: this.#states, producerStates: this.#cluster.producerStates, isWhole };
  }

  #trace(last: State | undefined, { inputs }: Violation): string[] {
    const path: Input[] = [];
    for (let state = last; state !== undefined; state = state.from) path.unshift(...state.by);
    const describe = (input: Input): string => this.#cluster.chain.describe(input);
    return [...path.map(describe), ...inputs.map((input) => `then ${describe(input)}`)];
  }

  #expand(state: State): void {
    const reached: State[] = [];
    // An input that only adds messages, such as a repetition or an answer, leads to a state that covers this one.
    let covering = state;
    for (const input of this.#listInputs(state)) {
      const next = this.#follow(covering, input);
      if (next.world !== state.world || !covers(next, covering)) reached.push(next);
      else if (next.messages.length > covering.messages.length) covering = next;
    }
    if (covering !== state) return this.#add(covering);
    this.#states++;
    for (const next of reached) if (this.#isWithinBounds(next.world)) this.#add(next);
  }

  #listInputs({ world, crashes, timeoutsLeft, messages }: State): Input[] {
    const inputs: Input[] = [];
    for (const [index, { writes, mayProduce, hasRecord }] of world.producers.entries()) {
      const add = (kind: OwnEvent): void => void inputs.push(this.#cluster.getOwnInput(index, kind));
      const crash = this.#bounds.crashes[crashes];
      if (crash !== undefined) add(crash);
      if (writes > 0) add("finishes a write");
      if (writes >= this.#bounds.writes) continue;
      if (!hasRecord) add("has its loss confirmed");
      if (mayProduce) add("makes a block");
      add("repeats its messages");
      if (timeoutsLeft > 0) add("times out");
      inputs.push(...this.#cluster.listOffers(world, index));
      for (const message of messages) if (message.to === index) inputs.push(message);
    }
    return inputs;
  }

  #follow(state: State, input: Input): State {
    const crashes = state.crashes + Number(input.event.kind === this.#bounds.crashes[state.crashes]);
    const by: Input[] = [];
    let { world, messages } = state;
    const apply = (each: Input): void => {
      by.push(each);
      const change = this.#cluster.apply(world, each);
      if (isCrash(each)) messages = messages.filter(({ to, from }) => to !== each.to && from !== each.to);
      world = change.world;
      messages = unite(messages, change.messages);
    };
    try {
      apply(input);
      // A producer that waits for its disk can only finish the write or crash.
      if (crashes === this.#bounds.crashes.length)
        for (const index of world.producers.keys())
          while ((world.producers[index] as ProducerState).writes >= this.#bounds.writes)
            apply(this.#cluster.getOwnInput(index, "finishes a write"));
    } catch (error) {
      if (error instanceof Violation) error.inputs.push(...by);
      throw error;
    }
    const isSame = world.producers.every((each, index) => each === state.world.producers[index]);
    const timeoutsLeft = state.timeoutsLeft - Number(input.event.kind === "times out");
    return { world: isSame ? state.world : world, crashes, timeoutsLeft, messages, from: state, by, isCovered: false };
  }

  #isWithinBounds({ producers }: World): boolean {
    return producers.every(({ view, height }) => view <= this.#bounds.views && height <= this.#bounds.height);
  }

  #add(state: State): void {
    const name = `${state.crashes} ${nameWorld(state.world)}`;
    const others = this.#found.get(name) ?? [];
    if (others.some((other) => covers(other, state))) return;
    for (const other of others) other.isCovered = covers(state, other);
    this.#found.set(name, [...others.filter(({ isCovered }) => !isCovered), state]);
    this.#next.push(state);
  }
}

/** Adds messages to a list that is ordered by their numbers. */
function unite(messages: readonly Input[], sent: readonly Input[]): readonly Input[] {
  if (sent.every((message) => messages.includes(message))) return messages;
  return [...new Set([...messages, ...sent])].sort((a, b) => a.number - b.number);
}

/** Whether a state can do all that another state of the same world can. */
function covers(state: State, other: State): boolean {
  let found = 0;
  for (const message of state.messages) if (message === other.messages[found]) found++;
  return found === other.messages.length && state.timeoutsLeft >= other.timeoutsLeft;
}
