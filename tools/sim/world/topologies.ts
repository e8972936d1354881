/**
 * Network topologies: which nodes may have a link with each other. The network is a full mesh or has another topology,
 * and some runs let nodes learn the addresses of others.
 */
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import type { StoredAddresses } from "../../../net/transport/addressBook.ts";
import type { SeededRandom } from "./seededRandom.ts";

export type LinkPredicate = (a: number, b: number) => boolean;

export const TOPOLOGIES = ["mesh", "line", "ring", "star", "tree", "clusters", "random"] as const;
export type Topology = (typeof TOPOLOGIES)[number];

/**
 * Builds a topology, and returns a predicate that says whether two nodes may have a link.
 * @param random places the nodes at random, and generates the "random" topology, which is connected and has up to twice
 * as many links as a tree
 */
export function buildTopology(topology: Topology, nodes: number, random: SeededRandom): LinkPredicate {
  if (topology === "mesh") return () => true;
  const places = random.shuffled(Array.from({ length: nodes }, (_, index) => index));
  const links = new Set(
    listTopologyLinks(topology, nodes, random).map(([a, b]) => toPairKey(places[a] as number, places[b] as number)),
  );
  return (a, b) => links.has(toPairKey(a, b));
}

/** Says whether these nodes all reach each other over links among them. */
export function isConnected(nodes: readonly number[], wired: LinkPredicate): boolean {
  const reached = nodes.slice(0, 1);
  for (const at of reached) reached.push(...nodes.filter((node) => wired(at, node) && !reached.includes(node)));
  return reached.length === nodes.length;
}

function listTopologyLinks(
  topology: Exclude<Topology, "mesh">,
  nodes: number,
  random: SeededRandom,
): (readonly [number, number])[] {
  const others = Array.from({ length: nodes - 1 }, (_, index) => index + 1);
  switch (topology) {
    case "line":
      return others.map((node) => [node - 1, node]);
    case "ring":
      return [...others.map((node) => [node - 1, node] as const), [0, nodes - 1]];
    case "star":
      return others.map((node) => [0, node]);
    case "tree":
      return others.map((node) => [Math.floor((node - 1) / 2), node]);
    case "clusters": {
      const half = Math.ceil(nodes / 2);
      const within = others.flatMap((b) =>
        Array.from({ length: b }, (_, a) => [a, b] as const).filter(([a]) => a < half === b < half),
      );
      return nodes > half ? [...within, [half - 1, half]] : within;
    }
    case "random": {
      const tree = others.map((node) => [random.below(node), node] as const);
      return [...tree, ...others.map((node) => [random.below(node), node] as const)];
    }
  }
}

export function toPairKey(a: number, b: number): string {
  return `${Math.min(a, b)}-${Math.max(a, b)}`;
}

/**
 * Tracks which node dials which. In most runs nodes dial only their configured addresses, so the topology alone decides
 * the links. In some runs they also dial addresses that they learn from peers.
 */
export class DialTracker {
  /** True when nodes advertise their addresses, and dial those that they learn. */
  readonly isLearning: boolean;
  readonly #wired: LinkPredicate;
  readonly #keys: readonly string[];
  readonly #dialed: readonly Set<number>[];
  /** Peers with configured addresses that a node does not dial at the moment. */
  readonly #suspendedPeers: readonly Set<number>[];
  /** Learned peer addresses that each node has stored on disk. */
  readonly #storedAddresses = new Map<number, readonly StoredAddresses[]>();

  constructor(keys: readonly string[], wired: LinkPredicate, isLearning: boolean) {
    this.isLearning = isLearning;
    this.#wired = wired;
    this.#keys = keys;
    this.#dialed = keys.map(() => new Set());
    this.#suspendedPeers = keys.map(() => new Set());
  }

  /** Says whether two nodes may have a link, because at least one of them dials the other. */
  readonly mayLink = (a: number, b: number): boolean => this.#isDialing(a, b) || this.#isDialing(b, a);

  getStoredAddresses(index: number): readonly StoredAddresses[] {
    return this.#storedAddresses.get(index) ?? [];
  }

  /**
   * Returns a new link's direction and address scope, which is always "private". If both nodes dial, the lower index
   * counts as the dialer.
   */
  getLinkDetails(index: number, peer: number): Pick<Extract<Input, { kind: "peerUp" }>, "outbound" | "scope"> {
    if (!this.isLearning) return {};
    const outbound = this.#isDialing(index, peer) && (index < peer || !this.#isDialing(peer, index));
    return { outbound, scope: "private" };
  }

  /**
   * Starts ("dial") or stops ("letGo") a node's dialing of a peer.
   * @returns the peer's index; undefined if no node with that key listens on one of the given addresses
   */
  applyDialEffect(
    index: number,
    { kind, peer, addresses }: Extract<Effect, { kind: "dial" | "letGo" }>,
  ): number | undefined {
    const found = this.#keys.findIndex((key, at) => key === peer && addresses.includes(getListenAddress(at)));
    if (found === -1) return undefined;
    if (kind === "letGo") this.#dialed[index]?.delete(found);
    else this.#dialed[index]?.add(found);
    return found;
  }

  setDialingSuspended(index: number, peer: number, isSpared: boolean): void {
    if (isSpared) this.#suspendedPeers[index]?.add(peer);
    else this.#suspendedPeers[index]?.delete(peer);
  }

  storeAddresses(index: number, addresses: readonly StoredAddresses[]): void {
    this.#storedAddresses.set(index, addresses);
  }

  onCrash(index: number): void {
    this.#dialed[index]?.clear();
    this.#suspendedPeers[index]?.clear();
  }

  #isDialing(index: number, peer: number): boolean {
    if (this.#dialed[index]?.has(peer) === true) return true;
    return this.#wired(index, peer) && this.#suspendedPeers[index]?.has(peer) !== true;
  }
}

/** Returns the address at which a node listens. */
export function getListenAddress(index: number): string {
  return `/ip4/10.0.${Math.floor(index / 250)}.${1 + (index % 250)}/tcp/26600`;
}
