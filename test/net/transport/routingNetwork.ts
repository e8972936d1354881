/**
 * Network of nodes that only route, over links with delay, loss and reordering, in virtual time. It checks for loops
 * after each step.
 */
import { decodeRoutingMessage, encodeSeqno } from "../../../net/transport/routeMessages.ts";
import { Routing } from "../../../net/transport/routing.ts";
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import { sha256, sha256Hex } from "../../../base/hash.ts";
import type { Random } from "../../../base/random.ts";

export interface LinkFaults {
  readonly delayMs: readonly [number, number];
  readonly loss: number;
}

interface Event {
  readonly at: number;
  readonly order: number;
  readonly run: () => void;
}

const name = (index: number): string => sha256Hex(utf8(`router ${index}`));
/** Hash that replaces a signature. No test forges one except where it says so. */
const signatureOf = (producer: string, seqno: Uint8Array): Uint8Array =>
  concatBytes(sha256(concatBytes(utf8(producer), seqno)), new Uint8Array(32));

export class RoutingNetwork {
  now = 1_000_000;
  readonly keys: readonly string[];
  #producers: ReadonlySet<string>;
  readonly #routers = new Map<string, Routing>();
  /** Number of each link's current connection. Messages of earlier connections are dropped. */
  readonly #links = new Map<string, number>();
  readonly #random: Random;
  readonly #faults: LinkFaults;
  #events: Event[] = [];
  #order = 0;
  #life = 0;
  /** Number of messages that were sent. */
  messages = 0;
  bytes = 0;
  /** Nodes that know no digests of routes, like those of release 0.6.0. */
  readonly oldNodes = new Set<number>();
  /** Whether every message is lost. */
  isMute = false;
  /** Whether every retraction of a route is lost. */
  dropsRetractions = false;
  readonly lost: string[] = [];
  /** Offset of a node's clock at its start, in ms. */
  clockOffset = (_index: number): number => 0;

  constructor(nodes: number, producers: number, faults: LinkFaults, random: Random) {
    this.keys = Array.from({ length: nodes }, (_, index) => name(index));
    this.#producers = new Set(this.keys.slice(0, producers));
    this.#faults = faults;
    this.#random = random;
    for (let index = 0; index < nodes; index++) this.start(index);
  }

  router(index: number): Routing {
    const router = this.#routers.get(this.keys[index] as string);
    if (router === undefined) throw new Error(`no router ${index}`);
    return router;
  }

  /** Starts the process of a node, which knows only its key and its clock. */
  start(index: number): void {
    const self = this.keys[index] as string;
    const offset = this.clockOffset(index);
    this.#routers.set(
      self,
      new Routing(
        {
          self,
          now: () => this.now + offset,
          isRoutedDestination: (key) => this.#producers.has(key),
          isVoter: (key) => this.#producers.has(key),
          takesRouteDigests: (key) => !this.oldNodes.has(this.keys.indexOf(key)) && !this.oldNodes.has(index),
          signSeqno: (seqno) => signatureOf(self, seqno),
          onRouteLost: (producer) => void this.lost.push(producer),
        },
        (to, payload) => this.#send(self, to, payload),
      ),
    );
  }

  /** Changes the set of producers. If not `isTold`, nodes must notice the change themselves. */
  changeProducers(indexes: readonly number[], isTold = true): void {
    this.#producers = new Set(indexes.map((index) => this.keys[index] as string));
    for (let index = 0; index < this.keys.length; index++) {
      if (isTold) this.router(index).onProducersChanged();
      this.#settle(index);
    }
  }

  /** Breaks the links of a node and starts it again. */
  restart(index: number): void {
    for (let other = 0; other < this.keys.length; other++) if (this.isLinked(index, other)) this.unlink(index, other);
    this.start(index);
  }

  link(a: number, b: number): void {
    this.#links.set(linkName(a, b), ++this.#life);
    for (const [x, y] of [
      [a, b],
      [b, a],
    ] as const) {
      this.router(x).onPeerUp(this.keys[y] as string);
      this.#settle(x);
    }
  }

  unlink(a: number, b: number): void {
    if (!this.#links.delete(linkName(a, b))) return;
    for (const [x, y] of [
      [a, b],
      [b, a],
    ] as const) {
      this.router(x).onPeerDown(this.keys[y] as string);
      this.#settle(x);
    }
  }

  isLinked(a: number, b: number): boolean {
    return this.#links.has(linkName(a, b));
  }

  measured(a: number, b: number, ms: number): void {
    this.router(a).onRoundTrip(this.keys[b] as string, ms);
    this.#settle(a);
  }

  advance(ms: number): void {
    const until = this.now + ms;
    for (;;) {
      const next = this.#next();
      const ticking = this.#nextTick();
      const at = Math.min(next?.at ?? Number.POSITIVE_INFINITY, ticking.at);
      if (at > until) break;
      this.now = Math.max(this.now, at);
      if (next !== undefined && next.at <= ticking.at) {
        this.#events = this.#events.filter((event) => event !== next);
        next.run();
      } else {
        this.router(ticking.index).tick();
        this.#settle(ticking.index);
      }
    }
    this.now = until;
  }

  /** Number of hops that a message to a producer takes. Undefined if it does not arrive. Throws if there is a loop. */
  hops(from: number, to: number): number | undefined {
    const destination = this.keys[to] as string;
    const seen = new Set<number>();
    for (let at = from; at !== to;) {
      if (seen.has(at)) throw new Error(`a loop to ${to}: ${[...seen, at].join(" ")}`);
      seen.add(at);
      const via = this.router(at).findNextHop(destination);
      const next = via === undefined ? -1 : this.keys.indexOf(via);
      if (!this.isLinked(at, next)) return undefined;
      at = next;
    }
    return seen.size;
  }

  /** Checks the routes of all nodes to all producers. */
  assertNoLoop(): void {
    for (let to = 0; to < this.#producers.size; to++)
      for (let from = 0; from < this.keys.length; from++) this.hops(from, to);
  }

  /** Length of the shortest way over the current links, in hops. */
  distance(from: number, to: number): number | undefined {
    let front = new Set([from]);
    const seen = new Set(front);
    for (let hops = 0; front.size > 0; hops++) {
      if (front.has(to)) return hops;
      const next = new Set<number>();
      for (const at of front)
        for (let other = 0; other < this.keys.length; other++)
          if (this.isLinked(at, other) && !seen.has(other)) next.add(other);
      for (const at of next) seen.add(at);
      front = next;
    }
    return undefined;
  }

  /** Pairs of a node and a producer that are connected by links, but not by routes. */
  get unreached(): [number, number][] {
    const pairs: [number, number][] = [];
    for (let to = 0; to < this.#producers.size; to++)
      for (let from = 0; from < this.keys.length; from++)
        if (from !== to && this.distance(from, to) !== undefined && this.hops(from, to) === undefined)
          pairs.push([from, to]);
    return pairs;
  }

  #send(from: string, to: string, payload: Uint8Array): void {
    this.messages++;
    this.bytes += payload.length;
    const [a, b] = [this.keys.indexOf(from), this.keys.indexOf(to)];
    const life = this.#links.get(linkName(a, b));
    if (life === undefined || this.isMute || this.#random.next() < this.#faults.loss) return;
    const [low, high] = this.#faults.delayMs;
    const at = this.now + low + (high - low) * this.#random.next();
    this.#events.push({ at, order: this.#order++, run: () => this.#deliver(a, b, life, payload) });
  }

  #deliver(a: number, b: number, life: number, payload: Uint8Array): void {
    if (this.#links.get(linkName(a, b)) !== life) return;
    const message = decodeRoutingMessage(payload);
    if (message === undefined) throw new Error("undecodable");
    if (this.oldNodes.has(b) && "digest" in message) throw new Error("a digest for a node that knows none");
    const router = this.router(b);
    for (const { producer, seqno, signature } of router.listUnverifiedSeqnos(message)) {
      const right = signatureOf(producer, encodeSeqno(seqno));
      if (Buffer.compare(right, signature) !== 0) return;
    }
    const kept = this.dropsRetractions && "updates" in message && message.updates.filter(({ route }) => route);
    router.onMessage(this.keys[a] as string, kept ? { ...message, updates: kept } : message);
    this.#settle(b);
  }

  #settle(index: number): void {
    this.router(index).flushUpdates();
    this.assertNoLoop();
  }

  #next(): Event | undefined {
    let first: Event | undefined;
    for (const event of this.#events)
      if (first === undefined || event.at < first.at || (event.at === first.at && event.order < first.order))
        first = event;
    return first;
  }

  #nextTick(): { readonly at: number; readonly index: number } {
    let first = { at: Number.POSITIVE_INFINITY, index: 0 };
    for (let index = 0; index < this.keys.length; index++) {
      const at = this.router(index).deadline - this.clockOffset(index);
      if (at < first.at) first = { at, index };
    }
    return first;
  }
}

function linkName(a: number, b: number): string {
  return `${Math.min(a, b)}-${Math.max(a, b)}`;
}
