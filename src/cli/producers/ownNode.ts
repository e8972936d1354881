/** Finds the node that runs on a directory. */
import { ClientError } from "../../client/index.ts";
import { loadConfig } from "../../directory/config.ts";
import { RIGHTS } from "../../directory/settings.ts";
import { genesisIn } from "../../governance/signer.ts";
import { type ClientFlags, clientOf, urlsOf } from "../client.ts";

/** A node on this machine answers sooner, if it runs. */
const ANSWER_MS = 2_500;

/** URL of the node of a directory, and its token with the most rights; undefined if its settings cannot be read. */
export function interfaceOf(dir: string): { readonly url: string; readonly token: string | undefined } | undefined {
  const loaded = loadConfig(dir);
  if (!loaded.ok) return undefined;
  const { host, port, tls, token, tokens } = loaded.value.config.http;
  const name = /^(?:0\.0\.0\.0|::)$/.test(host) ? "localhost" : host.includes(":") ? `[${host}]` : host;
  const [strongest] = tokens.toSorted((one, other) => RIGHTS.indexOf(other.right) - RIGHTS.indexOf(one.right));
  return { url: `${tls ? "https" : "http"}://${name}:${port}`, token: token ?? strongest?.secret };
}

/**
 * Flags that name the node to ask. Without `--url` this is the first node of these directories that answers for its chain,
 * and else the usual node. A directory's token goes to the node of that directory only.
 */
export async function askingOwnNode<Flags extends ClientFlags>(dirs: readonly string[], flags: Flags): Promise<Flags> {
  for (const dir of dirs) {
    const own = interfaceOf(dir);
    if (own === undefined) continue;
    const withToken = { ...flags, url: own.url, token: flags.token ?? own.token };
    if (urlsOf(flags).join() === own.url) return withToken;
    if (flags.url === undefined && (await chainAt(withToken)) === genesisIn(dir).chainId) return withToken;
  }
  return flags;
}

async function chainAt(flags: ClientFlags): Promise<string | undefined> {
  try {
    return (await clientOf(flags).status({ timeoutMs: ANSWER_MS })).chainId;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}
