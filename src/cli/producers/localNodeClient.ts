/** Finds the URL and API token of the node that runs in a directory. That token is sent only to that node. */
import { type CairnClient, ClientError } from "../../client/index.ts";
import { findToken, isSameNode } from "../../client/request/nodePool.ts";
import { type Config, loadConfig } from "../../directory/config.ts";
import { findOwnToken, toOwnAddress } from "../../directory/tokens.ts";
import { readDirectoryGenesis } from "../../governance/signer.ts";
import { findLockHolder } from "../../storage/lock.ts";
import { type ClientFlags, createCliClient, resolveTokens, resolveUrls } from "../client.ts";
import { Failure } from "../../system/failure.ts";

/** Timeout of a status request to a node on this machine. */
const REQUEST_TIMEOUT_MS = 2_500;

interface OwnNode {
  readonly dir: string;
  readonly url: string;
  /** The node's local token; undefined while the node is stopped. */
  readonly token: string | undefined;
}

/** Reads a node's URL and API token from its directory; undefined if the settings cannot be read. */
function findLocalNode(dir: string): OwnNode | undefined {
  const loaded = loadConfig(dir);
  if (!loaded.ok) return undefined;
  const { http } = loaded.value.config;
  const holder = findLockHolder(dir);
  const { host, port } = holder?.http ?? http;
  // A certificate is issued for a name, and makes that name safe.
  const address = !http.tls ? toOwnAddress(host) : /^(?:0\.0\.0\.0|::)$/.test(host) ? "localhost" : host;
  const name = address.includes(":") ? `[${address}]` : address;
  return { dir, url: `${http.tls ? "https" : "http"}://${name}:${port}`, token: holder && findOwnToken(http) };
}

/** Returns the P2P proxy of the first directory that has a proxy configured. */
export function findP2pProxy(dirs: readonly string[]): Config["p2p"]["proxy"] {
  const { CAIRN_P2P_PROXY, CAIRN_P2P_NO_PROXY } = process.env;
  const environment = { CAIRN_P2P_PROXY, CAIRN_P2P_NO_PROXY };
  return dirs
    .map((dir) => loadConfig(dir, { environment }))
    .flatMap((loaded) => (loaded.ok && loaded.value.config.p2p.proxy) || [])[0];
}

export function hasExplicitUrl(flags: ClientFlags): boolean {
  return (flags.url ?? process.env["CAIRN_URL"]) !== undefined;
}

/**
 * Maps each node URL to its API token. A single user-supplied token applies to the URLs that the user gave, or else to
 * the nodes in `own`.
 */
function mapUrlsToTokens(own: readonly OwnNode[], flags: ClientFlags): Record<string, string | undefined> {
  const ownUrls = own.map(({ url }) => url);
  const urls = hasExplicitUrl(flags) ? resolveUrls(flags) : ownUrls;
  const resolved = resolveTokens({ ...flags, url: urls });
  const given = typeof resolved === "string" ? Object.fromEntries(urls.map((url) => [url, resolved])) : resolved;
  const entries = [...urls, ...ownUrls].map((url) => {
    const ofUser = findToken(given, url);
    const ofDirectory = own.find((node) => node.token !== undefined && isSameNode(node.url, url))?.token;
    return [url, flags.token === undefined ? (ofDirectory ?? ofUser) : (ofUser ?? ofDirectory)] as const;
  });
  return Object.fromEntries(entries);
}

/** Creates a client for a directory's own node, ignoring `--url`. Undefined if its settings cannot be read. */
export function createLocalNodeClient(dir: string, flags: ClientFlags): CairnClient | undefined {
  const own = findLocalNode(dir);
  return own && createCliClient({ url: own.url, token: own.token ?? mapUrlsToTokens([own], flags) });
}

/**
 * Sets `url` and `token` in the flags. Without `--url`, uses the first of these directories' nodes that responds with
 * the right chain id, or else CAIRN_URL. Throws a Failure if no URL is known.
 */
export async function resolveUrlAndTokenFlags<Flags extends ClientFlags>(
  dirs: readonly string[],
  flags: Flags,
): Promise<Flags> {
  if (dirs.length === 0) return flags;
  const own = dirs.flatMap((dir) => findLocalNode(dir) ?? []);
  if (own.length === 0 && !hasExplicitUrl(flags)) {
    const why = `there is no valid config.toml in ${dirs.join(", ")} that says where the node listens`;
    throw new Failure("invalid", `${why}; name the node with --url`);
  }
  const token = mapUrlsToTokens(own, flags);
  if (flags.url !== undefined) return { ...flags, token };
  const hasNamedToken = hasExplicitUrl(flags) && resolveUrls(flags).some((url) => token[url] !== undefined);
  for (const { dir, url } of own) {
    // Skip a directory's node that has no token if the CAIRN_URL node has one, because a request without a token might
    // be refused.
    if (hasNamedToken && token[url] === undefined) continue;
    const isOnlyChoice = own.length === 1 && !hasExplicitUrl(flags);
    if (isOnlyChoice || (await fetchChainId({ url, token })) === readDirectoryGenesis(dir).chainId)
      return { ...flags, url, token };
  }
  return { ...flags, token, ...(!hasExplicitUrl(flags) && { url: own[0]!.url }) };
}

async function fetchChainId(flags: ClientFlags): Promise<string | undefined> {
  try {
    return (await createCliClient(flags).status({ timeoutMs: REQUEST_TIMEOUT_MS })).chainId;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}
