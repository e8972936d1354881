/** Content types of requests and answers, and ETags. */
import type { FastifyRequest, onRequestHookHandler } from "fastify";
import { BYTES_TYPE } from "../api/schemas.ts";
import { toRequestHook, createHttpError } from "./errors.ts";

/** A hook for `onRequest` that refuses bodies of other content types before they are read. */
export function requireContentType(...types: readonly string[]): onRequestHookHandler {
  return toRequestHook((request) => {
    const type = getMediaType(request);
    if (type === undefined && !hasBody(request)) return;
    if (type !== undefined && types.includes(type)) return;
    const message = `this endpoint takes ${types.join(" or ")}, not ${JSON.stringify(type ?? "nothing")}`;
    throw createHttpError("UNSUPPORTED_MEDIA_TYPE", message);
  });
}

/** Content type of the body in lower case, without parameters. */
export function getMediaType({ headers }: FastifyRequest): string | undefined {
  const type = headers["content-type"]?.split(";", 1)[0]?.trim().toLowerCase();
  return type === "" ? undefined : type;
}

export function hasBody({ headers }: FastifyRequest): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}

/** Whether the Accept header ranks application/octet-stream above application/json. */
export function prefersOctetStream({ headers: { accept } }: FastifyRequest): boolean {
  return getQualityValue(BYTES_TYPE, accept) > getQualityValue("application/json", accept);
}

/** Whether the client accepts gzip-compressed responses. */
export function acceptsGzip({ headers }: FastifyRequest): boolean {
  return getQualityValue("gzip", headers["accept-encoding"]) > 0;
}

/** Returns the quality value (`q`) of `name` in an Accept-style header (RFC 9110, 12.4.2), or 0 if it is not listed. */
function getQualityValue(name: string, header: string | readonly string[] = ""): number {
  for (const element of String(header).toLowerCase().split(",")) {
    const [named, ...parameters] = element.split(";").map((part) => part.trim());
    if (named === name) return Number(parameters.find((each) => each.startsWith("q="))?.slice(2) ?? 1) || 0;
  }
  return 0;
}

/** Whether the request's `If-None-Match` header matches this ETag, by the weak comparison that RFC 9110 requires. */
export function matchesEtag({ headers }: FastifyRequest, etag: string): boolean {
  const tags = headers["if-none-match"]?.split(",").map((tag) => tag.trim().replace(/^W\//, ""));
  return tags !== undefined && (tags.includes("*") || tags.includes(etag.replace(/^W\//, "")));
}
