/** Starts the download of a large file from a node: a snapshot, or a document for a backup. */
import { describeForeignResponse, isTransientStatus, parseRetryAfterMs } from "../../base/httpSemantics.ts";
import { formatShortMessage } from "../client/errors.ts";
import { isObject, parseJson } from "../../base/jsonGuards.ts";
import { readBoundedText } from "../client/request/httpRequest.ts";
import { PooledNode } from "../client/request/nodePool.ts";
import { backoffMs, type Platform, WEB_PLATFORM } from "../client/request/platform.ts";
import { ERROR_BYTES } from "../client/request/responseLimits.ts";
import { parseRefusal } from "../client/submit/outcome.ts";
import { Failure } from "../system/failure.ts";
import { printError } from "./terminal.ts";

const ATTEMPTS = 3;
/** A node of release 0.8.0 sends a snapshot in the newest format only if it is asked for that. */
const ACCEPT = "application/octet-stream; format=4";

/** Returns the body of a node's response, and repeats the request after a transient refusal. Throws a Failure. */
export async function download(
  url: string,
  path: string,
  token: string | undefined,
  platform = WEB_PLATFORM,
): Promise<ReadableStream<Uint8Array>> {
  const node = new PooledNode(url, token, platform);
  for (let attempt = 1; ; attempt++) {
    const response = await fetchFollowingRedirect(node, path, platform).catch((error: unknown) => {
      throw new Failure("unavailable", `cannot reach ${url}: ${formatShortMessage(error)}`);
    });
    if (response.status === 200 && response.body !== null) return response.body;
    const pauseMs = parseRetryAfterMs(response.headers, platform.now());
    const why = await describeRefusal(url, response);
    if (attempt === ATTEMPTS || (pauseMs === undefined && !isTransientStatus(response.status)))
      throw new Failure("refused", why);
    if (pauseMs !== undefined) printError(`waiting ${Math.ceil(pauseMs / 1_000)} s: ${why}`);
    await platform.sleep(Math.max(pauseMs ?? 0, backoffMs(attempt, platform)));
  }
}

/** Omits the bearer token after a redirect, since even another path on the same proxy may reach another node. */
async function fetchFollowingRedirect(node: PooledNode, path: string, platform: Platform): Promise<Response> {
  const response = await node.fetch(path, { headers: { accept: ACCEPT }, redirect: "manual" });
  const location = response.headers.get("location");
  if (response.ok || response.status >= 400 || location === null) return response;
  await response.body?.cancel();
  await platform.sleep(parseRetryAfterMs(response.headers, platform.now()) ?? 0);
  return platform.fetch(new URL(location, node.url + path).href, { headers: { accept: ACCEPT } });
}

async function describeRefusal(url: string, response: Response): Promise<string> {
  const json = parseJson((await readBoundedText(response, ERROR_BYTES).catch(() => "")) ?? "");
  const refusal = parseRefusal(isObject(json) ? json["error"] : undefined);
  return refusal === undefined
    ? describeForeignResponse(url, response.status)
    : `the node refused the request (${response.status} ${refusal.code}): ${refusal.message}`;
}
