/**
 * The libp2p node below the link layer: TCP, noise and yamux, without any service that acts by itself (no identify,
 * discovery, redialing, pruning or peer store). The link layer decides which connections exist.
 */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { NotFoundError, type Libp2p, type PeerId, type PrivateKey } from "@libp2p/interface";
import { tcp } from "@libp2p/tcp";
import { createLibp2p, type Libp2pOptions } from "libp2p";
import { createFastNoise } from "./encryption.ts";
import { LinkError } from "./error.ts";
import { createBoundedYamux } from "./muxer.ts";
import { createGuardedTransport } from "./negotiation.ts";
import type { ProxyTunnels } from "./proxyTunnels.ts";
import type { LinkLimits } from "./types.ts";

/** Protocol id of Noise in multistream-select. */
const NOISE_PROTOCOL = "/noise";

export interface HostOptions {
  readonly privateKeySeed: Uint8Array;
  /** Multiaddr to listen on. */
  readonly listen: string;
  readonly maxPeers: number;
  readonly limits: LinkLimits;
  /** Whether a connection from this multiaddr is dropped before its handshake. */
  readonly shouldDropConnection: (address: string) => boolean;
  /** Tunnels through the HTTP proxy; undefined if no proxy is configured. */
  readonly tunnels: ProxyTunnels | undefined;
}

/**
 * Creates the libp2p node without starting it, so that handlers can be added before the first connection. Throws
 * `BAD_OPTIONS` for a bad seed.
 */
export async function createHost(options: HostOptions): Promise<Libp2p> {
  const { privateKeySeed, listen, maxPeers, limits, shouldDropConnection, tunnels } = options;
  if (privateKeySeed.length !== 32) throw new LinkError("BAD_OPTIONS", "the private key seed is not 32 bytes");
  const privateKey = derivePrivateKey(privateKeySeed);
  const connections = maxPeers + limits.maxHandshakes;
  const notEd25519 = (peer: PeerId): boolean => peer.type !== "Ed25519";
  const maxConnections = connections + limits.maxHandshakes;
  const createTcp: ReturnType<typeof tcp> = (components) => {
    // The TCP transport drops connections above the maximum before the link layer sees them.
    // Its own timeouts are off, because they would close all links after one very long step.
    const transport = tcp({ maxConnections, inboundSocketInactivityTimeout: 0, outboundSocketInactivityTimeout: 0 })(
      components,
    );
    tunnels?.attach(transport);
    return transport;
  };
  return createLibp2p({
    start: false,
    privateKey,
    addresses: { listen: [listen] },
    transports: [createGuardedTransport(createTcp, [NOISE_PROTOCOL])],
    connectionEncrypters: [createFastNoise()],
    streamMuxers: [createBoundedYamux()],
    datastore: createNullDatastore(),
    connectionMonitor: { enabled: false },
    connectionGater: {
      denyDialMultiaddr: () => false,
      denyInboundConnection: ({ remoteAddr }) => shouldDropConnection(remoteAddr.toString()),
      denyInboundEncryptedConnection: notEd25519,
      denyOutboundEncryptedConnection: notEd25519,
    },
    connectionManager: {
      // Set high enough that libp2p never prunes connections: the link layer enforces its own limit, by different
      // rules.
      maxConnections: 2 * connections + 100,
      maxIncomingPendingConnections: limits.maxHandshakes,
      inboundConnectionThreshold: limits.inboundPerHostPerSecond,
      inboundUpgradeTimeout: limits.handshakeTimeoutMs,
      inboundStreamProtocolNegotiationTimeout: limits.handshakeTimeoutMs,
      outboundStreamProtocolNegotiationTimeout: limits.handshakeTimeoutMs,
      dialTimeout: limits.handshakeTimeoutMs,
      addressDialTimeout: limits.handshakeTimeoutMs,
      connectionCloseTimeout: limits.closeLingerMs,
      maxDialQueueLength: 2 * limits.maxTargets,
      reconnectRetries: 0,
    },
  });
}

/** Finds the error of the operating system in libp2p's message, which contains it only as text before a stack trace. */
const LISTEN_ERROR = /\blisten (E[A-Z]+)[^\n]*/;

/** Starts to listen. Throws `LISTEN_FAILED`. */
export async function startHost(host: Libp2p, listen: string): Promise<void> {
  try {
    await host.start();
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    const [said = why, systemCode] = LISTEN_ERROR.exec(why) ?? [];
    const options = { cause, ...(systemCode !== undefined && { systemCode }) };
    throw new LinkError("LISTEN_FAILED", `cannot listen on ${listen}: ${said}`, options);
  }
}

/**
 * A datastore that stores nothing. Otherwise libp2p's peer store would keep a record of every key that ever connected.
 */
function createNullDatastore(): NonNullable<Libp2pOptions["datastore"]> {
  const missing = (): never => {
    throw new NotFoundError("nothing is stored");
  };
  return {
    has: () => false,
    get: missing,
    put: (key) => key,
    delete: () => undefined,
    // eslint-disable-next-line require-yield
    async *getMany() {},
    async *putMany(pairs) {
      for await (const { key } of pairs) yield key;
    },
    async *deleteMany(keys) {
      for await (const key of keys) yield key;
    },
    async *query() {},
    async *queryKeys() {},
    batch: () => ({ put: () => undefined, delete: () => undefined, commit: () => undefined }),
  };
}

/** PKCS #8 header in front of the 32 bytes of an Ed25519 private key. */
const PKCS8_HEADER = Buffer.from("302e020100300506032b657004220420", "hex");

/**
 * Derives the key pair with node:crypto. libp2p's JavaScript derivation would be the slowest part of a node's start.
 */
function derivePrivateKey(seed: Uint8Array): PrivateKey {
  const key = createPrivateKey({ key: Buffer.concat([PKCS8_HEADER, seed]), format: "der", type: "pkcs8" });
  const publicKey = createPublicKey(key).export({ format: "der", type: "spki" }).subarray(-seed.length);
  return privateKeyFromRaw(Buffer.concat([seed, publicKey]));
}
