/** Converts addresses and identities between this project's notation and libp2p's. */

import { lookup } from "node:dns/promises";
import { publicKeyFromRaw } from "@libp2p/crypto/keys";
import type { PeerId } from "@libp2p/interface";
import { peerIdFromPublicKey, peerIdFromString } from "@libp2p/peer-id";
import { multiaddr, type Multiaddr } from "@multiformats/multiaddr";
import { fromHex, toHex } from "../../base/bytes.ts";
import { LinkError } from "./error.ts";
import type { PeerKey } from "../types.ts";

const HOST_AND_PORT = /^(?:\[([0-9a-fA-F:.]+)\]|([^:/\s[\]]+)):(\d{1,5})$/;
const IPV4 = /^\d{1,3}(?:\.\d{1,3}){3}$/;

/**
 * A peer's address, and the identity expected there. `text` has no `/p2p/` part, and identifies the address in maps and
 * logs.
 */
export interface Address {
  readonly text: string;
  readonly peer: PeerKey | undefined;
}

/** Public key of a libp2p peer id; undefined if it is not an Ed25519 key. */
export function toPeerKey(peer: PeerId): PeerKey | undefined {
  return peer.type === "Ed25519" ? toHex(peer.publicKey.raw) : undefined;
}

/** Parses `host:port`, `[ipv6]:port`, and multiaddrs with `/tcp/`. Throws `BAD_ADDRESS`. */
export function parseAddress(text: string): Address {
  try {
    const whole = multiaddr(text.startsWith("/") ? text : toMultiaddrText(text));
    const parts = whole.getComponents();
    const [host, tcp, p2p] = parts;
    const known = ["ip4", "ip6", "dns", "dns4", "dns6"].includes(host?.name ?? "");
    if (!known || tcp?.name !== "tcp" || (p2p !== undefined && p2p.name !== "p2p") || parts.length > 3) {
      throw new Error("not /ip4|ip6|dns.../HOST/tcp/PORT with or without /p2p/ID");
    }
    const peer = p2p?.value === undefined ? undefined : toPeerKey(peerIdFromString(p2p.value));
    if (p2p !== undefined && peer === undefined) throw new Error("its peer id is not of an Ed25519 key");
    return { text: `/${host?.name}/${host?.value}/tcp/${tcp.value}`, peer };
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new LinkError("BAD_ADDRESS", `${JSON.stringify(text)} is not an address: ${why}`, { cause });
  }
}

/** Whether {@link parseAddress} accepts a text. */
export function isAddress(text: string): boolean {
  try {
    parseAddress(text);
    return true;
  } catch {
    return false; // The caller reports the expected address format.
  }
}

/** Whether a multiaddr's host is a DNS name. */
export function isDnsAddress(text: string): boolean {
  return text.startsWith("/dns");
}

/** All IPv4 and IPv6 addresses of the name in an address, with its port. Rejects with the system's error. */
export async function resolveDnsAddress(text: string): Promise<string[]> {
  const [, kind, host = "", , port] = text.split("/");
  const found = await lookup(host, { all: true, family: kind === "dns4" ? 4 : kind === "dns6" ? 6 : 0 });
  const texts = found.map(({ address, family }) => `/ip${family}/${address}/tcp/${port}`).filter(isAddress);
  if (texts.length === 0) throw new Error(`${host} has no address that can be dialed`);
  return texts;
}

/** Multiaddr for dialing. It contains the peer's identity if that is known, so that another identity is refused. */
export function toDialAddress(text: string, peer: PeerKey | undefined): Multiaddr {
  const raw = peer === undefined ? undefined : fromHex(peer);
  if (raw === undefined) return multiaddr(text);
  if (raw.length !== 32) throw new LinkError("BAD_ADDRESS", `${peer} is not a peer key`);
  return multiaddr(`${text}/p2p/${peerIdFromPublicKey(publicKeyFromRaw(raw)).toString()}`);
}

function toMultiaddrText(text: string): string {
  const match = HOST_AND_PORT.exec(text);
  const port = match?.[3];
  if (match === null || port === undefined || Number(port) > 65_535)
    throw new Error("not HOST:PORT, and an IPv6 HOST is in brackets: [::1]:26600");
  const [, ipv6, host] = match;
  if (ipv6 !== undefined) return `/ip6/${ipv6}/tcp/${port}`;
  return `/${IPV4.test(host ?? "") ? "ip4" : "dns"}/${host}/tcp/${port}`;
}
