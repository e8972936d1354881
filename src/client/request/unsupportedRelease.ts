/** Detects nodes that are too old for the client and the commands. Only a node's status reports its release. */
import { ClientError } from "../errors.ts";
import { isObject, parseJson } from "../../../base/jsonGuards.ts";
import { findOutdatedRelease, OLDEST_PEER } from "../../../base/supportedReleases.ts";
import type { HttpCaller } from "./httpRequest.ts";
import type { PooledNode } from "./nodePool.ts";

/** Error codes that an old node's missing field, route or parameter would cause. */
const OLD_RELEASE_ERROR_CODES = new Set(["ANSWER_INVALID", "NOT_FOUND", "METHOD_NOT_ALLOWED", "INVALID_REQUEST"]);
const STATUS_TIMEOUT_MS = 3_000;
const STATUS_BYTES = 1024 * 1024;

/** Returns an error message if a node's status reports a release that is too old, and otherwise undefined. */
export function describeUnsupportedRelease(status: unknown): string | undefined {
  const { version } = isObject(status) && isObject(status["node"]) ? status["node"] : {};
  const release = typeof version === "string" ? findOutdatedRelease(version) : undefined;
  const remedy = "upgrade the node, or use the client and commands of its release";
  return release && `the node runs release ${release}, and ${OLDEST_PEER.release} or later is needed; ${remedy}`;
}

/**
 * Returns an UNSUPPORTED error if a read may have failed because the node's release is too old; otherwise the original
 * error.
 */
export async function explainIfUnsupportedRelease(
  error: ClientError,
  node: PooledNode,
  caller: HttpCaller,
  { deadline, signal }: { readonly deadline: number; readonly signal: AbortSignal | undefined },
): Promise<ClientError> {
  const timeoutMs = Math.min(STATUS_TIMEOUT_MS, deadline - caller.platform.now());
  if (timeoutMs <= 0 || !OLD_RELEASE_ERROR_CODES.has(error.details.nodeCode ?? error.code)) return error;
  const answer = await caller.exchange(node, { path: "/v1/status", timeoutMs, maxBytes: STATUS_BYTES, signal });
  const message = answer.kind === "answer" ? describeUnsupportedRelease(parseJson(answer.text)) : undefined;
  return message === undefined ? error : new ClientError("UNSUPPORTED", `${node.url}: ${message}`, { url: node.url });
}
