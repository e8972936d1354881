/** Opens tunnels to peers through an HTTP proxy, by the method CONNECT (RFC 9110, section 9.3.6). */
import { type IncomingHttpHeaders, request } from "node:http";
import { BlockList, connect, isIP, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { domainToASCII } from "node:url";
import { getDnsNameScope } from "../transport/addressScope.ts";
import { isTransientStatus, parseRetryAfterMs } from "../../base/httpSemantics.ts";
import { LinkError } from "./error.ts";
import type { DialFailure, ProxyOptions } from "./types.ts";

/** Maximum size of the proxy's response headers. The body of a refusal is never read. */
const RESPONSE_HEADERS_MAX_BYTES = 16 * 1024;
/** A proxy has this time to resolve a name and to connect, which allows for one lost DNS query. */
const TUNNEL_TIMEOUT_MS = 10_000;
/** Authentication schemes that a message may name. It quotes no other text of the proxy. */
const OTHER_SCHEMES = ["NTLM", "Negotiate", "Digest", "Bearer"];

/**
 * A failure to open a tunnel. Its message contains neither credentials nor text from the proxy, which might repeat
 * them.
 */
export class ProxyError extends Error {
  readonly reason: DialFailure;

  constructor(reason: DialFailure, message: string) {
    super(message);
    this.name = "ProxyError";
    this.reason = reason;
  }
}

interface ProxyServer {
  readonly host: string;
  readonly port: number;
  readonly authorization: string | undefined;
}

/** Parses `http://HOST:PORT`, with `USER:PASSWORD@` before the host or without. Returns undefined for other text. */
export function parseProxyUrl(text: string): ProxyServer | undefined {
  if (!/^http:\/\/(?:[^\s/\\@?#]+@)?[^\s/\\@?#]+\/?$/i.test(text)) return undefined;
  try {
    const { hostname, port, username, password } = new URL(text);
    if (port === "0") return undefined;
    const credentials = decodeURIComponent(`${username}:${password}`);
    const authorization = credentials === ":" ? undefined : `Basic ${Buffer.from(credentials).toString("base64")}`;
    return { host: hostname.replaceAll(/[[\]]/g, ""), port: Number(port || 80), authorization };
  } catch {
    return undefined; // The error is dropped, because it would quote the password.
  }
}

/** Parses an IP address, subnet or domain into a predicate on hosts. Returns undefined for other text. */
export function parseHostPattern(text: string): ((host: string) => boolean) | undefined {
  const [, network = "", bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  if (isIP(network) === 0) {
    const domain = text.toLowerCase().replace(/^\*?\./, "");
    if (getDnsNameScope(domain) === undefined || /^[\d.]+$/.test(domain)) return undefined;
    return (host) => `.${host.toLowerCase().replace(/\.$/, "")}`.endsWith(`.${domain}`);
  }
  const [family, allBits] = isIP(network) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  if (Number(bits) > allBits) return undefined;
  const subnet = new BlockList();
  subnet.addSubnet(network, Number(bits ?? allBits), family);
  return (host) => subnet.check(host, family);
}

/** A client of an HTTP proxy. Addresses have the form `/ip4/HOST/tcp/PORT`. */
export class HttpProxy {
  readonly #server: ProxyServer;
  readonly #direct: readonly ((host: string) => boolean)[];
  /** Refusals with `Retry-After`, by their target. Until its time, a refusal is repeated without asking the proxy. */
  readonly #pauses = new Map<string, { readonly until: number; readonly error: ProxyError }>();

  /**
   * Validates the proxy's URL and the host patterns that bypass the proxy. Throws `BAD_OPTIONS` if any is malformed.
   */
  constructor({ url, direct }: ProxyOptions) {
    const server = parseProxyUrl(url);
    const patterns = direct.flatMap((text) => parseHostPattern(text) ?? []);
    if (server === undefined || patterns.length < direct.length)
      throw new LinkError("BAD_OPTIONS", "the URL of the proxy, or a host to be dialed directly, is malformed");
    this.#server = server;
    this.#direct = patterns;
  }

  isUsedFor(address: string): boolean {
    const [, , host = ""] = address.split("/");
    return !this.#direct.some((matches) => matches(host));
  }

  /**
   * Opens a tunnel to the address and resolves with its socket. The proxy looks up DNS names. Rejects with a
   * ProxyError.
   */
  async openTunnel(address: string, signal?: AbortSignal, timeoutMs = TUNNEL_TIMEOUT_MS): Promise<Socket> {
    const target = formatConnectTarget(address);
    for (const [each, { until }] of this.#pauses) if (until <= performance.now()) this.#pauses.delete(each);
    const pause = this.#pauses.get(target);
    if (pause !== undefined) throw pause.error;
    const { host, port, authorization } = this.#server;
    const socket = connect({ host, port, noDelay: true, keepAlive: true });
    const { promise, resolve, reject } = Promise.withResolvers<Socket>();
    const fail = (reason: DialFailure, what: string, pauseMs?: number): void => {
      socket.destroy();
      const error = new ProxyError(reason, `the proxy ${formatAuthority(host, port)} ${what}`);
      if (pauseMs !== undefined) this.#pauses.set(target, { until: performance.now() + pauseMs, error });
      reject(error);
    };
    let isConnected = false;
    const onBroken = (why: string): void => {
      if (!isConnected) fail("proxyDown", `cannot be reached: ${why}`);
      else if (why.startsWith("HPE_")) fail("proxyDown", `does not answer as an HTTP proxy does: ${why}`);
      // Silence is not blamed on the proxy, which may still be waiting for the peer.
      else fail("unreachable", `has not connected to ${target}: ${why}`);
    };
    // Ignore socket errors: between the proxy's response and the tunnel's use, an unhandled one would crash the
    // process.
    socket.once("connect", () => (isConnected = true)).on("error", () => undefined);
    const timer = setTimeout(onBroken, timeoutMs, `no answer within ${timeoutMs / 1000} s`);
    const readResponse = (connection: Duplex): void =>
      void request({
        method: "CONNECT",
        path: target,
        headers: {
          Host: target,
          Connection: "keep-alive",
          ...(authorization && { "Proxy-Authorization": authorization }),
        },
        maxHeaderSize: RESPONSE_HEADERS_MAX_BYTES,
        createConnection: () => connection,
        // A derived signal keeps concurrent dials from adding many listeners to the caller's signal.
        signal: signal && AbortSignal.any([signal]),
      })
        .on("error", (error: NodeJS.ErrnoException) => onBroken(error.code ?? error.name))
        .on("connect", ({ statusCode = 0, headers }, _, early) => {
          // Node.js takes an interim response (RFC 9110, section 15.2) to CONNECT for the final one.
          const isInterim = statusCode >= 100 && statusCode < 200 && statusCode !== 101;
          if (early.length > 0) socket.unshift(early);
          if (isInterim) return readResponse(forwardNextHead(socket));
          if (statusCode < 200 || statusCode > 299) {
            const pauseMs = parseRetryAfterMs({ get: (name) => headers[name]?.toString() }, Date.now());
            return fail(...this.#explainStatus(statusCode, headers, target), pauseMs);
          }
          resolve(socket);
        })
        .end();
    readResponse(socket);
    return promise.finally(() => clearTimeout(timer));
  }

  #explainStatus(status: number, headers: IncomingHttpHeaders, target: string): [DialFailure, string] {
    // Treat 401 like 407, because Tinyproxy answers a wrong password with 401.
    if (status === 407 || status === 401) {
      const offers = (headers["proxy-authenticate"] ?? headers["www-authenticate"] ?? "Basic").split(",");
      const isOffered = (scheme: string): boolean =>
        offers.some((offer) => offer.trim().split(" ")[0]?.toLowerCase() === scheme.toLowerCase());
      if (!isOffered("Basic")) {
        const schemes = OTHER_SCHEMES.filter(isOffered).join(" or ") || "another scheme";
        const remedy = "have it allow Basic, or use a local relay such as Cntlm or Px";
        return ["proxyLogin", `requires authentication by ${schemes}, and Cairn has only Basic (${status}); ${remedy}`];
      }
      const what = this.#server.authorization === undefined ? "requires a" : "does not accept this";
      return ["proxyLogin", `${what} user name and password (${status})`];
    }
    if (isTransientStatus(status)) return ["unreachable", `cannot connect to ${target} (${status})`];
    return ["proxyDenied", `does not allow CONNECT to ${target} (${status})`];
  }
}

/** Returns a connection that discards a request, and answers with the next response head from the socket. */
function forwardNextHead(socket: Socket): Duplex {
  const connection = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const onClose = (): void => void connection.destroy();
  let tail = "";
  const onReadable = (): void => {
    // Single bytes are read, so that those of the tunnel stay in the socket.
    for (let byte: Buffer | null; (byte = socket.read(1) as Buffer | null) !== null;) {
      connection.push(byte);
      tail = tail.slice(-2) + byte.toString("latin1");
      if (/\n\r?\n$/.test(tail)) return void socket.off("readable", onReadable).off("close", onClose);
    }
  };
  socket.on("readable", onReadable).on("close", onClose);
  return connection;
}

/**
 * Formats the target of CONNECT. Other members choose addresses, so the host is validated against request injection.
 */
function formatConnectTarget(address: string): string {
  const [, , host = "", , port] = address.split("/");
  const ascii = isIP(host) !== 0 ? host : /^[\p{L}\w.-]+$/u.test(host) ? domainToASCII(host) : "";
  if (ascii === "") throw new ProxyError("unreachable", `${JSON.stringify(host)} is not a host name`);
  return formatAuthority(ascii, Number(port));
}

function formatAuthority(host: string, port: number): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
