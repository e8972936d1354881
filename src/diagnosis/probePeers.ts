/** Asks the peers of a stopped node for their last blocks, over authenticated links. */
import { setTimeout as sleep } from "node:timers/promises";
import type { EngineName } from "../../chain/producers/engineName.ts";
import type { BlockRank } from "../../chain/block/header.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { getSupportedVersions, type Versions } from "../../chain/versions.ts";
import { decodeSyncMessage, isHello } from "../../consensus/sync/streamMessages.ts";
import { LinkError } from "../../net/link/error.ts";
import { DEFAULT_LIMITS } from "../../net/link/limits.ts";
import { LinkLayer } from "../../net/link/linkLayer.ts";
import type { Init, ProxyOptions, TargetInfo } from "../../net/link/types.ts";
import type { CloseReason, PeerKey } from "../../net/types.ts";
import type { NodeDirectory } from "../directory/nodeDirectory.ts";
import { generateNodeKey } from "../directory/keys.ts";
import { KnownPeers } from "../directory/knownPeers.ts";
import { PROBE_NAME } from "../node/health/refusedLinkAdvice.ts";
import { toVersionFeatures, PROTOCOL_VERSION } from "../node/version.ts";
import { Failure } from "../system/failure.ts";
import { SILENT } from "../system/logging.ts";

export interface ProbedPeer {
  readonly key: PeerKey;
  readonly name: string;
  /**
   * Block from which the peer's consensus engine would continue; undefined if the peer refuses the link or reports no
   * block.
   */
  readonly last: BlockRank | undefined;
  /** Why `last` is undefined. */
  readonly why?: string;
  /** The multiaddr at which the peer was reached; undefined for an inbound or refused link. */
  readonly reachedAt?: string | undefined;
}

export interface ProbeResult {
  readonly answering: readonly ProbedPeer[];
  /** Keys of the other producers, of the nodes in the address book, and of those found at configured addresses. */
  readonly asked: readonly PeerKey[];
}

/** The stopped node on whose behalf the peers are probed, and its view of the chain. */
export interface ProbeContext {
  readonly node: Pick<NodeDirectory, "dir" | "config" | "genesis" | "key">;
  /** Version of the application. */
  readonly version: number;
  /** The consensus engine of the next block. */
  readonly engine: EngineName;
  readonly irreversibleHeight: number;
  readonly producers: readonly ProducerEntry[];
  /**
   * Keys of the producers that should answer. The probe waits for them to dial in, since a firewall may block dialing
   * them.
   */
  readonly expected: readonly PeerKey[];
}

const NO_HELLO_REASON = "it sends no hello";
/** A recovery loses the blocks of a node that it misses, so it waits as long as a running node waits for a handshake. */
export const PROBE_TIMEOUT_MS = DEFAULT_LIMITS.handshakeTimeoutMs;
const POLL_INTERVAL_MS = 50;
/** Number of failed dials after which an address is given up. */
const DIAL_ATTEMPTS_MAX = 3;
/** Close reasons that do not prove that another node of this chain runs at the address. */
const INCONCLUSIVE_REASONS: ReadonlySet<CloseReason> = new Set(["connectionLost", "wrongChain", "selfLink"]);

/** Asks the producers and all other nodes with known addresses for their last blocks. Throws LinkError or a Failure. */
export async function probePeers({
  node,
  version,
  engine,
  irreversibleHeight,
  producers,
  expected,
}: ProbeContext): Promise<ProbeResult> {
  const { dir, config, genesis, key } = node;
  const answering = new Map<PeerKey, ProbedPeer>();
  const features = toVersionFeatures(getSupportedVersions({ version }));
  const init = createHandshakeMessageFactory({
    chainId: genesis.chainId,
    features,
    name: config.name,
    irreversibleHeight,
  });
  const start = (listen: string): Promise<LinkLayer> =>
    LinkLayer.start(
      {
        privateKeySeed: key.seed,
        listen,
        proxy: config.p2p.proxy,
        getInit: init,
        maxPeers: DEFAULT_LIMITS.maxTargets,
        log: () => undefined,
      },
      {
        onLinkUp: (peer, { name }, { direction, address }) => {
          const reachedAt = direction === "outbound" ? address : answering.get(peer)?.reachedAt;
          answering.set(peer, { key: peer, name, last: undefined, why: NO_HELLO_REASON, reachedAt });
        },
        onRefused: (peer, reason, detail) => {
          if (reason === "duplicateLink") return; // The peer answers on the other connection.
          if (peer === undefined || INCONCLUSIVE_REASONS.has(reason) || answering.has(peer)) return;
          answering.set(peer, { key: peer, name: "", last: undefined, why: `${reason}: ${detail}` });
        },
        onLinkDown: () => undefined,
        onMessage: (peer, lane, payload) => {
          const known = answering.get(peer);
          const message = lane === "chain" && isHello(payload) ? decodeSyncMessage(payload) : undefined;
          if (known === undefined || message?.ok !== true || message.value.kind !== "hello") return;
          const { head, certified } = message.value.hello;
          answering.set(peer, {
            key: peer,
            name: known.name,
            reachedAt: known.reachedAt,
            last: engine === "bft" ? certified : head,
          });
        },
        onDrained: () => undefined,
      },
    );
  await using link = await start(config.p2p.listen).catch((error: unknown) => {
    // Fall back to loopback, because a directory copied to another machine may have an unavailable listen address.
    if (error instanceof LinkError) return start("127.0.0.1:0");
    throw error;
  });
  const others = producers.filter((producer) => producer.key !== key.publicKey);
  for (const { key: producer, address } of others) dial(() => link.setDialTarget(address, producer));
  for (const address of config.p2p.peers) dial(() => link.setDialTarget(address));
  const { found } = await KnownPeers.open(dir, genesis.chainId, SILENT);
  for (const { record, usable } of found)
    for (const address of usable) dial(() => link.addDiscoveredTarget(address, record.node));
  const isDone = ({ peer, failures, breaker }: TargetInfo): boolean => {
    const answer = peer === undefined ? undefined : answering.get(peer);
    return answer === undefined ? failures >= DIAL_ATTEMPTS_MAX || breaker === "open" : hasResponded(answer);
  };
  const end = Date.now() + PROBE_TIMEOUT_MS;
  const areHeard = (): boolean => expected.every((peer) => hasResponded(answering.get(peer)));
  while (Date.now() < end && !(link.getStats().targets.every(isDone) && areHeard())) await sleep(POLL_INTERVAL_MS);
  // Fail if the proxy blocked a dial, because running nodes would otherwise be reported as unreachable.
  const blocked = link.listConnectFailures().find(({ reason }) => reason === "proxyDown" || reason === "proxyLogin");
  if (blocked !== undefined)
    throw new Failure(
      "unavailable",
      `the other nodes cannot be asked: ${blocked.detail}; check the proxy and p2p.proxy`,
    );
  // Anybody can connect, so only the nodes that were asked count. Either side may have dialed first.
  const asked = new Set([...others.map((each) => each.key), ...found.map(({ record }) => record.node)]);
  for (const { peer } of link.getStats().targets) if (peer !== undefined && answering.has(peer)) asked.add(peer);
  return { answering: [...answering.values()].filter((each) => asked.has(each.key)), asked: [...asked] };
}

/** Creates the handshake message that a command sends on a new link. */
function createHandshakeMessageFactory(
  content: Pick<Init, "chainId" | "features" | "name" | "irreversibleHeight">,
): () => Init {
  const startedAt = Date.now();
  const init: Init = {
    versionMajor: PROTOCOL_VERSION.major,
    versionMinor: PROTOCOL_VERSION.minor,
    role: "follower",
    listenAddresses: [],
    firstHeight: 0,
    startNonce: startedAt.toString(16).padStart(16, "0"),
    startedAt,
    ...content,
  };
  return () => init;
}

/** Dials each node at its address from this machine, and returns the keys of those that respond. */
export async function findReachableNodes(
  nodes: readonly Pick<ProducerEntry, "key" | "address">[],
  chain: { readonly chainId: string; readonly understands: Versions },
  proxy: ProxyOptions | undefined,
): Promise<ReadonlySet<PeerKey>> {
  const found = new Set<PeerKey>();
  const init = createHandshakeMessageFactory({
    chainId: chain.chainId,
    features: toVersionFeatures(chain.understands),
    name: PROBE_NAME,
    irreversibleHeight: 0,
  });
  await using link = await LinkLayer.start(
    // Use a fresh key, because connecting with a running node's key would replace that node's connections.
    {
      privateKeySeed: generateNodeKey().seed,
      listen: "127.0.0.1:0",
      proxy,
      getInit: init,
      maxPeers: nodes.length,
      log: () => undefined,
    },
    {
      onLinkUp: (peer) => void found.add(peer),
      // Count a node that refuses the connection as reachable, because the refusal shows that it is running.
      onRefused: (peer, reason) => {
        if (peer !== undefined && !INCONCLUSIVE_REASONS.has(reason)) found.add(peer);
      },
      onLinkDown: () => undefined,
      onMessage: () => undefined,
      onDrained: () => undefined,
    },
  );
  for (const { key, address } of nodes) dial(() => link.setDialTarget(address, key));
  const end = Date.now() + DEFAULT_LIMITS.firstDialTimeoutMs;
  const isDone = ({ peer, failures }: TargetInfo): boolean =>
    failures >= DIAL_ATTEMPTS_MAX || (peer !== undefined && found.has(peer));
  while (Date.now() < end && !link.getStats().targets.every(isDone)) await sleep(POLL_INTERVAL_MS);
  return found;
}

/** Whether a peer has reported its last block or refused the link. */
function hasResponded(answer: ProbedPeer | undefined): boolean {
  return answer !== undefined && (answer.last !== undefined || answer.why !== NO_HELLO_REASON);
}

/** Adds a dial target, and ignores an invalid address. */
function dial(target: () => void): void {
  try {
    target();
  } catch (error) {
    if (!(error instanceof LinkError)) throw error;
  }
}
