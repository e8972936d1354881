/**
 * Hash routes of the explorer, such as `#/keys?prefix=order%2F`. A route fully determines its view, so links can be
 * shared.
 */
import { toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import type { QueryAt } from "../api/paths.ts";

export interface PageAddress {
  /** Name of the view; empty for the overview. */
  readonly view: string;
  readonly target: string;
  readonly query: Readonly<Record<string, string>>;
}

/** @throws URIError for invalid percent-encoding */
export function parsePageRoute(hash: string): PageAddress {
  const [path, query] = splitAt(hash.replace(/^#?\/?/, ""), "?");
  const [view, target] = splitAt(path, "/");
  return { view, target: decodeURIComponent(target), query: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * Builds the URL hash of an explorer view.
 * @param query query parameters; undefined and empty values are omitted
 */
export function buildPageRoute(
  view: string,
  target = "",
  query: Readonly<Record<string, string | undefined>> = {},
): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => Boolean(entry[1]));
  return `#/${view}${target === "" ? "" : `/${encodeURIComponent(target)}`}${formatQueryString(given)}`;
}

/**
 * Builds a request such as `/v1/kv?prefix=a`, without undefined or empty parameters. The result keeps the type of its
 * path.
 */
export function buildRequestPath<Path extends string>(path: Path, query: QueryAt<Path>): Path {
  const given = Object.entries(query as object).filter(([, value]) => value !== undefined && value !== "");
  return `${path}${formatQueryString(given.map(([name, value]) => [name, String(value)]))}` as Path;
}

/**
 * Builds the request path for a key's value. `.` and `..` are sent in base64url, because browsers resolve them as path
 * segments.
 */
export function buildKvRequestPath(key: string, encoding: string | undefined): `/v1/kv/${string}` {
  if (key === "." || key === "..") return buildKvRequestPath(toBase64Url(utf8(key)), "base64url");
  return buildRequestPath(`/v1/kv/${encodeURIComponent(key)}`, { encoding });
}

/**
 * Makes a request path relative to the page, so that it also works behind a proxy with a path prefix such as `/cairn/`.
 */
export function toRequestUrl(request: string): string {
  return `.${request}`;
}

function formatQueryString(entries: [string, string][]): string {
  return entries.length === 0 ? "" : `?${new URLSearchParams(entries).toString()}`;
}

function splitAt(text: string, mark: string): [string, string] {
  const at = text.indexOf(mark);
  return at === -1 ? [text, ""] : [text.slice(0, at), text.slice(at + mark.length)];
}
