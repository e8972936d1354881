/**
 * Dials the given addresses and keeps links to them. After a failure it waits with exponential backoff and full jitter.
 * An address that fails many times is tried only rarely (circuit breaker: closed, open, half-open). A DNS name
 * is not dialed itself: each of its addresses is a target of its own, and the name is looked up again with every redial.
 * Only a proxy gets the name itself. The addresses of one peer are dialed in turn, because it refuses a second link.
 */

import { computeBackoffMs } from "../../base/backoff.ts";
import { isDnsAddress } from "./address.ts";
import { LinkError } from "./error.ts";
import type { CloseReason, PeerKey } from "../types.ts";
import type { LinkLimits, LinkLog, TargetInfo, TargetOrigin } from "./types.ts";

/** Close reasons that a quick retry cannot fix. They open the circuit breaker at once. */
const NON_RETRYABLE_REASONS: ReadonlySet<CloseReason> = new Set([
  "wrongChain",
  "wrongVersion",
  "badInit",
  "selfLink",
  "switchedOff",
  "duplicateIdentity",
]);

/**
 * Number of dials that are retried without backoff after the peer refused to admit this node. Together they take about
 * ten minutes.
 */
const ADMISSION_RETRY_DIALS = 200;
/**
 * Maximum number of addresses dialed per DNS name. Lower for names learned from peers, because any peer can announce a
 * name.
 */
const DNS_ADDRESSES_MAX: Readonly<Record<TargetOrigin, number>> = { configured: 32, learned: 4 };

export interface Target {
  /** Key of the target in the map of targets. */
  readonly name: string;
  readonly address: string;
  readonly origin: TargetOrigin;
  /** The target whose DNS name resolved to this address. */
  readonly resolvedFrom: Target | undefined;
  readonly isProxied: boolean;
  /** Expected identity, from the configuration. Another identity at the address is refused. */
  readonly pinned: PeerKey | undefined;
  /** Identity that answered at this address last time. */
  learned: PeerKey | undefined;
  /** Whether the last dial reached this node itself. */
  isOwn?: boolean;
  failures: number;
  breaker: TargetInfo["breaker"];
  lastError: string | undefined;
  timer: NodeJS.Timeout | undefined;
  /** Whether a dial or handshake is under way, or the link is up. */
  busy: boolean;
  /** Whether `timer` ends a wait for the dial of the same peer at another address. */
  awaitsTurn: boolean;
  linkedAtMs: number | undefined;
}

export interface DialerOptions {
  readonly limits: LinkLimits;
  readonly log: LinkLog;
  readonly random: () => number;
  /** Whether an address is dialed through a proxy. Default: none is. */
  readonly isProxied: (address: string) => boolean;
  /** Dials a target. The link layer reports the result to the dialer. */
  readonly dial: (target: Target, peer: PeerKey | undefined) => void;
  /** Resolves the DNS name of a target. The link layer reports the result to the dialer. */
  readonly resolve: (target: Target) => void;
  /** Whether `peer` need not be dialed, because it is already connected or the operator has banned it. */
  readonly shouldSkipPeer: (peer: PeerKey) => boolean;
  /** Whether the node has its maximum number of links. */
  readonly isAtPeerLimit: () => boolean;
}

export class Dialer {
  readonly #options: DialerOptions;
  readonly #targets = new Map<string, Target>();
  #stopped = false;

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  /** Adds or changes a configured address. Has no effect for the same address and peer. Throws `TOO_MANY_TARGETS`. */
  setConfiguredAddress(address: string, peer: PeerKey | undefined): void {
    const known = this.#targets.get(address);
    if (known !== undefined && known.pinned === peer) return;
    if (known === undefined && this.#targets.size >= this.#options.limits.maxTargets) {
      throw new LinkError(
        "TOO_MANY_TARGETS",
        `more than ${this.#options.limits.maxTargets} addresses to keep links to`,
      );
    }
    this.remove(address);
    this.#add(address, address, peer, "configured");
  }

  /**
   * Adds an address that other nodes announced, unless `maxTargets` is reached. Never replaces a configured address. A
   * false announcement costs this node one useless dial.
   */
  addDiscoveredAddress(address: string, peer: PeerKey): void {
    const name = toDiscoveredTargetName(address, peer);
    const configured = this.#targets.get(address);
    const isCovered = configured !== undefined && (configured.pinned ?? peer) === peer;
    if (isCovered || this.#targets.has(name) || this.#targets.size >= this.#options.limits.maxTargets) return;
    this.#add(name, address, peer, "learned");
  }

  /** Adds a dial target that accepts any peer key at this address. It is removed as soon as any dial yields a link. */
  dialWithAnyKey(address: string): void {
    const name = toWildcardTargetName(address);
    if (!this.#targets.has(name) && this.#targets.size < this.#options.limits.maxTargets)
      this.#add(name, address, undefined, "configured");
  }

  removeDiscoveredAddress(address: string, peer: PeerKey): void {
    this.remove(toDiscoveredTargetName(address, peer));
  }

  /** Removes a target. An existing link stays. */
  remove(name: string): void {
    const target = this.#targets.get(name);
    if (target === undefined) return;
    clearTimeout(target.timer);
    this.#targets.delete(name);
    for (const each of this.#listResolvedTargets(target)) this.remove(each.name);
  }

  /** Updates the targets of a DNS name after a lookup. New addresses are dialed at once. */
  onDnsResolved(named: Target, addresses: readonly string[]): void {
    Object.assign(named, { busy: false, failures: 0, breaker: "closed", lastError: undefined });
    if (this.#targets.get(named.name) !== named) return;
    const { limits } = this.#options;
    for (const each of this.#listResolvedTargets(named)) if (!addresses.includes(each.address)) this.remove(each.name);
    for (const address of addresses) {
      const name = `${named.name} ${address}`;
      const isFull = this.#listResolvedTargets(named).length >= DNS_ADDRESSES_MAX[named.origin];
      if (isFull || this.#targets.size >= limits.maxTargets) break;
      if (!this.#targets.has(name)) this.#add(name, address, named.pinned, named.origin, named);
    }
    // A DNS name can gain addresses while all links are up, so the lookup is repeated.
    this.#schedule(named, limits.redialMaxMs);
  }

  #listResolvedTargets(named: Target): Target[] {
    return isDnsAddress(named.address) ? [...this.#targets.values()].filter((each) => each.resolvedFrom === named) : [];
  }

  #add(name: string, address: string, pinned: PeerKey | undefined, origin: TargetOrigin, resolvedFrom?: Target): void {
    const target: Target = {
      name,
      address,
      origin,
      resolvedFrom,
      isProxied: resolvedFrom === undefined && this.#options.isProxied(address),
      pinned,
      learned: undefined,
      failures: 0,
      breaker: "closed",
      lastError: undefined,
      timer: undefined,
      busy: false,
      awaitsTurn: false,
      linkedAtMs: undefined,
    };
    this.#targets.set(name, target);
    this.#schedule(target, 0);
  }

  onLinkUp(target: Target, peer: PeerKey): void {
    target.learned = peer;
    target.isOwn = false;
    target.linkedAtMs = performance.now();
    target.lastError = undefined;
    target.breaker = "closed";
    for (const { name, address } of this.#targets.values())
      if (name === toWildcardTargetName(address)) this.remove(name);
  }

  /** Schedules the next dial after a dial, handshake or link has ended. */
  onConnectionEnded(target: Target, reason: CloseReason, detail: string, peer?: PeerKey): void {
    target.busy = false;
    const next = this.#listPeerTargets(target).find(({ awaitsTurn }) => awaitsTurn);
    if (next !== undefined) this.#schedule(next, 0);
    if (peer !== undefined) target.learned = peer;
    target.isOwn = reason === "selfLink";
    const livedMs = target.linkedAtMs === undefined ? undefined : performance.now() - target.linkedAtMs;
    target.linkedAtMs = undefined;
    if (livedMs !== undefined && livedMs >= this.#options.limits.stableLinkMs) target.failures = 0;
    else if (reason !== "duplicateLink") this.#onDialFailed(target, reason, `${reason}: ${detail}`);
    // Redial after a fixed short delay, without backoff, if the peer is shutting down and may restart. Do the same if
    // the peer has not admitted this node yet, because the operator may be waiting.
    if (reason === "shutdown" || (reason === "notAdmitted" && target.failures < ADMISSION_RETRY_DIALS))
      this.redialSoon(target);
    else this.#reschedule(target);
  }

  /** Dials a target again after the time that a restart takes, regardless of earlier failures. */
  redialSoon(target: Target): void {
    this.#schedule(target, this.#options.limits.departedRedialMs * (0.5 + this.#options.random() / 2));
  }

  /** Schedules dials to a peer whose link has gone down. */
  scheduleRedial(peer: PeerKey): void {
    for (const target of this.#targets.values()) {
      if (getTargetPeer(target) === peer && !target.busy && target.timer === undefined) this.#reschedule(target);
    }
  }

  /** Dials the addresses of `peer` now, regardless of earlier failures. */
  redialNow(peer: PeerKey): void {
    for (const target of this.#targets.values()) {
      if (getTargetPeer(target) !== peer || target.busy) continue;
      target.failures = 0;
      target.breaker = "closed";
      this.#schedule(target, 0);
    }
  }

  /** Lists the dial targets. A DNS name is listed only while it is unresolved. */
  listTargets(): TargetInfo[] {
    return this.#dialed.map((target) => ({
      address: target.address,
      resolvedFrom: target.resolvedFrom?.address,
      origin: target.origin,
      peer: getTargetPeer(target),
      breaker: target.breaker,
      failures: target.failures,
      lastError: target.lastError,
    }));
  }

  /**
   * Lists the peer keys that answered at the configured addresses; undefined until every such address has answered. A
   * peer that is configured with several addresses answers for all of them, because the others are not dialed then.
   */
  listConfiguredPeers(): PeerKey[] | undefined {
    const configured = this.#dialed.filter(({ origin, isOwn }) => origin === "configured" && isOwn !== true);
    const answered = new Set(configured.map(({ learned }) => learned));
    const peers = configured.map(({ learned, pinned }) => learned ?? (answered.has(pinned) ? pinned : undefined));
    return peers.every((peer) => peer !== undefined) ? peers : undefined;
  }

  /** Lists the targets that expect the same peer as `target`, without the DNS names that are only looked up. */
  #listPeerTargets({ pinned }: Target): Target[] {
    if (pinned === undefined) return [];
    return [...this.#targets.values()].filter((each) => each.pinned === pinned && !isLookedUp(each));
  }

  /** All dial targets, with each DNS name replaced by its addresses. */
  get #dialed(): Target[] {
    const targets = [...this.#targets.values()];
    const resolved = new Set(targets.map(({ resolvedFrom }) => resolvedFrom));
    return targets.filter((target) => !resolved.has(target));
  }

  stop(): void {
    this.#stopped = true;
    for (const target of this.#targets.values()) clearTimeout(target.timer);
  }

  #onDialFailed(target: Target, reason: CloseReason, lastError: string): void {
    const { limits, log } = this.#options;
    target.failures += 1;
    const mustOpen = target.failures >= limits.breakerFailures || NON_RETRYABLE_REASONS.has(reason);
    if (mustOpen && target.breaker === "closed") {
      // Warn only for configured addresses. Announced ones are often outdated or firewalled, which this node's operator
      // cannot fix.
      const level = target.origin === "configured" ? "warn" : "debug";
      log(level, "address keeps failing: asked rarely from now on", { address: target.address, lastError });
    }
    if (mustOpen || target.breaker === "halfOpen") target.breaker = "open";
    target.lastError = lastError;
  }

  #reschedule(target: Target): void {
    const { limits, random } = this.#options;
    if (target.breaker === "open") {
      // One half of the delay is fixed, so that the breaker has an effect. The other half is jitter.
      this.#schedule(target, limits.breakerOpenMs * (0.5 + random() / 2));
      return;
    }
    // Full jitter: a uniformly random delay spreads out the dials best when many nodes restart at once.
    const ceilingMs = computeBackoffMs(limits.redialMinMs, limits.redialMaxMs, Math.min(target.failures, 30));
    this.#schedule(target, random() * ceilingMs);
  }

  #schedule(target: Target, delayMs: number): void {
    clearTimeout(target.timer);
    if (this.#stopped || this.#targets.get(target.name) !== target) return;
    target.timer = setTimeout(() => {
      target.timer = undefined;
      this.#attemptDial(target);
    }, delayMs);
  }

  #attemptDial(target: Target): void {
    const { limits, shouldSkipPeer, isAtPeerLimit, dial, resolve } = this.#options;
    const peer = getTargetPeer(target);
    // A target waits only once, so that a silent address cannot keep the others from being dialed.
    const mayWait = !target.awaitsTurn && !isLookedUp(target);
    target.awaitsTurn = false;
    // Skip a linked peer without rescheduling: it is dialed again when its link goes down.
    if (target.busy || (peer !== undefined && shouldSkipPeer(peer))) return;
    if (isAtPeerLimit()) {
      target.lastError = "no room: as many links as allowed";
      this.#reschedule(target);
      return;
    }
    if (mayWait && this.#listPeerTargets(target).some(({ busy }) => busy)) {
      target.awaitsTurn = true;
      // Commands give a peer the time of one first dial to answer. Half of it is left for the addresses that wait.
      this.#schedule(target, limits.firstDialTimeoutMs / 2);
      return;
    }
    if (target.breaker === "open") target.breaker = "halfOpen";
    target.busy = true;
    if (isLookedUp(target)) return resolve(target);
    // After a failure, resolve the DNS name again: the peer may have moved to another address.
    if (target.resolvedFrom !== undefined && target.failures > 0) this.#schedule(target.resolvedFrom, 0);
    dial(target, target.pinned);
  }
}

/** Whether a target is a DNS name whose addresses are dialed in its place. */
function isLookedUp({ address, isProxied }: Target): boolean {
  return isDnsAddress(address) && !isProxied;
}

function toDiscoveredTargetName(address: string, peer: PeerKey): string {
  return `${address}/p2p/${peer}`;
}

function toWildcardTargetName(address: string): string {
  return `${address}/p2p/*`;
}

function getTargetPeer(target: Target): PeerKey | undefined {
  return target.pinned ?? target.learned;
}
