/**
 * Checks that other nodes can dial a new producer's address. Loading a genesis accepts any well-formed address, because
 * a genesis cannot be changed.
 */
import { BlockList, isIP } from "node:net";
import { isAddress, parseAddress } from "../../net/link/address.ts";
import type { GenesisProducer } from "./genesisFile.ts";

function createSubnetMatcher(...prefixes: readonly string[]): (host: string) => boolean {
  const list = new BlockList();
  const getIpFamily = (host: string): "ipv4" | "ipv6" => (host.includes(":") ? "ipv6" : "ipv4");
  for (const [host = "", bits] of prefixes.map((prefix) => prefix.split("/")))
    list.addSubnet(host, Number(bits), getIpFamily(host));
  return (host) => isIP(host) !== 0 && list.check(host, getIpFamily(host));
}

const isUnspecified = createSubnetMatcher("0.0.0.0/8", "::/128");
const isMulticastOrBroadcast = createSubnetMatcher("224.0.0.0/4", "255.255.255.255/32", "ff00::/8");
const isLoopbackIp = createSubnetMatcher("127.0.0.0/8", "::1/128");

/** Host and port of a well-formed address. */
export function parseHostAndPort(address: string): { readonly host: string; readonly port: number } {
  const [, , host = "", , port] = parseAddress(address).text.split("/");
  return { host: host.toLowerCase().replace(/\.$/, ""), port: Number(port) };
}

function isLoopback(address: string): boolean {
  const { host } = parseHostAndPort(address);
  return host === "localhost" || host.endsWith(".localhost") || isLoopbackIp(host);
}

/**
 * Derives the default listen address: all interfaces (or loopback as given), because a public host may be behind a NAT.
 */
export function getDefaultListenAddress(address: string): string {
  const { host, port } = parseHostAndPort(address);
  return isLoopback(address) ? address : `${host.includes(":") ? "[::]" : "0.0.0.0"}:${port}`;
}

/** Returns why other nodes could never dial a well-formed address, such as 0.0.0.0; undefined if they can. */
export function findDialProblem(address: string): string | undefined {
  const { host, port } = parseHostAndPort(address);
  const remedy = "give the host name or IP address at which the other nodes reach this node";
  if (isUnspecified(host)) return `${host} stands for every interface of a machine, and cannot be dialed; ${remedy}`;
  if (isMulticastOrBroadcast(host)) return `${host} is a multicast or broadcast address; ${remedy}`;
  if (isIP(host) === 0 && (/^[\d.]*$/.test(host) || !/^[\p{L}\w.-]+$/u.test(host)))
    return `${host} is neither a host name nor an IP address; ${remedy}`;
  return port === 0 ? "port 0 cannot be dialed; give a fixed port, such as 26600" : undefined;
}

/**
 * Returns why some producer could not dial a new producer's address; undefined if all can. Skips entries without an
 * address.
 * @param isNew default: all producers are new
 */
export function findAddressFault(
  producers: readonly GenesisProducer[],
  isNew: (producer: GenesisProducer) => boolean = () => true,
): string | undefined {
  const addressed = producers.filter(({ address }) => isAddress(address));
  const formatProducerName = ({ name, key }: GenesisProducer): string => name || key.slice(0, 12);
  const places = addressed.map(({ address }) => JSON.stringify(parseHostAndPort(address)));
  const remote = addressed.find(({ address }) => !isLoopback(address) && findDialProblem(address) === undefined);
  for (const [index, producer] of addressed.entries()) {
    if (!isNew(producer)) continue;
    const { address, key } = producer;
    const where = `the address ${address} of ${formatProducerName(producer)}`;
    const why = findDialProblem(address);
    if (why !== undefined) return `${where}: ${why}`;
    if ((parseAddress(address).peer ?? key) !== key) return `${where} ends with the peer id of another key`;
    const twin = addressed.find((_, other) => other !== index && places[other] === places[index]);
    if (twin !== undefined)
      return `${where} is also the address of ${formatProducerName(twin)}; each producer needs its own`;
    if (remote !== undefined && isLoopback(address))
      return `${where} is a loopback address, which ${formatProducerName(remote)} at ${remote.address} cannot dial from another machine`;
  }
  return undefined;
}
