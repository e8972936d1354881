/** Network checks: asks a running node for its status, or tries the peer handshakes of a stopped node. */
import { randomBytes } from "node:crypto";
import { get as getHttp, type IncomingMessage } from "node:http";
import { get as getHttps } from "node:https";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import type { Versions } from "../../chain/versions.ts";
import { parseAddress } from "../../net/link/address.ts";
import { isRedactedInit } from "../../net/link/handshakeMessages.ts";
import { LinkLayer } from "../../net/link/linkLayer.ts";
import { DEFAULT_LIMITS } from "../../net/link/limits.ts";
import type { Init, Refusal } from "../../net/link/types.ts";
import type { NodeStatus, RefusedLink } from "../api/node.ts";
import { isNodeStatus } from "../client/responseGuards.ts";
import { describeUnsupportedRelease } from "../client/request/unsupportedRelease.ts";
import type { Config } from "../directory/config.ts";
import { findOwnToken, toOwnAddress } from "../directory/tokens.ts";
import type { NodeDirectory } from "../directory/nodeDirectory.ts";
import { toRefusedLink } from "../node/health/refusedLinkAdvice.ts";
import { toVersionFeatures, describeOutdatedPeer, PROTOCOL_VERSION } from "../node/version.ts";
import { acquireLock } from "../storage/lock.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { readPem } from "../system/textFile.ts";

const RESPONSE_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 20;

/** Result of `fetchLocalNodeStatus` if TLS is configured but the node responds without TLS. */
export const NO_TLS_REASON = "it serves plain HTTP";

/**
 * Fetches the status of the local node, with the address and the token in its directory.
 * @returns the status, or an error message
 */
export async function fetchLocalNodeStatus(
  { http }: Config,
  publicKey: string | undefined,
): Promise<NodeStatus | string> {
  try {
    const response = await requestStatus(http);
    const answer = await json(response);
    if (isNodeStatus(answer))
      return publicKey === undefined || answer.node.key === publicKey ? answer : "another node answers there";
    const tooOld = describeUnsupportedRelease(answer);
    if (tooOld !== undefined) return tooOld;
    const { error } = answer as { readonly error?: { readonly message?: unknown } };
    return typeof error?.message === "string" ? error.message : `the answer has the status ${response.statusCode}`;
  } catch (error) {
    const message = getErrorMessage(error);
    // Detect a plain HTTP response, which OpenSSL misreads as a TLS record. The message depends on the OpenSSL version.
    return /wrong version number|packet length too long/.test(message) ? NO_TLS_REASON : message;
  }
}

function requestStatus(http: Config["http"]): Promise<IncomingMessage> {
  const { host, port, tls } = http;
  const secret = findOwnToken(http);
  const options = {
    host: toOwnAddress(host),
    port,
    path: "/v1/status",
    headers: secret === undefined ? {} : { authorization: `Bearer ${secret}` },
    agent: false,
    signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
  };
  return new Promise((resolve, reject) => {
    // Pin the certificate and skip the host name check, because the certificate is issued for the node's public name.
    const pinned = tls && {
      ca: readPem(tls.certificate),
      allowPartialTrustChain: true,
      checkServerIdentity: () => undefined,
    };
    const request = pinned ? getHttps({ ...options, ...pinned }, resolve) : getHttp(options, resolve);
    request.on("error", reject);
  });
}

export interface HandshakeResults {
  readonly refused: readonly RefusedLink[];
  /** The reason for each address whose handshake has failed. A DNS name fails only if all its addresses do. */
  readonly failed: ReadonlyMap<string, string>;
}

/**
 * Performs the node's peer handshake with each address, then disconnects. Holds the directory lock, because a node
 * started meanwhile would look like a duplicate with the same key.
 */
export async function tryPeerHandshakes(
  { dir, config, genesis, key }: NodeDirectory,
  understands: Versions,
  producers: readonly ProducerEntry[],
  addresses: readonly string[],
): Promise<HandshakeResults> {
  const init: Init = {
    versionMajor: PROTOCOL_VERSION.major,
    versionMinor: PROTOCOL_VERSION.minor,
    chainId: genesis.chainId,
    features: toVersionFeatures(understands),
    name: config.name,
    role: producers.some((each) => each.key === key.publicKey) ? "producer" : "follower",
    listenAddresses: [],
    firstHeight: 0,
    irreversibleHeight: 0,
    startNonce: randomBytes(8).toString("hex"),
    startedAt: Date.now(),
  };
  const ignore = (): void => undefined;
  const linked = new Set<string | undefined>();
  const lock = acquireLock(dir);
  let layer: LinkLayer | undefined;
  try {
    layer = await LinkLayer.start(
      {
        privateKeySeed: key.seed,
        listen: "127.0.0.1:0",
        proxy: config.p2p.proxy,
        getInit: () => init,
        maxPeers: addresses.length,
        // Skip the version check for a redacted handshake; a private chain's nodes hide their versions from unadmitted
        // peers.
        findIncompatibility: (theirs) => (isRedactedInit(theirs) ? undefined : describeOutdatedPeer(theirs)),
        log: ignore,
      },
      {
        onLinkUp: (peer) => void linked.add(peer),
        onLinkDown: ignore,
        onMessage: ignore,
        onDrained: ignore,
        onRefused: ignore,
      },
    );
    for (const address of addresses)
      layer.setDialTarget(address, producers.find((each) => each.address === address)?.key);
    await awaitDialResults(layer, linked);
    const findProducerName = (peer: string): string | undefined => producers.find((each) => each.key === peer)?.name;
    const self = { key: key.publicKey, name: config.name };
    const refused = layer.listConnectFailures().map((refusal) => toRefusedLink(refusal, findProducerName, self));
    const { targets } = layer.getStats();
    const failed = new Map<string, string>();
    for (const address of addresses) {
      const { text } = parseAddress(address);
      const tried = targets.filter((each) => (each.resolvedFrom ?? each.address) === text);
      const reasons = tried.map((target) => refused.find((each) => each.address === target.address)?.reason);
      if (!reasons.includes(undefined)) failed.set(address, [...new Set(reasons)].join(", "));
    }
    const withOtherKey = refused.filter(({ reason }) => reason === "otherKey");
    if (linked.size > 0 || withOtherKey.length === 0) return { refused, failed };
    // The producers may have rotated their keys, so dial again and accept any key, as a running node does when it has
    // no connections.
    for (const { address } of withOtherKey) layer.dialWithAnyKey(address);
    await awaitDialResults(layer, linked);
    if (linked.size > 0)
      return { refused, failed: new Map([...failed].filter(([, why]) => !why.includes("otherKey"))) };
    const isNew = ({ address, reason }: Refusal): boolean =>
      !refused.some((each) => each.address === address && each.reason === reason);
    const further = layer.listConnectFailures().filter(isNew);
    return {
      refused: [...refused, ...further.map((refusal) => toRefusedLink(refusal, findProducerName, self))],
      failed,
    };
  } finally {
    await layer?.stop();
    lock.release();
  }
}

/** Waits until each dial has succeeded or failed. */
async function awaitDialResults(layer: LinkLayer, linked: ReadonlySet<string | undefined>): Promise<void> {
  const end = performance.now() + 2 * DEFAULT_LIMITS.firstDialTimeoutMs;
  while (performance.now() < end) {
    if (layer.getStats().targets.every(({ peer, lastError }) => lastError !== undefined || linked.has(peer))) break;
    await sleep(POLL_INTERVAL_MS);
  }
}
