/**
 * Requests to the node that serves the page. Responses are displayed unverified; `verify.ts` checks proofs on demand.
 */
import { parseRetryAfterMs } from "../../base/httpSemantics.ts";
import type { BlockAnswer } from "../api/blocks.ts";
import type { NodeStatus, PeerView, Problem, ProducerView } from "../api/node.ts";
import type { AnswerAt } from "../api/paths.ts";
import type { TransactionAnswer } from "../api/transactions.ts";
import { WEB_PLATFORM } from "../client/request/platform.ts";
import { readToken } from "./access/storedToken.ts";
import { toRequestUrl } from "./pageRoutes.ts";

export type Status = NodeStatus;
export type { Problem };
export type Producer = ProducerView;
export type Peer = PeerView;
export type BlockResponse = BlockAnswer;
export type TransactionResponse = TransactionAnswer;
export type TransactionBody = NonNullable<TransactionAnswer["transaction"]>;

/** An error response of the node, or the lack of any response. */
export class NodeError extends Error {
  override readonly name = "NodeError";
  /** The node's error code; undefined if the node did not respond. */
  readonly code: string | undefined;
  readonly status: number | undefined;

  constructor(message: string, code?: string, status?: number) {
    super(message);
    this.code = code;
    this.status = status;
  }

  /** True if the node did not respond, although a proxy may have. */
  get isUnreachable(): boolean {
    return this.code === undefined;
  }
}

let staleReason: string | null = null;

/** Returns the `cairn-stale` header of the last status response: why the node may lack new blocks, or null. */
export function getStaleReason(): string | null {
  return staleReason;
}

/** Time limit of a request. A search of many blocks takes some seconds. */
const TIMEOUT_MS = 30_000;
/** Time limit of a status request, after which the node counts as unreachable, ms. */
export const STATUS_TIMEOUT_MS = 5_000;

/**
 * Sends a GET request to the node, and returns the JSON response.
 * @param request path and query, such as `/v1/status`; the path determines the response type
 * @throws NodeError
 */
export function fetchJson<Request extends string>(
  request: Request,
  timeoutMs = TIMEOUT_MS,
  accept = "*/*",
): Promise<AnswerAt<Request>> {
  return send(request, { headers: { accept }, signal: AbortSignal.timeout(timeoutMs) }) as Promise<AnswerAt<Request>>;
}

/** Sends a POST request with a JSON body. @throws NodeError */
export function postJson(request: string, json: unknown): Promise<unknown> {
  const headers = { "content-type": "application/json" };
  return send(request, {
    method: "POST",
    headers,
    body: JSON.stringify(json),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
}

/** Earliest time for the page's next request, from the header `Retry-After`. */
let notBefore = 0;

/** Sends a request of the page with the user's token, after the pause that an earlier response has asked for. */
export async function fetchAfterPause(url: string, init: RequestInit = {}): Promise<Response> {
  while (Date.now() < notBefore) {
    await WEB_PLATFORM.sleep(notBefore - Date.now(), init.signal ?? undefined);
    init.signal?.throwIfAborted();
  }
  const response = await fetchWithToken(url, init, readToken());
  const pauseMs = response.ok ? undefined : parseRetryAfterMs(response.headers, Date.now());
  if (pauseMs !== undefined) notBefore = Math.max(notBefore, Date.now() + pauseMs);
  return response;
}

function fetchWithToken(url: string, init: RequestInit, token: string | undefined): Promise<Response> {
  const headers = new Headers(init.headers);
  if (token !== undefined) headers.set("authorization", `Bearer ${token}`);
  // With credentials, the browser would answer a refusal with its own password dialog. Its cache would outlast signing out.
  return fetch(url, { ...init, headers, credentials: "omit", ...(token !== undefined && { cache: "no-store" }) });
}

/** Whether the node refuses to be read with this token. A node that does not answer refuses nothing. */
export async function isTokenRefused(token: string | undefined): Promise<boolean> {
  const init = { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) };
  const response = await fetchWithToken(toRequestUrl("/v1/status"), init, token).catch(() => undefined);
  return response?.status === 401;
}

/** Returns the text of a response as it came, for a download. @throws if the node does not give it */
export async function fetchText(request: string): Promise<string> {
  const response = await fetchAfterPause(toRequestUrl(request));
  if (!response.ok) throw new Error(`status ${response.status}`);
  return response.text();
}

async function send(request: string, init: RequestInit): Promise<unknown> {
  let response: Response;
  try {
    response = await fetchAfterPause(toRequestUrl(request), init);
  } catch {
    throw new NodeError("the node does not answer");
  }
  if (request === "/v1/status") staleReason = response.headers.get("cairn-stale");
  const body = (await response.json().catch(() => undefined)) as
    | { readonly error?: { code?: string; message?: string } }
    | undefined;
  if (response.ok && body !== undefined) return body;
  throw new NodeError(String(body?.error?.message ?? `status ${response.status}`), body?.error?.code, response.status);
}

export function getErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
