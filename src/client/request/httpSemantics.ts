/** The rules of RFC 9110 that all HTTP clients share. They hold for the responses of nodes and of gateways alike. */

/** Longest pause that one response can impose, so that a wrong header does not stop a running program for good. */
export const RETRY_AFTER_MAX_MS = 600_000;

interface HeaderReader {
  get(name: string): string | null | undefined;
}

/** Whether the same request may succeed later. The statuses 501 and 505 say that the server lacks a feature. */
export function isTransientStatus(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501 && status !== 505);
}

/**
 * Returns the pause that `Retry-After` asks for (RFC 9110, 10.2.3); undefined if the header is missing or malformed. A
 * date counts from the response's own `Date`, because the server's clock may differ from this machine's.
 */
export function parseRetryAfterMs(headers: HeaderReader, now: number): number | undefined {
  // A gateway may add its header to the node's. The values are then joined by commas, and the longest one holds.
  const values = (headers.get("retry-after") ?? "").split(/(?<!\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)|day),/);
  const pauses = values.flatMap((value) => {
    if (/^\d+(?:\.\d+)?$/.test(value.trim())) return Math.ceil(Number(value) * 1_000);
    const time = parseHttpDate(value);
    return time === undefined ? [] : time - (parseHttpDate(headers.get("date") ?? "") ?? now);
  });
  return pauses.length === 0 ? undefined : Math.min(RETRY_AFTER_MAX_MS, Math.max(0, ...pauses));
}

/** Parses the three forms of RFC 9110, 5.6.7. All begin with a weekday and are in UTC, but one names no zone. */
function parseHttpDate(value: string): number | undefined {
  const text = value.trim();
  if (!/^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)/.test(text)) return undefined;
  const time = Date.parse(text.includes(",") ? text : `${text} GMT`);
  return Number.isNaN(time) ? undefined : time;
}

const GATEWAY_REFUSALS: Readonly<Record<number, string>> = {
  401: "asks for credentials; check the token",
  403: "forbids the request; check its access rules",
  407: "asks for credentials; put them into the proxy's URL",
  408: "has not received the request in time",
  413: "refuses a request of this size; raise its limit, such as client_max_body_size in nginx",
  414: "refuses a URL of this length; raise its limit",
  429: "limits the rate of requests",
  431: "refuses headers of this size; raise its limit",
  502: "cannot reach the node",
  503: "has no node available",
  504: "has had no answer from the node in time",
};

/** Explains a response that does not come from a node. */
export function describeForeignResponse(url: string, status: number): string {
  const refusal = GATEWAY_REFUSALS[status];
  return refusal === undefined
    ? `${url} does not answer as a Cairn node (${status})`
    : `${url}: a proxy or gateway (status ${status}) ${refusal}`;
}
