/** Describes the background calls in which the chain ends approval requests. */
import { isText, toFields } from "../../base/jsonGuards.ts";

export const REQUESTS_OPERATION = "cairn.requests";
/** The beginning of the keys of these calls. */
export const REQUEST_KEY_PREFIX = "cairn/requests/";

/** Says what such a call is for: "end the expired requests of north". Returns undefined for any other operation. */
export function describeRequestCall(operation: unknown): string | undefined {
  const { kind, name } = toFields(toFields(operation)[REQUESTS_OPERATION]);
  if (!isText(name)) return undefined;
  if (kind === "expiry") return `end the expired requests of ${name || "earlier code"}`;
  if (kind === "release") return `release the reservation of request ${name}`;
  if (kind === "request") return "end a request that an approval has found void";
  return `end the requests that a change of ${name || "the organisations"} has made void`;
}
