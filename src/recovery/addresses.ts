/**
 * Updates the producers' addresses for a recovered chain. A producer may have moved since the old chain recorded its
 * address.
 */
import { getSupportedVersions } from "../../chain/versions.ts";
import { isAddress, parseAddress } from "../../net/link/address.ts";
import { findReachableNodes } from "../diagnosis/probePeers.ts";
import { findAddressFault, parseHostAndPort } from "../directory/publicAddress.ts";
import type { NewProducer, Recovery } from "./successorChain.ts";
import type { SurveyedNode } from "./recoverySafetyChecks.ts";

export interface UpdatedAddresses {
  readonly producers: readonly NewProducer[];
  /** A warning for each address that was replaced, or at which its producer does not answer. */
  readonly notes: readonly string[];
}

/**
 * Replaces the outdated addresses of producers by those at which they were reached. Rejects with a LinkError.
 * @param typed keys of the producers whose addresses the operator has given
 */
export async function updateProducerAddresses(
  recovery: Recovery,
  typed: readonly string[],
  nodes: readonly SurveyedNode[],
): Promise<UpdatedAddresses> {
  const { node, application, lost } = recovery;
  const own = node.key.publicKey;
  const taken = recovery.producers.filter(({ key }) => !typed.includes(key) && !lost.includes(key));
  const reachedAt = (key: string): string | undefined => nodes.find((each) => each.key === key)?.reachedAt;
  const doubted = taken.filter(({ key, address }) => key !== own && !isSameAddress(address, reachedAt(key)));
  const chain = { chainId: node.genesis.chainId, understands: getSupportedVersions(application) };
  const found =
    doubted.length === 0 ? new Set<string>() : await findReachableNodes(doubted, chain, node.config.p2p.proxy);
  const { announce, listen } = node.config.p2p;
  const isHere = (address: string): boolean =>
    announce.length > 0 ? announce.some((each) => isSameAddress(address, each)) : getPort(address) === getPort(listen);

  const producers = [...recovery.producers];
  const notes: string[] = [];
  for (const entry of taken) {
    const { key, name, address } = entry;
    if (key === own ? isHere(address) : !doubted.includes(entry) || found.has(key)) continue;
    const present = key === own ? announce[0] : reachedAt(key);
    const moved = { ...entry, address: present === undefined ? address : formatHostAndPort(present) };
    const at = producers.indexOf(entry);
    const isUsable = present !== undefined && !findAddressFault(producers.with(at, moved), (each) => each === moved);
    if (isUsable) producers[at] = moved;
    const what = `${name} ${key === own ? "is not set up for" : "does not answer at"} ${address}, its address in the old chain`;
    const remedy = `to choose another address: --producer ${key},${name},ADDRESS`;
    notes.push(`${what}; the new genesis ${isUsable ? `names ${moved.address}` : "keeps that"} (${remedy})`);
  }
  return { producers, notes };
}

function isSameAddress(one: string, other = ""): boolean {
  return isAddress(one) && isAddress(other) && parseAddress(one).text === parseAddress(other).text;
}

function getPort(address: string): number | undefined {
  return isAddress(address) ? parseHostAndPort(address).port : undefined;
}

function formatHostAndPort(address: string): string {
  const { host, port } = parseHostAndPort(address);
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
