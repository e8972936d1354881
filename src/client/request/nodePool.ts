/** The client's pool of nodes, which selects the node for each request. */
import { CircuitBreaker } from "./circuitBreaker.ts";
import { createArgumentError } from "../errors.ts";
import { type Access, openNodeAccess } from "./nodeAccess.ts";
import type { Platform } from "./platform.ts";

/** Polling interval while a node's circuit breaker is half-open. */
const HALF_OPEN_POLL_MS = 50;

/** One bearer token for all nodes, or the token of each node by its URL. */
export type Tokens = string | Readonly<Record<string, string | undefined>>;

export type PlainRequestInit = Omit<RequestInit, "headers"> & { readonly headers: Readonly<Record<string, string>> };

export class PooledNode {
  /** URL without a slash at its end. */
  readonly url: string;
  /** The token that the program has given for this node. */
  readonly token: string | undefined;
  readonly access: Access;
  readonly breaker: CircuitBreaker;
  /** Earliest time for the next request, from the node's `retry-after` header. */
  notBefore = 0;
  /**
   * Until this time, reads do not fail over to this node from a stale node, because this node was stale or unreachable
   * too.
   */
  noBetterBefore = 0;
  readonly #platform: Platform;

  constructor(url: string, token: string | undefined, platform: Platform) {
    if (token !== undefined && !isValidToken(token))
      throw createArgumentError("the token has a character that is not valid in an HTTP header");
    this.url = url;
    this.token = token?.trim() || undefined;
    this.breaker = new CircuitBreaker(platform);
    this.#platform = platform;
    this.access = openNodeAccess({ url, token: this.token });
  }

  /** Sends a request with the node's token. */
  authorize<Answer>(
    path: string,
    init: PlainRequestInit,
    send: (url: string, init: PlainRequestInit) => Promise<Answer>,
    statusOf: (answer: Answer) => number | undefined,
  ): Promise<Answer> {
    return this.access.send(({ url, token, ...route }) => {
      const headers = { ...init.headers, ...(token && { authorization: `Bearer ${token}` }) };
      return send(url + path, { ...init, ...route, headers } as PlainRequestInit);
    }, statusOf);
  }

  /** Like the platform's `fetch`, with the node's token. */
  fetch(path: string, init: PlainRequestInit): Promise<Response> {
    const send = (url: string, whole: RequestInit): Promise<Response> => this.#platform.fetch(url, whole);
    return this.authorize(path, init, send, ({ status }) => status);
  }

  /** Time until the pause ends that a response has asked for; 0 if there is none. */
  get pauseMs(): number {
    return Math.max(0, this.notBefore - this.#platform.now());
  }

  describePause(): string {
    return `${this.url} has asked for a pause; try again in ${Math.ceil(this.pauseMs / 1_000)} s`;
  }

  /** Begins the pause that a failed response asks for, whether the node or a gateway has sent it. */
  heedRetryAfter({ status, retryAfterMs }: { status: number; retryAfterMs: number | undefined }): void {
    if (status >= 300 && retryAfterMs !== undefined)
      this.notBefore = Math.max(this.notBefore, this.#platform.now() + retryAfterMs);
  }

  /** Asks for permission to send a request. If it is granted, report the request's result to the breaker. */
  tryAcquire(): boolean {
    return this.pauseMs === 0 && this.breaker.tryAcquire();
  }
}

export class NodePool {
  readonly all: readonly PooledNode[];
  readonly #platform: Platform;
  #preferred: number;

  /** @throws ClientError INVALID_ARGUMENT if there is no URL, or a URL or a token is not valid */
  constructor(urls: readonly string[], tokens: Tokens | undefined, platform: Platform) {
    if (urls.length === 0) throw createArgumentError("a client needs the URL of at least one node");
    this.all = [...new Set(urls.map(normalizeBaseUrl))].map(
      (url) => new PooledNode(url, findToken(tokens, url), platform),
    );
    this.#platform = platform;
    this.#preferred = 0;
  }

  /** Makes a pool of these nodes, in this order, whose failures and pauses do not hold up the requests of this one. */
  copy(nodes = [...this.all.slice(this.#preferred), ...this.all.slice(0, this.#preferred)]): NodePool {
    const tokens = Object.fromEntries(nodes.map(({ url, token }) => [url, token]));
    return new NodePool(Object.keys(tokens), tokens, this.#platform);
  }

  /**
   * Selects the node for a request: the last node that answered, else the next available node, with `avoid` as the last
   * choice. Returns undefined if no node is available.
   */
  selectNode(avoid?: PooledNode): PooledNode | undefined {
    const preferred = this.all[this.#preferred] as PooledNode;
    if (preferred !== avoid && preferred.tryAcquire()) return preferred;
    const order = this.all.map((_, i) => this.all[(this.#preferred + i) % this.all.length] as PooledNode);
    if (avoid !== undefined) order.sort((a, b) => Number(a === avoid) - Number(b === avoid));
    return order.find((node) => node.tryAcquire());
  }

  /**
   * Divides the remaining time, in ms, among the nodes that have not been tried.
   * @param asked number of failed attempts so far
   */
  computeAttemptTimeout(leftMs: number, asked: number): number {
    return Math.max(0, leftMs) / Math.max(1, this.all.length - asked);
  }

  /** Like {@link acquire}, but returns undefined instead of waiting for a node to become available. */
  tryAcquire(deadline: number, signal: AbortSignal | undefined, avoid?: PooledNode): PooledNode | undefined {
    return signal?.aborted || this.#platform.now() >= deadline ? undefined : this.selectNode(avoid);
  }

  /** Waits for an available node. Undefined after the deadline, or when the signal aborts. */
  async acquire(
    deadline: number,
    signal: AbortSignal | undefined,
    avoid?: PooledNode,
  ): Promise<PooledNode | undefined> {
    for (;;) {
      const now = this.#platform.now();
      if (signal?.aborted || now >= deadline) return undefined;
      const node = this.selectNode(avoid);
      if (node !== undefined) return node;
      await this.#platform.sleep(Math.min(this.#computeWaitMs(now), deadline - now), signal);
    }
  }

  #computeWaitMs(now: number): number {
    const times = this.all.map((node) => Math.max(node.notBefore, node.breaker.opensAt ?? now + HALF_OPEN_POLL_MS));
    return Math.max(1, Math.min(...times) - now);
  }

  onSuccess(node: PooledNode): void {
    node.breaker.onSuccess();
    this.#preferred = this.all.indexOf(node);
  }

  onFailure(node: PooledNode): void {
    node.breaker.onFailure();
    this.preferNextNode(node);
  }

  /** Makes the next request go to another node, if there is one. */
  preferNextNode(node: PooledNode): void {
    if (this.all[this.#preferred] === node) this.#preferred = (this.#preferred + 1) % this.all.length;
  }

  /**
   * Backs off from a node that refused a request because it is overloaded. The circuit breaker does not count this as a
   * failure.
   */
  onBusy(node: PooledNode): void {
    node.breaker.onSuccess();
    this.preferNextNode(node);
  }
}

/** Validates a token up front, because the error message of `fetch` would leak it. Ignores surrounding whitespace. */
export function isValidToken(token: string): boolean {
  return !/[^ -~\u0080-\u00ff]/.test(token.trim());
}

/** Finds the token of the node at a URL. @throws ClientError INVALID_ARGUMENT */
export function findToken(tokens: Tokens | undefined, url: string): string | undefined {
  if (typeof tokens !== "object") return tokens;
  return Object.entries(tokens).find(([each]) => isSameNode(each, url))?.[1];
}

/**
 * Whether two URLs refer to the same node. The path is compared too, since a proxy may serve several nodes.
 * @throws ClientError INVALID_ARGUMENT
 */
export function isSameNode(one: string, other: string): boolean {
  return new URL(normalizeBaseUrl(one)).href === new URL(normalizeBaseUrl(other)).href;
}

/**
 * Normalizes a node's URL or `host:port`. A proxy's path is kept. Query and fragment are dropped, so that an explorer
 * URL works, too.
 */
export function normalizeBaseUrl(given: string): string {
  // Whitespace is removed as `URL` removes it, because trailing whitespace would end up before each request's path.
  const text = String(given as unknown)
    .trim()
    .replace(/[\t\n\r]/g, "");
  const url = /^[^/]+:\d+$/.test(text) ? `http://${text}` : text;
  // Reject credentials in the URL up front, because the error message of `fetch` would leak the password.
  if (/^(?:\w+:\/\/)?[^/?#@]*@/.test(url))
    throw createArgumentError("a node's URL takes no user or password; give the secret as its token");
  if (!URL.canParse(url) || !/^https?:$/.test(new URL(url).protocol)) {
    throw createArgumentError(`${text}: must be a URL such as http://127.0.0.1:26601${formatUrlHint(text)}`);
  }
  return url.replace(/[?#].*/s, "").replace(/(?<!\/)\/+$/, "");
}

function formatUrlHint(text: string): string {
  return /^(?:https?:\/\/)?[\da-f.]*(?::[\da-f.]*){2,}\/?$/i.test(text)
    ? "; an IPv6 address is in brackets: http://[::1]:26601"
    : "";
}
