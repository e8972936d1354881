/** Small network of transports in virtual time. Links have a latency and keep the order, and tests can drop frames. */
import { RoutedTransport } from "../../../net/transport/routedTransport.ts";
import { decodeEnvelope } from "../../../net/transport/envelope.ts";
import type { LinkState } from "../../../net/transport/plumtreeLinks.ts";
import { decodeTreeMessage, type TreeMessage } from "../../../net/transport/plumtreeMessages.ts";
import { concatBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";

export interface Frame {
  readonly from: number;
  readonly to: number;
  /** Tree message in the frame. Undefined if the frame carries a broadcast. */
  readonly tree: TreeMessage | undefined;
}

interface InFlight extends Frame {
  readonly bytes: Uint8Array;
  readonly at: number;
}

/** Start of the text of broadcasts that do not shape the tree. */
export const PRESENCE = "presence";

export function keyOf(index: number): string {
  return toHex(sha256(utf8(`node ${index}`)));
}

export class TreeNetwork {
  readonly #transports: RoutedTransport[];
  readonly #latencies = new Map<string, number>();
  readonly #got: Set<string>[];
  #inFlight: InFlight[] = [];
  #now = 0;
  /** Number of full copies that crossed a link since the test set it to 0. */
  copies = 0;
  /** Selects the frames that are lost. */
  lost: (frame: Frame) => boolean = () => false;

  constructor(count: number, links: readonly (readonly [number, number, number?])[]) {
    this.#got = Array.from({ length: count }, () => new Set());
    this.#transports = Array.from({ length: count }, (_, index) => this.#made(index));
    for (const [a, b, latency = 1] of links) this.connect(a, b, latency);
  }

  connect(a: number, b: number, latency = 1): void {
    const name = linkName(a, b);
    this.#latencies.set(name, latency);
    this.#transport(a).onPeerUp(keyOf(b));
    this.#transport(b).onPeerUp(keyOf(a));
  }

  disconnect(a: number, b: number): void {
    const name = linkName(a, b);
    this.#latencies.delete(name);
    this.#inFlight = this.#inFlight.filter(({ from, to }) => linkName(from, to) !== name);
    this.#transport(a).onPeerDown(keyOf(b));
    this.#transport(b).onPeerDown(keyOf(a));
  }

  isLinked(a: number, b: number): boolean {
    return this.#latencies.has(linkName(a, b));
  }

  /** Restarts a node, which loses its memory and gets the same links again. */
  restart(node: number): void {
    const links = this.#transports
      .map((_, peer) => [peer, this.#latencies.get(linkName(node, peer))] as const)
      .filter((link): link is readonly [number, number] => link[1] !== undefined);
    for (const [peer] of links) this.disconnect(node, peer);
    this.#transports[node] = this.#made(node);
    for (const [peer, latency] of links) this.connect(node, peer, latency);
  }

  broadcast(node: number, text: string): void {
    this.#got[node]?.add(text);
    this.#transport(node).broadcast("urgent", utf8(text));
  }

  hasGot(node: number, text: string): boolean {
    return this.#got[node]?.has(text) === true;
  }
  /** Nodes that have not received a text. */
  lacking(text: string): number[] {
    return this.#got.flatMap((got, node) => (got.has(text) ? [] : [node]));
  }

  state(at: number, peer: number): LinkState {
    return this.#transport(at).links.getState(keyOf(peer));
  }
  sizes(node: number): Readonly<Record<string, number>> {
    return this.#transport(node).sizes;
  }
  transport(node: number): RoutedTransport {
    return this.#transport(node);
  }

  /** Lets virtual time pass. */
  run(ms: number): void {
    const end = this.#now + ms;
    for (;;) {
      const frame = this.#inFlight.reduce<InFlight | undefined>(
        (first, each) => (first === undefined || each.at < first.at ? each : first),
        undefined,
      );
      const timer = Math.min(...this.#transports.map(({ deadline }) => deadline));
      const next = Math.min(frame?.at ?? Infinity, timer);
      if (next > end) break;
      this.#now = Math.max(this.#now, next);
      if (frame !== undefined && frame.at <= timer) this.#deliver(frame);
      else for (const transport of this.#transports) if (transport.deadline <= this.#now) transport.tick();
    }
    this.#now = end;
  }

  #deliver(frame: InFlight): void {
    this.#inFlight.splice(this.#inFlight.indexOf(frame), 1);
    const { from, to, tree, bytes } = frame;
    if (this.lost(frame)) return;
    if (tree === undefined) this.copies++;
    const delivery = this.#transport(to).onFrame(keyOf(from), bytes);
    if (delivery === "undecodable") throw new Error(delivery);
    if (typeof delivery === "string") return;
    const text = new TextDecoder().decode(delivery.payload);
    if (this.#got[to]?.has(text) === true) throw new Error(`node ${to} is given ${text} twice`);
    this.#got[to]?.add(text);
    this.#transport(to).broadcast("urgent", delivery.payload, keyOf(from));
  }

  #made(index: number): RoutedTransport {
    this.#got[index]?.clear();
    const indices = new Map(this.#got.map((_, node) => [keyOf(node), node]));
    return new RoutedTransport({
      self: keyOf(index),
      now: () => this.#now,
      send: (peer, _lane, parts) => {
        const to = indices.get(peer) as number;
        const latency = this.#latencies.get(linkName(index, to));
        if (latency === undefined) return;
        const bytes = concatBytes(...parts);
        const payload = decodeEnvelope(bytes)?.payload as Uint8Array;
        const tree = decodeTreeMessage(payload);
        this.#inFlight.push({ from: index, to, tree, bytes, at: this.#now + latency });
      },
      onLinkStateChanged: () => undefined,
      isLeaderBroadcast: (payload) => !new TextDecoder().decode(payload).startsWith(PRESENCE),
      needsRedundantRoutes: () => false,
      isRoutedDestination: () => false,
      isVoter: () => false,
      signSeqno: () => new Uint8Array(64),
      onRouteLost: () => undefined,
      takesRouteDigests: () => true,
    });
  }

  #transport(node: number): RoutedTransport {
    return this.#transports[node] as RoutedTransport;
  }
}

function linkName(a: number, b: number): string {
  return `${Math.min(a, b)}-${Math.max(a, b)}`;
}
