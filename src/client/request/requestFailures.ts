/** Classifies failed requests by whether the node may have handled them and whether a retry can succeed. */
import type { NodeResponse, NoResponse } from "./httpRequest.ts";
import { describeForeignResponse, isTransientStatus } from "../../../base/httpSemantics.ts";
import type { PooledNode, NodePool } from "./nodePool.ts";
import { parseRefusal, type Refusal } from "../submit/outcome.ts";
import { isObject, parseJson } from "../../../base/jsonGuards.ts";

export type RequestFailure = { readonly systemCode?: string | undefined } &
  /** A "lost" failure leaves it unknown whether the node handled the request. */
  (
    | { readonly kind: "lost"; readonly message: string; readonly isGarbage: boolean }
    /** The node did not handle the request, which can be retried later. */
    | { readonly kind: "later"; readonly message: string }
    /** The node refused the request permanently. */
    | {
        readonly kind: "refused";
        readonly message: string;
        readonly httpStatus: number;
        readonly refusal: Refusal;
        readonly details: unknown;
      }
  );

/** Error codes that a node returns before it handles any part of a request, so a retry is safe. */
const EARLY_REFUSAL_CODES = new Set(["BUSY", "CLIENT_LIMIT", "MEMPOOL_FULL"]);

/** Classifies a failed request, and updates the node's circuit breaker and the pool's preferred node. */
export function classifyFailure(node: PooledNode, answer: NodeResponse | NoResponse, nodes: NodePool): RequestFailure {
  if (answer.kind === "lost") {
    if (answer.why === "aborted") node.breaker.onCancel();
    else nodes.onFailure(node);
    const { message, systemCode } = answer;
    if (answer.wasNotSent) return { kind: "later", message, systemCode };
    return { kind: "lost", message, systemCode, isGarbage: answer.why === "invalid" };
  }
  const { status, text } = answer;
  const body = parseJson(text);
  const error = isObject(body) ? body["error"] : undefined;
  const refusal = parseRefusal(error);
  const message = `${node.url}: ${status} ${refusal === undefined ? "" : `${refusal.code}: ${refusal.message}`}`.trim();
  if (refusal === undefined || status < 400) return classifyForeignResponse(node, answer, nodes);
  if (status === 429 || status === 503) {
    nodes.onBusy(node);
    return EARLY_REFUSAL_CODES.has(refusal.code)
      ? { kind: "later", message }
      : { kind: "lost", message, isGarbage: false };
  }
  if (isTransientStatus(status)) {
    nodes.onFailure(node);
    return { kind: "lost", message, isGarbage: false };
  }
  nodes.onSuccess(node);
  nodes.preferNextNode(node);
  return { kind: "refused", message, httpStatus: status, refusal, details: (error as { details?: unknown }).details };
}

/** Statuses by which a gateway refuses a request before it forwards it, with the node's codes for the same causes. */
const GATEWAY_REFUSAL_CODES: Readonly<Record<number, string>> = {
  401: "UNAUTHORIZED",
  413: "BODY_TOO_LARGE",
  414: "URL_TOO_LONG",
  431: "HEADERS_TOO_LARGE",
};

/** Classifies a response that is not in the node's format, such as a gateway's error page, by its status. */
function classifyForeignResponse(
  node: PooledNode,
  { status, retryAfterMs }: NodeResponse,
  nodes: NodePool,
): RequestFailure {
  const message = describeForeignResponse(node.url, status);
  const isBusy = status >= 400 && retryAfterMs !== undefined;
  const code = GATEWAY_REFUSAL_CODES[status];
  // A repetition would be refused again, but another node may be behind another gateway.
  if (code !== undefined && !isBusy && nodes.all.length === 1) {
    nodes.onSuccess(node);
    return { kind: "refused", message, httpStatus: status, refusal: { code, message }, details: undefined };
  }
  if (isBusy) nodes.onBusy(node);
  else nodes.onFailure(node);
  return { kind: "lost", message, isGarbage: !isBusy && !isTransientStatus(status) };
}
