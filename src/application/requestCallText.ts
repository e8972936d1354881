/** Describes the background calls in which the chain ends approval requests. */
import { isText, toFields } from "../../base/jsonGuards.ts";

export const REQUESTS_OPERATION = "cairn.requests";

/** Says what such a call is for: "end the expired requests of north". Returns undefined for any other operation. */
export function describeRequestCall(operation: unknown): string | undefined {
  const { kind, name } = toFields(toFields(operation)[REQUESTS_OPERATION]);
  if (!isText(name)) return undefined;
  if (kind === "expiry") return `end the expired requests of ${name}`;
  if (kind === "release") return `release the reservation of request ${name}`;
  return kind === "request" ? `end request ${name}` : `end the requests that a change of ${name} has made void`;
}
