/**
 * A simulated cluster for tests of one situation. The test drives it step by step, with methods for processes, links,
 * disks and transactions. Time is virtual, in ms. Nodes are given by their index, producers first. All oracles check
 * the run.
 *
 *     const cluster = Cluster.open(3);
 *     cluster.isolate(cluster.leader);
 *     cluster.awaitLeader();
 *     cluster.heal();
 *     cluster.settle();
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { RULES_VERSION, type Versions } from "../../../chain/versions.ts";
import type { ReplicaStatus } from "../../../consensus/replica/types.ts";
import { ByzantineProducer, type BehaviourName } from "../byzantine/producer.ts";
import type { ByzantineToolkit } from "../byzantine/toolkit.ts";
import { assertStatesMatchModel } from "../oracles/convergence.ts";
import type { HostileNode } from "../byzantine/hostileNodes.ts";
import { DEFAULT_WORKLOAD, NO_FAULTS, NO_WORKLOAD } from "../faultProfiles.ts";
import { CONVERGENCE_MS } from "../run.ts";
import type { Damage } from "../world/diskDamage.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { Simulation } from "../simulation.ts";
import type { SimulationOptions } from "../simulationOptions.ts";
import { RuleBroken } from "../violation.ts";
import { BlockMaker } from "./blockMaker.ts";
import { ScriptedPeer } from "./scriptedPeer.ts";

/** Longest time until a leader is elected after a start or a crash, ms: two timeouts and a vote. */
const ELECTION_MS = 3_000;
/** Longest time until a transaction is irreversible when a quorum is up, ms. */
const COMMIT_MS = 5_000;
/** Longest time until a change of the producer set has ended and the new set has committed a block, ms. */
const CHANGE_MS = 10_000;
/** Time until peers detect a crash through their broken links, ms. */
const CRASH_DETECTION_MS = 20;
/** Interval at which a cluster is checked while it settles, ms. */
const POLL_INTERVAL_MS = 50;

export type ClusterOptions = Partial<Omit<SimulationOptions, "producers">>;

export class Cluster {
  readonly simulation: Simulation;
  readonly blockMaker: BlockMaker;
  readonly #scriptedPeers = new Map<number, ScriptedPeer>();

  private constructor(options: SimulationOptions) {
    this.simulation = new Simulation({ workload: NO_WORKLOAD, ...options });
    this.blockMaker = new BlockMaker(this.simulation);
  }

  /** Makes a cluster whose nodes have not started. */
  static closed(producers: number, options: ClusterOptions = {}): Cluster {
    return new Cluster({ seed: 7, producers, ...options });
  }

  /** Makes a cluster with all nodes up and an elected leader. No transaction has been submitted. */
  static open(producers: number, options: ClusterOptions = {}): Cluster {
    const cluster = Cluster.closed(producers, options);
    cluster.startAll();
    cluster.awaitLeader();
    return cluster;
  }

  // Nodes

  node(index: number): SimulatedNode {
    return this.simulation.node(index);
  }
  status(index: number): ReplicaStatus {
    return this.node(index).replica.getStatus();
  }
  /** Returns the engine's part of the status, which is cheap enough for conditions that are checked after each event. */
  engineStatus(index: number): ReplicaStatus["engine"] {
    return this.node(index).replica.engineStatus;
  }
  head(index: number): BlockNode {
    return this.node(index).replica.ledger.head;
  }
  /** Returns the node's irreversible height. */
  height(index: number): number {
    return this.node(index).replica.ledger.irreversible.height;
  }
  /** Returns the indices of all other nodes, up or down. */
  listOtherNodes(...but: readonly number[]): number[] {
    return this.simulation.nodes.map((node) => node.index).filter((index) => !but.includes(index));
  }
  get up(): number[] {
    return this.simulation.nodes.filter((node) => node.isUp).map((node) => node.index);
  }
  /** Index of the leader. Throws when nobody leads. */
  get leader(): number {
    const leader = this.simulation.findLeader();
    if (leader === undefined) throw new Error("nobody leads");
    return leader;
  }

  // Time

  advance(ms: number): void {
    this.simulation.advance(ms);
  }
  /**
   * Runs until `holds` returns true.
   * @returns the time that it took, ms; throws RuleBroken when that exceeds the bound
   */
  runUntil(what: string, holds: () => boolean, boundMs: number): number {
    return this.simulation.runUntil(what, holds, boundMs);
  }
  /**
   * Waits until the first block of a leader's view is irreversible on that leader, and returns the leader's index.
   * @param instead a node that does not count as the leader
   */
  awaitLeader(instead?: number, boundMs = ELECTION_MS): number {
    const opened = (): boolean => {
      const leader = this.simulation.findLeader();
      if (leader === undefined || leader === instead) return false;
      const { ledger, engineStatus } = this.node(leader).replica;
      return ledger.irreversible.view === engineStatus.view;
    };
    this.runUntil("a leader is elected", opened, boundMs);
    return this.leader;
  }

  // Processes

  start(index: number): void {
    this.simulation.start(index);
  }
  /** Starts all nodes that are down, except those that a scripted peer has replaced. */
  startAll(): void {
    for (const { index, isUp } of this.simulation.nodes)
      if (!isUp && !this.#scriptedPeers.has(index)) this.start(index);
  }
  /**
   * Crashes a node.
   * @param silent if true, the whole machine fails, so peers detect the crash only when their pings time out
   */
  crash(index: number, silent = false): void {
    this.simulation.crash(index, silent);
  }
  /** Deletes the disk of a node that is down. */
  loseDisk(index: number): void {
    this.damageDisk(index, "disk");
  }
  /** Damages the disk of a stopped node, and notifies the oracles of the data that it may have lost. */
  damageDisk(index: number, damage: Damage): void {
    const node = this.node(index);
    node.damageDisk(damage);
    this.simulation.oracles.onDiskDamage(node, damage);
  }
  /** Lets a function replace each frame that a node sends by none, one or several others. */
  interceptFrames(index: number, instead: HostileNode["rewriteFrame"]): void {
    this.node(index).hostile = { index, garbles: false, rewriteFrame: instead, onHeal: () => undefined };
  }
  /** Replaces a node by a peer whose messages the test chooses. The node crashes first if it is up. */
  replaceWithScriptedPeer(index: number): ScriptedPeer {
    if (this.node(index).isUp) {
      this.crash(index);
      this.advance(CRASH_DETECTION_MS);
    }
    const scripted = this.#scriptedPeers.get(index) ?? new ScriptedPeer(this.simulation, index);
    this.#scriptedPeers.set(index, scripted);
    return scripted;
  }

  // Links

  /** Blocks one direction of a link. The nodes detect this only when their pings time out. */
  block(from: number, to: number): void {
    this.simulation.network.block(from, to);
  }
  unblock(from: number, to: number): void {
    this.simulation.network.unblock(from, to);
  }
  /** Blocks both directions of all links between two groups of nodes. */
  part(these: readonly number[], those: readonly number[]): void {
    for (const a of these) {
      for (const b of those) {
        this.block(a, b);
        this.block(b, a);
      }
    }
  }
  isolate(index: number): void {
    this.part([index], this.listOtherNodes(index));
  }
  join(these: readonly number[], those: readonly number[]): void {
    for (const a of these) {
      for (const b of those) {
        this.unblock(a, b);
        this.unblock(b, a);
      }
    }
  }
  heal(): void {
    this.simulation.network.clearAllLinkFaults();
  }

  // Transactions

  /**
   * Submits new transactions.
   * @returns their ids
   */
  submit(index: number, count = 1): string[] {
    return this.simulation.workload.submitNewTransactions(this.node(index), count);
  }
  /**
   * Submits a transaction that writes this key and has a long lifetime.
   * @returns its id
   */
  write(index: number, key: string): string {
    return this.simulation.workload.submitLongLivedTransaction(this.node(index), key);
  }
  /** Submits transactions, and waits until the node has reported all of them as irreversible. */
  commit(index: number, count = 1): void {
    const { workload } = this.simulation;
    const before = workload.counts.irreversible;
    this.submit(index, count);
    this.runUntil("transactions become irreversible", () => workload.counts.irreversible >= before + count, COMMIT_MS);
  }
  /** Submits transactions at a node until this many more blocks are irreversible. */
  growChain(index: number, blocks: number): void {
    const { finality } = this.simulation.oracles;
    for (const end = finality.height + blocks; finality.height < end;) this.commit(index);
  }
  // Producer sets

  /** Proposes a producer set, and its engine. The order of the indices is the order of the producers. */
  propose(at: number, producers: readonly number[], engine?: EngineName): void {
    this.simulation.propose(at, producers, engine);
  }
  /**
   * Proposes a producer set, and waits until its new producers have confirmed that they can vote and a leader has begun
   * the change.
   */
  beginProducerChange(at: number, producers: readonly number[], engine?: EngineName): void {
    this.propose(at, producers, engine);
    const hasBegun = (index: number): boolean => this.head(index).setsAfter.next !== undefined;
    this.runUntil("the change begins", () => this.up.some(hasBegun), CHANGE_MS);
  }
  /**
   * Returns the producers that vote on the child of a node's head block. During a producer change, the outgoing set.
   */
  listProducers(index: number): number[] {
    return this.head(index).setsAfter.current.producers.map((key) => this.simulation.indexOf(key));
  }
  /**
   * Proposes a producer set, and waits until the change is complete.
   * @returns the time that it took, ms
   */
  changeProducers(at: number, producers: readonly number[], boundMs = CHANGE_MS): number {
    this.propose(at, producers);
    return this.awaitProducerChangeDone(producers, boundMs);
  }
  /**
   * Waits until an irreversible block at every running node shows that the change to these producers is complete.
   * @param but nodes that are not waited for
   * @returns the time that it took, ms
   */
  awaitProducerChangeDone(producers: readonly number[], boundMs = CHANGE_MS, but: readonly number[] = []): number {
    const isChanged = (index: number): boolean => {
      const { oldest: bottom } = this.node(index).replica.ledger;
      const { current, next } = bottom.sets;
      const indices = current.producers.map((key) => this.simulation.indexOf(key));
      return next === undefined && indices.join() === producers.join();
    };
    return this.runUntil(
      `${producers.join(" ")} produce`,
      () => this.up.filter((index) => !but.includes(index)).every(isChanged),
      boundMs,
    );
  }

  /**
   * Proposes newer protocol versions, and waits until every running node has an irreversible block validated under
   * them.
   */
  upgrade(at: number, versions: Partial<Versions>, boundMs = CHANGE_MS): void {
    this.simulation.proposeVersions(at, versions);
    const isUpgraded = (index: number): boolean => {
      const decided = this.node(index).replica.ledger.irreversible.sets.current.versions;
      return (Object.keys(versions) as (keyof Versions)[]).every((name) => decided[name] === versions[name]);
    };
    this.runUntil("newer versions are in force", () => this.up.every(isUpgraded), boundMs);
  }

  /** Returns the height and index of a transaction in the irreversible chain, or undefined if it is not there. */
  findTransactionPosition(id: string): { readonly height: number; readonly index: number } | undefined {
    return this.simulation.oracles.transactions.findPosition(id);
  }

  // Reads and planned stops

  /** Begins a linearizable read at a node. An oracle checks the answer. */
  read(index: number): void {
    this.simulation.read(this.node(index));
  }
  get reads(): { readonly seen: number; readonly refused: number } {
    return this.simulation.oracles.reads.counts;
  }
  /**
   * Stops a node gracefully: a leader transfers leadership first.
   * @returns the time that it took, ms
   */
  stop(index: number, boundMs = COMMIT_MS): number {
    let mayStop = false;
    this.simulation.listeners.push({
      onStep: (node, _, effects) => {
        if (node.index === index) mayStop ||= effects.some((effect) => effect.kind === "handedOver");
      },
    });
    this.node(index).step({ kind: "handOver" });
    const took = this.runUntil("the node may stop", () => mayStop, boundMs);
    this.crash(index);
    return took;
  }

  // End of a run

  /** Runs `happens` while the workload submits transactions, then waits until all of them have an outcome. */
  runUnderLoad(happens: () => void): void {
    this.simulation.beginWorkload();
    happens();
    this.simulation.endWorkload();
    this.awaitConvergence();
  }

  /**
   * Waits until all running nodes agree on one irreversible chain, and checks their states. Does not repair any fault.
   */
  awaitConvergence(boundMs = CONVERGENCE_MS): void {
    const end = this.simulation.nowMs + boundMs;
    for (let why = this.#explainNotConverged(); why !== undefined; why = this.#explainNotConverged()) {
      if (this.simulation.nowMs >= end) throw new RuleBroken("liveness", `settles within ${boundMs} ms`, why, this.up);
      this.advance(POLL_INTERVAL_MS);
    }
    assertStatesMatchModel(this.simulation);
  }

  #explainNotConverged(): string | undefined {
    const [first, ...rest] = this.up;
    if (first === undefined) return "nobody is up";
    const { id, height } = this.head(first);
    for (const index of rest)
      if (this.head(index).id !== id)
        return `heads differ: ${height} at node ${first}, ${this.head(index).height} at ${index}`;
    for (const index of this.up)
      if (this.height(index) !== height) return `node ${index}: irreversible ${this.height(index)} of ${height}`;
    const [open] = this.simulation.workload.unresolved;
    return open && `node ${open.node} has not told what became of ${open.id}`;
  }
}

/** Makes a BFT cluster with all nodes up and the first view open. */
export function openBftCluster(producers: number, options: ClusterOptions = {}): Cluster {
  return Cluster.open(producers, { engine: "bft", ...options });
}

/** Makes a Byzantine producer adopt the behaviour `how` indefinitely. */
export function startByzantineBehaviour(cluster: Cluster, byzantine: number, how: BehaviourName): void {
  const { hostile } = cluster.node(byzantine);
  if (!(hostile instanceof ByzantineProducer)) throw new Error(`node ${byzantine} is not Byzantine`);
  hostile.begin(how, Number.POSITIVE_INFINITY);
}

/**
 * Returns a toolkit that builds blocks and votes signed with a node's key, even if a scripted peer replaced the node.
 */
export function createByzantineToolkit(cluster: Cluster, index: number): ByzantineToolkit {
  return cluster.simulation.createByzantineToolkit(cluster.node(index));
}

/** Options of a fault-free network with a nearly constant latency, so that single messages can be traced. */
interface CalmNetworkOptions {
  readonly engine: EngineName;
  /** Version of the rules with which the chain begins. Default: the newest. */
  readonly rules?: number;
  readonly followers: number;
  readonly seed: number;
  /** Time until a message arrives, ms, within 20 %. A disk write takes a quarter of it. */
  readonly latencyMs: number;
  /** Transactions per second, which are submitted to random nodes. */
  readonly load: number;
}

export function calmNetwork({
  engine,
  rules = RULES_VERSION,
  followers,
  seed,
  latencyMs,
  load,
}: CalmNetworkOptions): ClusterOptions {
  return {
    engine,
    rules,
    followers,
    seed,
    changes: "proposed",
    faults: {
      ...NO_FAULTS,
      latency: { ...NO_FAULTS.latency, lowMs: 0.8 * latencyMs, highMs: 1.2 * latencyMs },
      disk: { typicalMs: latencyMs / 4, capMs: latencyMs },
    },
    workload: { ...DEFAULT_WORKLOAD, transactionsPerSecond: load },
  };
}
