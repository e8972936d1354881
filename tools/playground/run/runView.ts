/** The state of a run at one moment, as plain data for drawing. */
import type { EngineName } from "../../../chain/genesis.ts";
import { compareBlockRefs } from "../../../chain/block/header.ts";
import { listConfigurations } from "../../../chain/producers/producerSets.ts";
import { ENGINE_RULES } from "../../../chain/versions.ts";
import type { EngineStatus } from "../../../consensus/engine.ts";
import { decodeVoteRecord } from "../../../consensus/engines/engineChange.ts";
import type { Lane } from "../../../net/types.ts";
import { isPeriodicMessage, formatMessageLabel, formatProcessName } from "../../sim/pictures/sequenceDiagram.ts";
import { START_TIME_MS } from "../../sim/world/clocks.ts";
import type { SimulatedNode } from "../../sim/world/simulatedNode.ts";
import type { Simulation } from "../../sim/simulation.ts";
import type { Violation } from "../../sim/violation.ts";
import {
  decodeBftVoteRecord,
  decodeRaftVoteRecord,
  decodeVsrVoteRecord,
  decodeWireFrame,
  type WireRef,
} from "../../sim/oracles/wireDecoders.ts";

import { type Contradiction, findEquivocation } from "./equivocation.ts";

export interface View {
  /** Virtual time, ms. */
  readonly nowMs: number;
  readonly engine: EngineName;
  /** Whether the chain's version of the block validity rules supports changing the consensus engine. */
  readonly canChangeEngine: boolean;
  /** Producers that vote on the next block: one set, or the old and the new one during a change. */
  readonly sets: readonly (readonly number[])[];
  /** The consensus engine of each producer set in `sets`, which determines that set's quorum size. */
  readonly engines: readonly EngineName[];
  readonly nodes: readonly NodeView[];
  /** Each pair of nodes once, with `a` smaller than `b`. */
  readonly links: readonly LinkView[];
  /** Messages on their way, oldest first. */
  readonly messages: readonly MessageView[];
  /** Blocks of the last `BLOCKS_SHOWN` heights, by height and then in the order in which they were made. */
  readonly blocks: readonly BlockView[];
  /** Events since the previous `View` was built, as sentences. */
  readonly events: readonly EventView[];
  /** Two headers that a producer has signed and that contradict each other (BFT only). */
  readonly contradiction: Contradiction | undefined;
  /** The invariant violation that ended the run. */
  readonly violation: Violation | undefined;
}

export interface NodeView {
  readonly index: number;
  /** The node's letter: A, B, C and so on. */
  readonly name: string;
  readonly isUp: boolean;
  /**
   * Whether the node is in the producer set at its own head. For a node that is down: whether it was an initial
   * producer.
   */
  readonly isProducer: boolean;
  /** Engine that the node runs. During an engine change, nodes may run different engines. */
  readonly engine: EngineName;
  /** Status that the node reports, or "down". */
  readonly role: EngineStatus | "down";
  readonly view: number;
  /** The node's head block and its highest irreversible block. Both are read from disk if the node is down. */
  readonly head: BlockRefView;
  readonly irreversible: BlockRefView;
  /** The node's persisted view and votes, as display strings. The node must not contradict them after a restart. */
  readonly promises: readonly string[];
  readonly isSlow: boolean;
  /** Time by which the node's clock is ahead, ms. */
  readonly clockAheadMs: number;
  /** Whether the node has ever been made Byzantine. */
  readonly isByzantine: boolean;
  /** Producers that the node can prove to be Byzantine (BFT only). */
  readonly accuses: readonly number[];
  /** Number of transactions in the node's mempool. */
  readonly waiting: number;
}

export interface BlockRefView {
  readonly id: string;
  readonly height: number;
  readonly view: number;
}

export interface LinkView {
  readonly a: number;
  readonly b: number;
  /** "cut" if the link blocks messages in at least one direction, even if the nodes have not detected that yet. */
  readonly state: "up" | "down" | "cut";
}

export interface MessageView {
  /** Number that identifies the message while it is on its way. */
  readonly id: number;
  readonly from: number;
  readonly to: number;
  readonly label: string;
  /** Kind of the message, for colours and filters. */
  readonly kind: string;
  /** True for messages that repeat all the time, like heartbeats. */
  readonly isRoutine: boolean;
  /** Id of the block that the message carries. */
  readonly block: string | undefined;
  readonly sentMs: number;
  /** Scheduled arrival time, ms. Lies in the past while a cut link delays the message. */
  readonly arrivesMs: number;
}

export interface BlockView extends BlockRefView {
  readonly parent: string;
  /** Index of the node that made the block. */
  readonly producer: number;
  readonly transactions: number;
  /** Nodes that have the block on their disks. */
  readonly heldBy: readonly number[];
  /** Nodes that have persisted a vote for the block or a descendant: an acknowledgement, or a commit vote under BFT. */
  readonly votes: readonly number[];
  /** Nodes that have stored a BFT prepare vote for the block or a descendant. */
  readonly prepares: readonly number[];
  /** Nodes for which the block is irreversible. */
  readonly irreversibleAt: readonly number[];
}

export interface EventView {
  readonly atMs: number;
  /** Index of the node. Undefined for an event that concerns the whole network. */
  readonly node: number | undefined;
  readonly text: string;
}

export const BLOCKS_SHOWN = 40;

/** Summary of a block that any node has persisted during the run. */
export type SeenBlock = Pick<BlockView, "id" | "height" | "view" | "parent" | "producer" | "transactions">;

/** The current view and the latest votes, decoded from a node's persisted vote record. */
interface Promises {
  readonly words: readonly string[];
  readonly view: number;
  readonly voted: WireRef | undefined;
  readonly prepared: WireRef | undefined;
}

/** The fields of a `View` that change only when a node or a block changes, and can therefore be cached. */
export type StaticView = Pick<
  View,
  "engine" | "canChangeEngine" | "sets" | "engines" | "nodes" | "blocks" | "contradiction"
>;

export function buildStaticView(simulation: Simulation, seen: ReadonlyMap<string, SeenBlock>): StaticView {
  const { nodes, engine } = simulation;
  const promises = nodes.map((node) => readVoteRecordSummary(node, simulation));
  const shown = nodes.map((node, index) => buildNodeView(node, promises[index] as Promises, simulation));
  return {
    engine,
    canChangeEngine: simulation.genesis.versions.rules >= ENGINE_RULES,
    ...getProducerSets(simulation),
    nodes: shown,
    blocks: buildBlockViews(simulation, seen, promises, shown),
    contradiction: findEquivocation(nodes.flatMap((node) => (node.isUp ? node.replica.evidence : []))),
  };
}

export function buildDynamicView(simulation: Simulation): Pick<View, "nowMs" | "links" | "messages"> {
  return { nowMs: simulation.nowMs, links: buildLinkViews(simulation), messages: buildMessageViews(simulation) };
}

function buildNodeView(node: SimulatedNode, promises: Promises, simulation: Simulation): NodeView {
  const { index, isUp } = node;
  const shared = {
    index,
    name: formatProcessName(index),
    isUp,
    engine: node.engine,
    promises: promises.words,
    isSlow: node.isSlow,
    clockAheadMs: node.clockMs - START_TIME_MS - Math.floor(simulation.nowMs),
    isByzantine: simulation.byzantineNodes.includes(node),
  };
  if (!isUp) {
    const { id, header } = node.disk.readBlock(node.disk.irreversibleHeight);
    return {
      ...shared,
      isProducer: node.isProducer,
      role: "down",
      view: promises.view,
      head: node.disk.findBestBlock(),
      irreversible: { id, height: header.height, view: header.view },
      accuses: [],
      waiting: 0,
    };
  }
  const { ledger } = node.replica;
  const status = node.replica.getStatus();
  return {
    ...shared,
    isProducer: ledger.head.setsAfter.members.includes(node.key),
    role: status.engine.status,
    view: status.engine.view,
    head: toBlockRefView(ledger.head),
    irreversible: toBlockRefView(ledger.irreversible),
    accuses: [...new Set(node.replica.evidence.map(({ producer }) => simulation.indexOf(producer)))],
    waiting: status.mempool.count,
  };
}

/**
 * Returns the producer sets that vote on the block after the best head (highest view, then height) of the running
 * nodes.
 */
function getProducerSets(simulation: Simulation): Pick<View, "sets" | "engines"> {
  const heads = simulation.nodes.filter(({ isUp }) => isUp).map(({ replica }) => replica.ledger.head);
  const [first] = heads;
  if (first === undefined) {
    const producers = simulation.nodes.filter(({ isProducer }) => isProducer).map(({ index }) => index);
    return { sets: [producers], engines: [simulation.engine] };
  }
  const best = heads.reduce((a, b) => (compareBlockRefs(a, b) < 0 ? b : a), first);
  const sets = listConfigurations(best.setsAfter);
  return {
    sets: sets.map(({ producers }) => producers.map((key) => simulation.indexOf(key))),
    engines: sets.map(({ engine = simulation.genesis.engine }) => engine),
  };
}

function toBlockRefView({ id, height, view }: BlockRefView): BlockRefView {
  return { id, height, view };
}

function readVoteRecordSummary({ disk }: SimulatedNode, simulation: Simulation): Promises {
  const { record } = disk;
  const decoded = record && decodeVoteRecord(record);
  if (record === undefined || decoded?.ok !== true)
    return { words: [], view: 0, voted: undefined, prepared: undefined };
  const { engine } = decoded.value;
  const place = ({ view, height }: WireRef): string => `${view}/${height}`;
  if (engine === "bft") {
    const { view, viewChangeSent, prepared, committed } = decodeBftVoteRecord(record);
    const words = [`in view ${view}`];
    if (prepared !== undefined) words.push(`prepared ${place(prepared)}`);
    if (committed !== undefined) words.push(`committed ${place(committed)}`);
    if (viewChangeSent > view) words.push(`asked for view ${viewChangeSent}`);
    return { words, view, voted: committed, prepared };
  }
  const { view, votedFor, acked } = engine === "vsr" ? decodeVsrVoteRecord(record) : decodeRaftVoteRecord(record);
  const words = [`in view ${view}`];
  if (votedFor !== undefined) words.push(`voted for ${formatProcessName(simulation.indexOf(votedFor))}`);
  if (acked.height > 0) words.push(`acked ${place(acked)}`);
  return { words, view, voted: acked, prepared: undefined };
}

function buildLinkViews({ network, nodes }: Simulation): LinkView[] {
  const links: LinkView[] = [];
  for (let b = 1; b < nodes.length; b++)
    for (let a = 0; a < b; a++) {
      if (!network.isLinkAllowed(a, b)) continue;
      const isCut = network.isBlocked(a, b) || network.isBlocked(b, a);
      links.push({ a, b, state: isCut ? "cut" : network.isLinked(a, b) ? "up" : "down" });
    }
  return links;
}

function buildMessageViews({ network }: Simulation): MessageView[] {
  const messages = [...network.listInFlight()].map(({ number, from, to, lane, parts, sentAt, arrivesAt }) => ({
    id: number,
    from,
    to,
    ...describeFrame(lane, parts),
    sentMs: sentAt / 1000,
    arrivesMs: arrivesAt / 1000,
  }));
  return messages.sort((a, b) => a.id - b.id);
}

type FrameText = Pick<MessageView, "label" | "kind" | "isRoutine" | "block">;
/** Cache of decoded frames, because each frame is drawn many times while in flight. */
const frameTextCache = new WeakMap<readonly Uint8Array[], FrameText>();

/** Returns the label and kind of a frame, from a cache if possible. */
export function describeFrame(lane: Lane, parts: readonly Uint8Array[]): FrameText {
  const known = frameTextCache.get(parts);
  if (known !== undefined) return known;
  const text = decodeFrameLabel(lane, parts);
  frameTextCache.set(parts, text);
  return text;
}

/** Decodes a frame. An undecodable frame, which Byzantine nodes may send, is labelled as noise. */
function decodeFrameLabel(lane: Lane, parts: readonly Uint8Array[]): FrameText {
  try {
    const message = decodeWireFrame(lane, parts);
    const block = message.kind === "block" ? message.id : undefined;
    return { label: formatMessageLabel(message), kind: message.kind, isRoutine: isPeriodicMessage(message), block };
  } catch {
    return { label: "Noise", kind: "noise", isRoutine: false, block: undefined };
  }
}

function buildBlockViews(
  { nodes }: Simulation,
  seen: ReadonlyMap<string, SeenBlock>,
  promises: readonly Promises[],
  shown: readonly NodeView[],
): BlockView[] {
  const all = [...seen.values()];
  let top = 0;
  for (const { height } of all) top = Math.max(top, height);
  /** Maps the id of each block to the nodes for which `refOf` returns this block or a descendant. */
  const above = (refOf: (index: number) => { readonly id: string } | undefined): Map<string, number[]> => {
    const found = new Map<string, number[]>();
    for (const { index } of nodes) {
      let block = seen.get(refOf(index)?.id ?? "");
      for (; block !== undefined && block.height > top - BLOCKS_SHOWN; block = seen.get(block.parent)) {
        const list = found.get(block.id);
        if (list === undefined) found.set(block.id, [index]);
        else list.push(index);
      }
    }
    return found;
  };
  const votes = above((index) => promises[index]?.voted);
  const prepares = above((index) => promises[index]?.prepared);
  const irreversible = above((index) => shown[index]?.irreversible);
  return all
    .filter(({ height }) => height > top - BLOCKS_SHOWN)
    .map((block) => ({
      ...block,
      heldBy: nodes.filter(({ disk }) => disk.has(block.id)).map(({ index }) => index),
      votes: votes.get(block.id) ?? [],
      prepares: prepares.get(block.id) ?? [],
      irreversibleAt: irreversible.get(block.id) ?? [],
    }))
    .sort((a, b) => a.height - b.height);
}

/** Wraps a `View`, and adds the derived values that the drawings and the narration need. */
export class NetworkState {
  readonly view: View;
  /** Producers of the present set, and during a change also those of the next one. */
  readonly producers: readonly NodeView[];
  /** Height of the highest head. */
  readonly top: number;
  /** The highest block that is irreversible on any node. */
  readonly committed: BlockView | undefined;
  readonly #blocks: ReadonlyMap<string, BlockView>;
  readonly #committedPath: ReadonlySet<string>;
  readonly #names = new Map<string, string>();

  constructor(view: View) {
    this.view = view;
    this.producers = view.nodes.filter(({ index }) => view.sets.some((set) => set.includes(index)));
    this.top = Math.max(...view.nodes.map(({ head }) => head.height));
    this.#blocks = new Map(view.blocks.map((block) => [block.id, block]));
    this.committed = view.blocks.findLast(({ irreversibleAt }) => irreversibleAt.length > 0);
    this.#committedPath = new Set(this.listAncestry(this.committed?.id).map(({ id }) => id));
    for (const { id, height } of view.blocks) {
      const same = view.blocks.filter((block) => block.height === height);
      const letter = String.fromCodePoint(97 + same.findIndex((block) => block.id === id));
      this.#names.set(id, same.length > 1 ? `${height}${letter}` : `${height}`);
    }
  }

  /**
   * Returns a block's label: its height, with a letter (2a, 2b) in order of creation if several blocks have that
   * height.
   */
  formatBlockName({ id, height }: Pick<BlockView, "id" | "height">): string {
    return this.#names.get(id) ?? `${height}`;
  }

  /** Nodes that others can prove to be Byzantine. */
  get accusedNodes(): readonly number[] {
    return this.view.nodes.flatMap(({ accuses, isByzantine }) => (isByzantine ? [] : accuses));
  }

  /** Number of producers of the present set that must have a block before it is irreversible. */
  get quorumSize(): number {
    return this.#getQuorumSize(0);
  }

  /** Says whether these nodes can commit a block. During a change they need a quorum of both sets. */
  isQuorum(nodes: readonly number[]): boolean {
    return this.view.sets.every(
      (set, at) => set.filter((index) => nodes.includes(index)).length >= this.#getQuorumSize(at),
    );
  }

  formatNodeNames(nodes: readonly number[]): string {
    return formatList(nodes.map((index) => this.view.nodes[index]?.name ?? ""));
  }

  #getQuorumSize(set: number): number {
    const length = this.view.sets[set]?.length ?? 0;
    return this.view.engines[set] === "bft" ? Math.floor((2 * length) / 3) + 1 : Math.floor(length / 2) + 1;
  }

  /** Returns a block and its ancestors, highest first. */
  listAncestry(id: string | undefined): BlockView[] {
    const path: BlockView[] = [];
    for (let block = this.#blocks.get(id ?? ""); block !== undefined; block = this.#blocks.get(block.parent))
      path.push(block);
    return path;
  }

  getBlock(id: string | undefined): BlockView | undefined {
    return this.#blocks.get(id ?? "");
  }

  /** Returns the producers that have voted for a block or a descendant. */
  listVoters({ votes }: BlockView): readonly number[] {
    return this.producers.map(({ index }) => index).filter((index) => votes.includes(index));
  }

  /** Returns the running producers that a node can reach over one link, including itself. */
  listReachableProducers(node: number): readonly number[] {
    const isLinked = (other: number): boolean =>
      this.view.links.some(({ a, b, state }) => state !== "cut" && (a === node ? b : b === node ? a : -1) === other);
    return this.producers
      .filter(({ index, isUp }) => isUp && (index === node || isLinked(index)))
      .map(({ index }) => index);
  }

  /**
   * Returns whether a block is "irreversible", "open" (undecided), or "lost" (in conflict with an irreversible block).
   */
  getBlockState(block: BlockView): "irreversible" | "open" | "lost" {
    if (this.#committedPath.has(block.id)) return "irreversible";
    const { committed } = this;
    return committed === undefined || this.listAncestry(block.id).some(({ id }) => id === committed.id)
      ? "open"
      : "lost";
  }

  /** The leader with the highest view, since several nodes may consider themselves leader. */
  get leader(): NodeView | undefined {
    return this.view.nodes
      .filter(({ role }) => role === "leader")
      .reduce<NodeView | undefined>(
        (best, node) => (best === undefined || node.view > best.view ? node : best),
        undefined,
      );
  }
}

/** Joins names like "A", "A and B" or "A, B and C". */
export function formatList(names: readonly string[]): string {
  return names.length < 2 ? (names[0] ?? "") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
