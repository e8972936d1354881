/**
 * The link layer: one link per peer, over libp2p (docs/design/network.md, "Links").
 *
 * If two nodes have several connections, the node with the smaller key (the decider) chooses which one becomes the
 * link, by being the first to send `ready` on it; the other node waits for that. During the handshake the decider
 * prefers the connection that it dialed itself, and later it retains a working link. So both sides always agree, and no
 * link is dropped right after it comes up.
 */

import type { Connection, Libp2p, Stream } from "@libp2p/interface";
import { computeBackoffMs } from "../../base/backoff.ts";
import { RecentMap } from "../../base/recentMap.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import { abortConnection } from "./abort.ts";
import { toDialAddress, toPeerKey, parseAddress, resolveDnsAddress } from "./address.ts";
import { Dialer, type Target } from "./dialer.ts";
import { LinkError } from "./error.ts";
import { createHost, startHost } from "./libp2pHost.ts";
import { RefusedHostLimiter } from "./refusedHostLimiter.ts";
import { encodeInit } from "./handshakeMessages.ts";
import { resolveLimits } from "./limits.ts";
import { HttpProxy, ProxyError } from "./proxy.ts";
import { ProxyTunnels } from "./proxyTunnels.ts";
import { getAddressScope } from "../transport/addressScope.ts";
import { ConnectFailureLog } from "./connectFailureLog.ts";
import { Session, type SessionEvents } from "./session.ts";
import { LinkCounters } from "./stats.ts";
import { type CloseReason, type Lane, LANES, type PeerKey } from "../types.ts";
import {
  type EndedBy,
  getLaneProtocol,
  type LinkEvents,
  type LinkLimits,
  type LinkOptions,
  type LinkStats,
  type PeerInfo,
  type Refusal,
} from "./types.ts";

/** Ordinary close reasons, which are not recorded as a refused connection. */
const NORMAL_CLOSE_REASONS: ReadonlySet<CloseReason> = new Set(["duplicateLink", "shutdown", "connectionLost"]);

/** Refusals that are logged at debug level only. Any outsider could fill the log with `notAdmitted` warnings. */
const QUIET_REFUSALS: ReadonlySet<CloseReason> = new Set([
  "duplicateLink",
  "connectionLost",
  "shutdown",
  "notAdmitted",
]);

/**
 * One transaction can block a slow node for longer than a link's timeouts, so these double for a process whose link has
 * timed out. Four doublings outlast the longest transaction on a machine that is 100 times slower.
 */
const PATIENCE = { doublingsMax: 4, halvesAfterMs: 3_600_000, processes: 1_024 } as const;

/** The libp2p node, and the objects that must be created before that node. */
interface HostParts {
  readonly host: Libp2p;
  readonly refusedHosts: RefusedHostLimiter;
  readonly proxy: HttpProxy | undefined;
  readonly tunnels: ProxyTunnels;
}

export class LinkLayer {
  /** Public key of this node. */
  readonly key: PeerKey;
  readonly #options: LinkOptions;
  readonly #limits: LinkLimits;
  readonly #events: LinkEvents;
  readonly #host: Libp2p;
  readonly #proxy: HttpProxy | undefined;
  readonly #tunnels: ProxyTunnels;
  readonly #dialer: Dialer;
  readonly #counters = new LinkCounters();
  readonly #failureLog = new ConnectFailureLog();
  readonly #stopping = new AbortController();
  /** All open connections, by libp2p's connection id. */
  readonly #sessions = new Map<string, Session>();
  /** The session that is the link to a peer, or that this side has chosen to become it. */
  readonly #selectedSessions = new Map<PeerKey, Session>();
  /** Duplicate connections that wait for a liveness probe of the peer's existing link. */
  readonly #probingSessions = new Set<Session>();
  readonly #targetOf = new Map<Session, Target>();
  readonly #off: Set<PeerKey>;
  readonly #refusedHosts: RefusedHostLimiter;
  readonly #recentTimeouts = new RecentMap<string, TokenBucket>(PATIENCE.processes);
  /** Events about ended links that are still to be delivered. */
  #pendingEvents: (() => void)[] = [];
  #stopped: Promise<void> | undefined;

  /** Starts to listen for peers. Throws `BAD_ADDRESS`, `BAD_OPTIONS`, `LISTEN_FAILED`. */
  static async start(options: LinkOptions, events: LinkEvents): Promise<LinkLayer> {
    const limits = resolveLimits(options.limits);
    const listen = parseAddress(options.listen).text;
    try {
      encodeInit(options.getInit());
    } catch (cause) {
      throw new LinkError("BAD_OPTIONS", "this node's own Init breaks the bounds", { cause });
    }
    const { privateKeySeed, maxPeers } = options;
    const refusedHosts = new RefusedHostLimiter(limits);
    const drops = (address: string): boolean => refusedHosts.isBudgetExhausted(address);
    const proxy = options.proxy && new HttpProxy(options.proxy);
    const tunnels = new ProxyTunnels();
    const host = await createHost({
      privateKeySeed,
      listen,
      maxPeers,
      limits,
      shouldDropConnection: drops,
      tunnels: proxy && tunnels,
    });
    const layer = new LinkLayer(options, limits, events, { host, refusedHosts, proxy, tunnels });
    await layer.#registerHandlers();
    await startHost(host, listen);
    return layer;
  }

  private constructor(
    options: LinkOptions,
    limits: LinkLimits,
    events: LinkEvents,
    { host, refusedHosts, proxy, tunnels }: HostParts,
  ) {
    this.#proxy = proxy;
    this.#tunnels = tunnels;
    this.#refusedHosts = refusedHosts;
    this.#options = options;
    this.#limits = limits;
    this.#events = events;
    this.#host = host;
    this.#off = new Set(options.off);
    const key = toPeerKey(host.peerId);
    if (key === undefined) throw new Error("an Ed25519 seed made another kind of key");
    this.key = key;
    this.#dialer = new Dialer({
      limits,
      log: options.log,
      random: options.random ?? Math.random,
      isProxied: (address) => proxy?.isUsedFor(address) === true,
      dial: (target, peer) => void this.#dial(target, peer),
      resolve: (target) => void this.#resolveDnsTarget(target),
      shouldSkipPeer: (peer) => this.#off.has(peer) || this.#selectedSessions.has(peer),
      isAtPeerLimit: () => this.#selectedSessions.size >= options.maxPeers,
    });
  }

  /** Addresses of this node, as multiaddrs with its peer id. */
  get addresses(): string[] {
    return this.#host.getMultiaddrs().map((address) => address.toString());
  }

  /**
   * Queues a message on one of the link's streams (lanes). Returns false if there is no link or the stream's queue is
   * full. The buffers in `parts` are sent without a copy, so they must not change afterwards. Throws `FRAME_TOO_LARGE`
   * for a message above the stream's limit, which is a bug of the caller.
   */
  send(peer: PeerKey, lane: Lane, parts: readonly Uint8Array[]): boolean {
    let bytes = 0;
    for (const part of parts) bytes += part.length;
    if (bytes > this.#limits.frameBytes[lane]) {
      throw new LinkError(
        "FRAME_TOO_LARGE",
        `${bytes} bytes on lane ${lane}, at most ${this.#limits.frameBytes[lane]}`,
      );
    }
    const session = this.#selectedSessions.get(peer);
    if (session?.phase !== "up") return false;
    const queued = session.send(lane, parts);
    if (!queued) this.#counters.sendsRefused[lane] += 1;
    return queued;
  }

  /** Closes the link to `peer` and sends it the reason. Its addresses are dialed again later. */
  close(peer: PeerKey, reason: CloseReason, detail = ""): void {
    for (const session of this.#listSessions(peer)) session.end(reason, detail);
  }

  /** Pauses or resumes the flow control window updates of one stream (lane), to apply backpressure to a peer. */
  pauseLane(peer: PeerKey, lane: Lane, isPaused: boolean): void {
    for (const session of this.#listSessions(peer)) session.pauseLane(lane, isPaused);
  }

  /**
   * Keeps a link to this address: dials now, and again whenever the link is down. Throws `BAD_ADDRESS`,
   * `TOO_MANY_TARGETS`.
   */
  setDialTarget(address: string, peer?: PeerKey): void {
    const parsed = parseAddress(address);
    const expected = peer ?? parsed.peer;
    toDialAddress(parsed.text, expected); // Throws for a bad address once, instead of at every dial.
    this.#dialer.setConfiguredAddress(parsed.text, expected);
  }

  /**
   * Keeps a link to an address that other nodes announced. A configured address is not changed. Throws `BAD_ADDRESS`.
   */
  addDiscoveredTarget(address: string, peer: PeerKey): void {
    const { text } = parseAddress(address);
    toDialAddress(text, peer);
    // Never dial an announced local address through the proxy: a peer could use it to reach the proxy's own host or
    // network.
    if (getAddressScope(text) !== "public" && this.#proxy?.isUsedFor(text) === true) return;
    this.#dialer.addDiscoveredAddress(text, peer);
  }

  /**
   * Dials an address without an expected peer key, until any dial yields a link. Used when the node at the address has
   * an unexpected key.
   */
  dialWithAnyKey(address: string): void {
    this.#dialer.dialWithAnyKey(address);
  }

  /** Stops dialing an address that other nodes announced. An existing link stays. Throws `BAD_ADDRESS`. */
  removeDiscoveredTarget(address: string, peer: PeerKey): void {
    this.#dialer.removeDiscoveredAddress(parseAddress(address).text, peer);
  }

  /** Removes a configured address. An existing link stays. */
  removeDialTarget(address: string): void {
    const { text } = parseAddress(address);
    this.#dialer.remove(text);
    this.#failureLog.onAddressRemoved(text);
  }

  /** Dials the peer's addresses now, regardless of earlier failures, if it has no link. */
  redial(peer: PeerKey): void {
    this.#dialer.redialNow(peer);
  }

  /** Bans a peer or lifts the ban, on the operator's order. Links to a banned peer are closed and refused. */
  setBanned(peer: PeerKey, off: boolean): void {
    if (this.#off.has(peer) === off) return;
    this.#options.log("info", `links are switched ${off ? "off" : "on"} by the operator`, { peer });
    if (off) {
      this.#off.add(peer);
      this.close(peer, "switchedOff", "switched off by the operator");
    } else {
      this.#off.delete(peer);
      this.#dialer.redialNow(peer);
    }
  }

  /** All links that are up. */
  listPeers(): PeerInfo[] {
    const infos: PeerInfo[] = [];
    for (const session of this.#selectedSessions.values()) {
      const info = session.phase === "up" ? session.getInfo() : undefined;
      if (info !== undefined) infos.push({ ...info, origin: this.#targetOf.get(session)?.origin });
    }
    return infos;
  }

  /** Lists, per address or peer, the latest reason why no link exists. */
  listConnectFailures(): Refusal[] {
    return this.#failureLog.list();
  }

  /** Lists the peer keys that answered at the configured addresses; undefined until every such address has answered. */
  listConfiguredPeers(): PeerKey[] | undefined {
    return this.#dialer.listConfiguredPeers();
  }

  getStats(): LinkStats {
    const live = this.listPeers();
    const handshakes = this.#sessions.size - live.length;
    return this.#counters.snapshot(live, { off: this.#off.size, handshakes, targets: this.#dialer.listTargets() });
  }

  /** Closes all links with a reason, and stops listening. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    this.#stopping.abort();
    this.#dialer.stop();
    const sessions = [...this.#sessions.values()];
    for (const session of sessions) session.end("shutdown", "the node stops");
    await Promise.all(sessions.map((session) => session.gone));
    await this.#host.stop();
  }

  // Connections

  async #registerHandlers(): Promise<void> {
    this.#host.addEventListener("connection:open", ({ detail }) => {
      if (detail.direction === "inbound") this.#onInboundConnection(detail);
    });
    const options = { maxInboundStreams: 1, maxOutboundStreams: 1 };
    await Promise.all(
      LANES.map((lane) =>
        this.#host.handle(
          getLaneProtocol(lane),
          (stream, connection) => this.#onStreamOpened(lane, stream, connection),
          options,
        ),
      ),
    );
  }

  #onInboundConnection(connection: Connection): void {
    if (this.#stopping.signal.aborted || this.#countInboundHandshakes() >= this.#limits.maxHandshakes) {
      this.#counters.connectionsShed += 1;
      abortConnection(connection, new Error("too many connections in the handshake"));
      return;
    }
    this.#createSession(connection);
  }

  #countInboundHandshakes(): number {
    let count = 0;
    for (const session of this.#sessions.values()) {
      if (session.direction === "inbound" && this.#selectedSessions.get(session.peer) !== session) count += 1;
    }
    return count;
  }

  #onStreamOpened(lane: Lane, stream: Stream, connection: Connection): void {
    const session = this.#sessions.get(connection.id);
    if (session?.direction === "inbound") session.attachStream(lane, stream);
    else stream.abort(new Error("the dialer opens the lanes"));
  }

  #createSession(connection: Connection, limits = this.#limits): Session | undefined {
    const peer = toPeerKey(connection.remotePeer);
    if (peer === undefined || connection.status !== "open") {
      abortConnection(connection, new Error("closed, or not an Ed25519 identity"));
      return undefined;
    }
    const session = new Session({
      connection,
      peer,
      init: this.#options.getInit(),
      limits,
      supersedes: this.#options.getCoalescingKey,
      isLowPriority: this.#options.isLowPriority,
      gate: this.#options.gate,
      events: this.#sessionEvents,
    });
    this.#sessions.set(connection.id, session);
    void session.gone.then(() => this.#sessions.delete(connection.id));
    return session;
  }

  async #resolveDnsTarget(target: Target): Promise<void> {
    try {
      this.#dialer.onDnsResolved(target, await resolveDnsAddress(target.address));
      this.#failureLog.onAddressRemoved(target.address);
    } catch (error) {
      this.#onDialFailed(target, error);
    }
  }

  async #dial(target: Target, peer: PeerKey | undefined): Promise<void> {
    this.#counters.dials += 1;
    const { address, isProxied, failures } = target;
    const limits = { ...this.#limits };
    limits.handshakeTimeoutMs = computeBackoffMs(limits.firstDialTimeoutMs, limits.handshakeTimeoutMs, failures);
    try {
      const tunnel = isProxied ? await this.#proxy?.openTunnel(address, this.#stopping.signal) : undefined;
      const timeout = AbortSignal.timeout(limits.handshakeTimeoutMs);
      const signal = AbortSignal.any([timeout, this.#stopping.signal]);
      // `force` prevents libp2p from returning an existing connection, or that of another dial.
      const connection = await this.#tunnels.withTunnel(address, tunnel, () =>
        this.#host.dial(toDialAddress(address, peer), { signal, force: true }),
      );
      const session = this.#stopping.signal.aborted ? undefined : this.#createSession(connection, limits);
      if (session === undefined) throw new Error("the connection closed at once");
      this.#targetOf.set(session, target);
      await session.openStreams();
    } catch (error) {
      this.#onDialFailed(target, error);
    }
  }

  #onDialFailed(target: Target, error: unknown): void {
    if (this.#stopping.signal.aborted) return;
    this.#counters.dialFailures += 1;
    const why = error instanceof Error ? error.message : String(error);
    if (/dial self/i.test(why)) {
      const detail = `at ${target.address} answers this node's own key: it is this node, or the key was copied`;
      this.#onRefused(this.key, "selfLink", detail);
      this.#recordDialFailure(target, "selfLink", detail);
      this.#dialer.onConnectionEnded(target, "selfLink", detail);
      return;
    }
    this.#options.log("debug", "dial failed", { address: target.address, why });
    const reason = error instanceof ProxyError ? error.reason : "unreachable";
    if (/does not match expected|unexpected peer/i.test(why))
      this.#recordDialFailure(target, "otherKey", `the node there does not have the key ${target.pinned}`);
    else this.#recordDialFailure(target, reason, why);
    this.#dialer.onConnectionEnded(target, "connectionLost", why);
    // Retry soon while the proxy is down: peers may be unable to dial this node, so it must detect the recovery itself.
    if (reason === "proxyDown") this.#dialer.redialSoon(target);
  }

  /** Records why a dial failed. Addresses that other nodes announced are often outdated, and are left out. */
  #recordDialFailure({ origin, address, pinned: key }: Target, reason: Refusal["reason"], detail: string): void {
    if (origin !== "configured" || (key !== undefined && this.#selectedSessions.has(key))) return;
    const by = reason === "otherKey" || reason === "selfLink" ? "us" : "network";
    this.#failureLog.add({
      key,
      name: undefined,
      address,
      direction: "outbound",
      isConfigured: true,
      reason,
      detail,
      by,
    });
  }

  // Choice of the connection that becomes the link

  readonly #sessionEvents: SessionEvents = {
    onHandshakeComplete: (session) => this.#acceptOrRefuseSession(session),
    onPeerReady: (session) => this.#acceptOrRefuseSession(session),
    onMessage: (session, lane, payload) => this.#events.onMessage(session.peer, lane, payload),
    onDrained: (session, lane, bytes) => this.#events.onDrained(session.peer, lane, bytes),
    onControlFrameCost: (session, ms, bytes) => this.#events.onControlFrameCost?.(session.peer, ms, bytes),
    onRoundTrip: (session, ms) => this.#events.onRoundTrip?.(session.peer, ms),
    onEnded: (session, wasUp, reason, detail, by) => this.#onSessionEnded(session, wasUp, reason, detail, by),
  };

  /**
   * Accepts, refuses or defers a session whose handshake is complete. Called whenever it or another session of the same
   * peer changes.
   */
  #acceptOrRefuseSession(session: Session): void {
    if (session.phase !== "complete" || this.#probingSessions.has(session)) return;
    const { peer } = session;
    const refusal = this.#findRefusalReason(session);
    if (refusal !== undefined) {
      session.end(refusal[0], refusal[1]);
      return;
    }
    const decides = this.key < peer;
    const incumbent = this.#selectedSessions.get(peer);
    if (incumbent === session) {
      if (session.isPeerReady) this.#activateLink(session);
    } else if (incumbent !== undefined && (decides || !isSameProcess(session, incumbent))) {
      void this.#resolveDuplicateSession(session, incumbent);
    } else if (decides ? !this.#shouldAwaitOwnDial(session) : session.isPeerReady) {
      // The peer with the smaller key chooses the connection. If that is the remote peer, its choice replaces any
      // existing link.
      incumbent?.end("connectionLost", "the peer replaced this connection");
      this.#selectedSessions.set(peer, session);
      session.sendReady();
      if (session.isPeerReady) this.#activateLink(session);
      for (const rival of this.#listSessions(peer)) if (rival !== session) this.#acceptOrRefuseSession(rival);
    }
  }

  #findRefusalReason(session: Session): readonly [CloseReason, string] | undefined {
    if (this.#off.has(session.peer)) return ["switchedOff", "links to this peer are switched off"];
    const lacking = session.theirs && this.#options.findIncompatibility?.(session.theirs);
    if (lacking !== undefined) return ["wrongVersion", lacking];
    const { maxPeers, countReservedLinks } = this.#options;
    if (
      !this.#selectedSessions.has(session.peer) &&
      this.#selectedSessions.size >= maxPeers - (countReservedLinks?.(session.peer) ?? 0)
    ) {
      const { size } = this.#selectedSessions;
      const rest = size < maxPeers ? `, and keeps the other ${maxPeers - size} for nodes that need them more` : "";
      return ["tooManyPeers", `"${this.#options.getInit().name}" has ${size} links already${rest}`];
    }
    return undefined;
  }

  /** Whether an inbound connection must wait, because this node's own dial to the peer may still succeed. */
  #shouldAwaitOwnDial(session: Session): boolean {
    if (session.direction === "outbound") return false;
    return this.#listSessions(session.peer).some(
      (rival) => rival.direction === "outbound" && rival.phase === "opening",
    );
  }

  /**
   * Handles a second connection with the same peer key. The existing connection stays if it answers a ping; otherwise
   * the new connection replaces it.
   */
  async #resolveDuplicateSession(session: Session, incumbent: Session): Promise<void> {
    this.#probingSessions.add(session);
    const lives = await incumbent.probeLiveness(this.#limits.duplicateProbeMs);
    this.#probingSessions.delete(session);
    if (session.phase !== "complete") return;
    const current = this.#selectedSessions.get(session.peer) === incumbent;
    if (current && !lives) {
      incumbent.end("connectionLost", "no answer while the same peer connects again");
    } else if (current) {
      const { name } = this.#options.getInit();
      const fault: readonly [CloseReason, string] = isSameProcess(session, incumbent)
        ? ["duplicateLink", "there is a link already"]
        : ["duplicateIdentity", `"${name}" has a link to another live process with this key: was it copied?`];
      session.end(...fault);
      return;
    }
    this.#acceptOrRefuseSession(session);
  }

  #activateLink(session: Session): void {
    this.#flushEvents();
    session.activate(2 ** Math.ceil(this.#findRecentTimeouts(session).debt));
    this.#counters.linksOpened += 1;
    const target = this.#targetOf.get(session);
    if (target !== undefined) this.#dialer.onLinkUp(target, session.peer);
    this.#failureLog.onLinkUp(session.peer, target?.address);
    const { theirs, peer, direction } = session;
    if (theirs === undefined) throw new Error("a link came up without an Init");
    this.#options.log("info", "link up", { peer, name: theirs.name, direction });
    // Treat a peer behind the proxy as public, because it is in another network even if its address looks private.
    const scope = target?.isProxied === true ? "public" : (getAddressScope(session.address) ?? "public");
    this.#events.onLinkUp(peer, theirs, { direction, address: session.address, scope });
  }

  #findRecentTimeouts({ peer, theirs }: Session): TokenBucket {
    const key = `${peer} ${theirs?.startNonce}`;
    const bucket =
      this.#recentTimeouts.get(key) ??
      new TokenBucket(PATIENCE.doublingsMax, () => performance.now(), PATIENCE.halvesAfterMs);
    this.#recentTimeouts.set(key, bucket);
    return bucket;
  }

  // Ended connections

  #onSessionEnded(session: Session, wasUp: boolean, reason: CloseReason, detail: string, by: EndedBy): void {
    const { peer } = session;
    const wasChosen = this.#selectedSessions.get(peer) === session;
    if (wasChosen) this.#selectedSessions.delete(peer);
    if (wasUp) this.#onLinkDown(session, reason, detail, by);
    else this.#onRefused(peer, reason, detail, by);
    if (reason === "notAdmitted" && by === "us" && session.direction === "inbound")
      this.#refusedHosts.onRefused(session.address);
    const target = this.#targetOf.get(session);
    this.#targetOf.delete(session);
    if (!NORMAL_CLOSE_REASONS.has(reason) && !this.#off.has(peer)) {
      const [address, isConfigured] = [target?.address ?? session.address, target?.origin === "configured"];
      const { direction, theirs } = session;
      this.#failureLog.add({ key: peer, name: theirs?.name, address, direction, isConfigured, reason, detail, by });
    }
    // Re-evaluate the peer's other sessions, which may have waited for the ended session, and schedule a redial if
    // needed.
    queueMicrotask(() => {
      if (this.#stopping.signal.aborted) return;
      for (const rival of this.#listSessions(peer)) this.#acceptOrRefuseSession(rival);
      if (target !== undefined) this.#dialer.onConnectionEnded(target, reason, detail, peer);
      if (wasChosen) this.#dialer.scheduleRedial(peer);
    });
  }

  #onLinkDown(session: Session, reason: CloseReason, detail: string, by: EndedBy): void {
    const { peer } = session;
    const info = session.getInfo();
    if (info !== undefined) this.#counters.addClosedLink(info);
    this.#counters.downs[reason] += 1;
    if (reason === "pingTimeout" || reason === "overloaded") this.#findRecentTimeouts(session).tryTake();
    const isUsual = reason === "shutdown" || reason === "connectionLost" || reason === "tooManyPeers";
    this.#options.log(isUsual ? "info" : "warn", "link down", { peer, name: info?.init.name, reason, detail, by });
    this.#deferEvent(() => this.#events.onLinkDown(peer, reason, detail, by));
  }

  /** Delivers an event about an ended link after the current call, but before any later event. */
  #deferEvent(tell: () => void): void {
    this.#pendingEvents.push(tell);
    if (this.#pendingEvents.length === 1) queueMicrotask(() => this.#flushEvents());
  }

  #flushEvents(): void {
    const untold = this.#pendingEvents;
    this.#pendingEvents = [];
    for (const tell of untold) tell();
  }

  #onRefused(peer: PeerKey | undefined, reason: CloseReason, detail: string, by: EndedBy = "us"): void {
    this.#counters.refused[reason] += 1;
    this.#options.log(QUIET_REFUSALS.has(reason) ? "debug" : "warn", "no link", { peer, reason, detail, by });
    this.#deferEvent(() => this.#events.onRefused(peer, reason, detail, by));
  }

  #listSessions(peer: PeerKey): Session[] {
    return [...this.#sessions.values()].filter((session) => session.peer === peer);
  }
}

function isSameProcess(a: Session, b: Session): boolean {
  return a.theirs?.startNonce === b.theirs?.startNonce;
}
