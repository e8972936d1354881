/** The rules of RFC 9110 that all HTTP clients share. They hold for the responses of nodes and of gateways alike. */

/** Longest pause that one response can impose, so that a wrong header does not stop a running program for good. */
export const RETRY_AFTER_MAX_MS = 600_000;

export interface HeaderReader {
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

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const DAY_FIRST =
  /^\w+, (?<day>\d\d?)[ -](?<month>\w{3})[ -](?<year>\d{4}|\d\d) (?<time>\d\d:\d\d:\d\d) (?:GMT|UTC|[+-]0000)$/;
const MONTH_FIRST = /^\w+ (?<month>\w{3}) +(?<day>\d\d?) (?<time>\d\d:\d\d:\d\d) (?<year>\d{4})$/;

/** Parses the three forms of RFC 9110, 5.6.7. `Date.parse` would read one as local time, and "-1" as a date. */
function parseHttpDate(text: string): number | undefined {
  const {
    year = "",
    month = "",
    day,
    time = "",
  } = (DAY_FIRST.exec(text.trim()) ?? MONTH_FIRST.exec(text.trim()))?.groups ?? {};
  const monthIndex = MONTHS.indexOf(month);
  if (monthIndex < 0) return undefined;
  const century = year.length === 4 ? 0 : Number(year) < 70 ? 2000 : 1900;
  // This is Howard Hinnant's days_from_civil, whose years begin in March, so that the leap day comes last.
  const years = century + Number(year) - (monthIndex < 2 ? 1 : 0);
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400);
  const days = 365 * years + leapDays + Math.floor((153 * ((monthIndex + 10) % 12) + 2) / 5) + Number(day) - 719_469;
  return 1_000 * (86_400 * days + time.split(":").reduce((seconds, part) => 60 * seconds + Number(part), 0));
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
