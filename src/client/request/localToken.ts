/**
 * Finds the local token: the secret that a node makes at each start, and leaves in its user's home directory. The
 * token's file is named after the address at which the node listens, and the token is sent only to that address.
 */
import { locateLocalToken } from "./localTokenFile.ts";

/** How to send a request to a node. */
export interface RequestTarget {
  /** The node's URL, without a slash at its end. */
  readonly url: string;
  readonly token: string | undefined;
  /** The `dispatcher` of Node.js's `fetch` that bypasses the process's proxy. */
  readonly dispatcher?: object;
}

/** The IP addresses of this machine that a URL's host can stand for, if it is not such an address itself. */
const ALIASES: ReadonlyMap<string, readonly string[]> = new Map([
  ["localhost", ["127.0.0.1", "[::1]"]],
  ["0.0.0.0", ["127.0.0.1"]],
  ["[::]", ["[::1]"]],
]);

/** The local token of the node at one URL. It is read for each request, because the node may have started again. */
export class LocalToken {
  readonly #places: readonly { readonly url: string; readonly file: string }[];

  /** @param url a node's URL, without a slash at its end */
  constructor(url: string) {
    try {
      this.#places = listLocalUrls(new URL(url)).map((local) => ({
        // Another user can listen at the other address of `localhost`, so only a certificate makes that name safe.
        url: local.protocol === "https:" ? url : local.origin,
        file: locateLocalToken(local),
      }));
    } catch {
      // Browsers and sandboxes have no files, and some users have no home directory.
      this.#places = [];
    }
  }

  /** Returns undefined if this user runs no node at the URL, or if the request would go through a proxy. */
  find(): RequestTarget | undefined {
    for (const { url, file } of this.#places) {
      const token = readIfPossible(file);
      if (token !== undefined) return bypassProxy({ url, token });
    }
    return undefined;
  }
}

function listLocalUrls({ protocol, hostname, port, pathname }: URL): URL[] {
  // A path leads to a proxy.
  if (pathname !== "/") return [];
  const addresses = ALIASES.get(hostname) ?? (isOwnAddress(hostname) ? [hostname] : []);
  return addresses.map((address) => new URL(`${protocol}//${address}:${port}`));
}

function isOwnAddress(host: string): boolean {
  if (/^127(?:\.\d+){3}$/.test(host) || host === "[::1]") return true;
  const interfaces = Object.values(process.getBuiltinModule("node:os").networkInterfaces()).flat();
  return interfaces.some((each) => each?.address === host.replace(/^\[|\]$/g, ""));
}

function readIfPossible(file: string): string | undefined {
  try {
    const { existsSync, readFileSync } = process.getBuiltinModule("node:fs");
    return (existsSync(file) && readFileSync(file, "latin1").trim()) || undefined;
  } catch {
    return undefined; // The node has just stopped, or this process may not read the file.
  }
}

/**
 * Node.js's `fetch` sends even requests for loopback through a proxy, if it has one. The agent of NODE_USE_ENV_PROXY
 * also has a direct way. With any other proxy, the token is withheld.
 */
function bypassProxy(target: RequestTarget): RequestTarget | undefined {
  const agent = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2")) as object | undefined;
  if (agent === undefined || !agent.constructor.name.includes("Proxy")) return target;
  const direct = Object.getOwnPropertySymbols(agent).find(({ description }) => description === "no proxy agent");
  return direct && { ...target, dispatcher: Reflect.get(agent, direct) as object };
}
