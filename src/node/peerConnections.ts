/**
 * Manages a node's peer connections: builds its handshake, dials peers, and delivers messages to the replica. The
 * replica decides which peers to connect to; this module turns those decisions into dial targets.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { Configuration } from "../../chain/producers/configuration.ts";
import type { PeerAdmission } from "../../net/peerAdmission.ts";
import { LinkError } from "../../net/link/error.ts";
import { LinkLayer } from "../../net/link/linkLayer.ts";
import type { Init, LinkEvents } from "../../net/link/types.ts";
import { ADDRESSES_MAX } from "../../net/transport/addressMessages.ts";
import type { Lane, PeerKey } from "../../net/types.ts";
import { findFrameFeature, FEATURE_NAMES } from "../../consensus/replica/protocols.ts";
import { getCoalescingKey } from "../../consensus/replica/coalescingKey.ts";
import type { Effect, Input } from "../../consensus/replica/types.ts";
import { includesHonestProducer, type CurrentProducers } from "./currentProducers.ts";
import { FIRST_REPORT_MS, type Neighbour } from "./health/heightEstimate.ts";
import { toRefusedLink } from "./health/refusedLinkAdvice.ts";
import type { RefusedLink } from "../api/node.ts";
import { HISTORY_FEATURE } from "../../consensus/sync/historyMessages.ts";
import { toVersionFeatures, describeOutdatedPeer, PROTOCOL_VERSION } from "./version.ts";
import { StartError, type StartOptions } from "./startTypes.ts";
import { networkInterfaces } from "node:os";
import { parseAddress } from "../../net/link/address.ts";
import { ROUTE_DIGEST_FEATURE } from "../../net/transport/routeMessages.ts";
import type { Config } from "../directory/config.ts";

export interface PeerConnectionsHost {
  /** Start of the node, ms since the epoch. */
  readonly startedAt: number;
  readonly producers: CurrentProducers;
  readonly gate: PeerAdmission;
  /** Peers that the operator has banned. */
  readonly off: readonly PeerKey[];
  getFirstHeight(): number;
  getIrreversibleHeight(): number;
  /** Returns the number of connection slots that are reserved for other peers when this peer connects. */
  countReservedLinks(peer: PeerKey): number;
  /** Whether the write queue and the memory have capacity for more blocks. */
  canAcceptBlocks(): boolean;
  step(input: Input): void;
  /** Reports that a peer has refused this node, or has admitted it. */
  onAdmissionResult(by: PeerKey, isAdmitted: boolean): void;
  onFatalError(error: Error): void;
}

/**
 * Sent bytes are reported to the replica in batches of this size, which is far below its send window of several MiB.
 */
const SENT_REPORT_BYTES = 64 * 1024;

type LinkEffect = Extract<
  Effect,
  { kind: "redial" | "dial" | "letGo" | "spare" | "seek" | "pauseLane" | "disconnect" }
>;

export class PeerConnections {
  readonly #options: StartOptions;
  readonly #host: PeerConnectionsHost;
  readonly #startNonce = randomBytes(8).toString("hex");
  #layer: LinkLayer | undefined;
  /** Number of sent bytes not yet reported to the replica, by lane (channel of a connection) and peer. */
  readonly #unreportedBytes = { chain: new Map<PeerKey, number>(), bulk: new Map<PeerKey, number>() };
  /**
   * The configuration against which the peers' versions were last checked. A new link resets it, to force a recheck.
   */
  #checkedConfiguration: Configuration | undefined;
  /** Producers that have reported another process with this node's key, and have not connected to this node since. */
  readonly #duplicateKeyReporters = new Set<PeerKey>();

  constructor(options: StartOptions, host: PeerConnectionsHost) {
    this.#options = options;
    this.#host = host;
  }

  /** Listens and dials. Rejects with a LinkError. */
  async open(): Promise<void> {
    const { key, config, log } = this.#options;
    const host = this.#host;
    this.#layer = await LinkLayer.start(
      {
        privateKeySeed: key.seed,
        listen: config.p2p.listen,
        proxy: config.p2p.proxy,
        getInit: () => this.#buildInitMessage(),
        maxPeers: config.p2p.maxPeers,
        countReservedLinks: (peer) => host.countReservedLinks(peer),
        findIncompatibility: (theirs) =>
          describeOutdatedPeer(theirs) ?? host.producers.describeVersionPeerLacks(theirs),
        gate: host.gate,
        off: host.off,
        log: log.layer("net"),
        getCoalescingKey: getCoalescingKey,
        isLowPriority: (lane, start) => findFrameFeature(lane, start) === "documents/1",
      },
      this.#events,
    );
    for (const address of config.p2p.peers) this.layer.setDialTarget(address);
    this.#dialProducers();
  }

  get layer(): LinkLayer {
    if (this.#layer === undefined) throw new Error("the links are not open yet");
    return this.#layer;
  }

  /** Lists the latest refusal or connection failure of each address or peer that is not connected. */
  listRefusedLinks(): RefusedLink[] {
    const self = { key: this.#options.key.publicKey, name: this.#options.config.name };
    const findProducerName = (key: PeerKey): string | undefined => this.#host.producers.findName(key);
    return this.layer.listConnectFailures().map((refusal) => toRefusedLink(refusal, findProducerName, self));
  }

  /** See `ReplicaOptions.listConfiguredPeers`. The addresses of the producers count as configured. */
  listConfiguredPeers(): readonly PeerKey[] | undefined {
    return this.#layer?.listConfiguredPeers();
  }

  listNeighbours(): Neighbour[] {
    return this.layer.listPeers().map(({ key, connectedAtMs }) => ({
      key,
      isNew: Math.abs(Date.now() - connectedAtMs) < FIRST_REPORT_MS,
    }));
  }

  /** Reports the listen addresses to the replica. */
  reportAddresses(): void {
    this.#host.step({ kind: "listening", addresses: this.#listAddresses() });
  }

  /**
   * Redials producer addresses that answered with an unexpected key, accepting any key, if the node has no links. All
   * producers may have rotated their keys since this node's newest block. Call it every second.
   */
  tick(): void {
    if (this.layer.listPeers().length > 0) return;
    for (const { reason, key, address } of this.layer.listConnectFailures())
      if (reason === "otherKey" && key !== undefined && this.#host.producers.getRole(key) === "producer")
        this.layer.dialWithAnyKey(address);
  }

  async stop(): Promise<void> {
    await this.layer.stop();
  }

  send(to: PeerKey, lane: Lane, parts: readonly Uint8Array[]): void {
    // If the send queue for blocks (the `chain` lane) is full, closes the connection, because a dropped message would
    // leave a gap in the block stream. Messages on other lanes are resent.
    if (this.layer.send(to, lane, parts)) return;
    if (lane === "chain") this.layer.close(to, "overloaded", "the lane is full");
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    if (lane === "bulk") this.#host.step({ kind: "drained", peer: to, lane, bytes });
  }

  onEffect(effect: LinkEffect): void {
    switch (effect.kind) {
      case "redial":
        return this.layer.redial(effect.peer);
      case "dial":
      case "letGo":
        return this.#updateDialTargets(effect);
      case "spare":
      case "seek": {
        const { peers } = this.#options.config.p2p;
        return this.#host.producers.setDialPaused(effect.peer, effect.kind === "spare", this.layer, peers);
      }
      case "pauseLane":
        return this.layer.pauseLane(effect.peer, effect.lane, effect.isPaused);
      case "disconnect":
        return this.layer.close(effect.peer, effect.reason, effect.detail);
    }
  }

  /**
   * Dials new producers, and disconnects peers that do not support the rules or application version of the next blocks.
   * The node calls this when blocks become irreversible, and when the engine changes.
   */
  refreshProducers(): void {
    this.#dialProducers();
    const { currentConfiguration: inForce } = this.#host.producers;
    if (this.#checkedConfiguration === inForce) return;
    this.#checkedConfiguration = inForce;
    for (const { key, init } of this.layer.listPeers()) {
      const lacking = this.#host.producers.describeVersionPeerLacks(init);
      if (lacking !== undefined) this.layer.close(key, "wrongVersion", lacking);
    }
  }

  readonly #events: LinkEvents = {
    onLinkUp: (peer, { features }, { direction, scope }) => {
      this.#checkedConfiguration = undefined;
      this.#duplicateKeyReporters.delete(peer);
      this.#host.onAdmissionResult(peer, true);
      this.#host.step({ kind: "peerUp", peer, outbound: direction === "outbound", scope, features });
    },
    onLinkDown: (peer, reason, _, by) => {
      // Resets the peer's byte counts. A peer that shut down is reported to the replica as `broken`, like a lost
      // connection.
      for (const sent of Object.values(this.#unreportedBytes)) sent.delete(peer);
      const broken = reason === "connectionLost" || reason === "shutdown";
      this.#host.step({ kind: "peerDown", peer, broken, hasEnough: reason === "tooManyPeers" });
      if (reason === "notAdmitted" && by === "peer") this.#host.onAdmissionResult(peer, false);
    },
    onMessage: (from, lane, frame) => {
      // Close the link if the disk cannot keep up with incoming blocks. The peer resends them later.
      if (lane === "chain" && !this.#host.canAcceptBlocks())
        this.layer.close(from, "overloaded", "the disk does not keep up");
      else this.#host.step({ kind: "received", from, lane, frame });
    },
    onDrained: (peer, lane, bytes) => {
      if (lane === "urgent") return;
      const sent = (this.#unreportedBytes[lane].get(peer) ?? 0) + bytes;
      this.#unreportedBytes[lane].set(peer, sent < SENT_REPORT_BYTES ? sent : 0);
      if (sent >= SENT_REPORT_BYTES) this.#host.step({ kind: "drained", peer, lane, bytes: sent });
    },
    onControlFrameCost: (peer, ms, bytes) => this.#host.step({ kind: "linkWork", peer, ms, bytes }),
    onRoundTrip: (peer, ms) => this.#host.step({ kind: "roundTrip", peer, ms }),
    onRefused: (peer, reason, detail, by) => {
      if (reason === "duplicateIdentity" && by === "peer" && peer !== undefined)
        this.#onDuplicateKeyReport(peer, detail);
      if (reason === "notAdmitted" && by === "peer" && peer !== undefined) this.#host.onAdmissionResult(peer, false);
    },
  };

  #dialProducers(): void {
    const { config, log } = this.#options;
    this.#host.producers.dial(this.layer, config.p2p.peers, (address, error) =>
      log.write("warn", "net", "the address of a producer is invalid", { address, why: String(error) }),
    );
  }

  /** Adds or removes dial targets. An invalid address, which another node may have sent, is logged and skipped. */
  #updateDialTargets({ kind, peer, addresses }: Extract<LinkEffect, { kind: "dial" | "letGo" }>): void {
    for (const address of addresses) {
      try {
        if (kind === "dial") this.layer.addDiscoveredTarget(address, peer);
        else this.layer.removeDiscoveredTarget(address, peer);
      } catch (error) {
        if (!(error instanceof LinkError)) throw error;
        this.#options.log.write("debug", "net", "another node sent an invalid address", { peer, why: error.message });
      }
    }
  }

  /** Lists this node's reachable addresses; empty until it listens. */
  #listAddresses(): string[] {
    return this.#layer === undefined ? [] : listOwnAddresses(this.#options.config.p2p, this.#layer.addresses);
  }

  #buildInitMessage(): Init {
    const { config, genesis } = this.#options;
    const { producers, startedAt } = this.#host;
    return {
      versionMajor: PROTOCOL_VERSION.major,
      versionMinor: PROTOCOL_VERSION.minor,
      chainId: genesis.chainId,
      features: [
        ...toVersionFeatures(producers.supportedVersions),
        ...FEATURE_NAMES,
        HISTORY_FEATURE,
        ROUTE_DIGEST_FEATURE,
      ],
      name: config.name,
      role: producers.role,
      listenAddresses: this.#listAddresses().slice(0, ADDRESSES_MAX),
      firstHeight: this.#host.getFirstHeight(),
      irreversibleHeight: this.#host.getIrreversibleHeight(),
      startNonce: this.#startNonce,
      startedAt,
    };
  }

  /**
   * Stops this node once enough producers report another process with its key for one reporter to be honest. Reports
   * from followers are ignored, since they may be false.
   */
  #onDuplicateKeyReport(peer: PeerKey, detail: string): void {
    if (this.#host.producers.getRole(peer) !== "producer") return;
    if (!includesHonestProducer(this.#duplicateKeyReporters.add(peer), this.#host.producers)) return;
    const what = `another node is running with the key of ${join(this.#options.dir, "node.key")}: ${detail}`;
    this.#host.onFatalError(
      new StartError("DUPLICATE_IDENTITY", `${what}. Stop one of the two; a copied directory needs a key of its own`),
    );
  }
}

const WILDCARD_ADDRESS = /^\/(ip4\/0\.0\.0\.0|ip6\/::)\/tcp\/(\d+)$/;

/**
 * Lists the addresses at which peers can reach this node: the announced addresses, or else the listen address. A
 * wildcard listen address expands to the address of each network interface.
 * @param listening addresses of the link layer, with a port that the system may have chosen
 * @returns multiaddrs without the node's identity
 */
export function listOwnAddresses({ announce, listen }: Config["p2p"], listening: readonly string[]): string[] {
  if (announce.length > 0) return announce.map((address) => parseAddress(address).text);
  const own = parseAddress(listen).text;
  const port = own.endsWith("/tcp/0") ? /\/tcp\/(\d+)/.exec(listening[0] ?? "")?.[1] : /\/tcp\/(\d+)$/.exec(own)?.[1];
  if (port === undefined) return [];
  const [, any] = WILDCARD_ADDRESS.exec(own) ?? [];
  if (any === undefined) return [own.replace(/\/\d+$/, `/${port}`)];
  const family = any.startsWith("ip4") ? "IPv4" : "IPv6";
  return Object.values(networkInterfaces())
    .flatMap((infos) => infos ?? [])
    .filter((info) => info.family === family && !("scopeid" in info && info.scopeid !== 0))
    .map(({ address }) => `/${any.slice(0, 3)}/${address}/tcp/${port}`);
}
