/** Finds what JSON would lose or change of a value that somebody is about to send. */
import { findNonJson } from "./json.ts";

/** Names the first part of a value that JSON loses, such as `pay.amount is NaN`; undefined if everything arrives as it is. */
export function findJsonLoss(value: unknown): string | undefined {
  return (findNonJson(value) ?? findAlteredValue(value))?.replace(/^[. ]/, "");
}

/** Finds unsafe integers and undefined array elements. `findNonJson` must allow these, because blocks depend on it. */
function findAlteredValue(value: unknown): string | undefined {
  // JavaScript writes larger numbers with an exponent, so nobody takes them for exact ones.
  if (typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) < 1e21)
    return ` is ${value}, and numbers beyond 2^53 are not exact; use text`;
  if (typeof value !== "object" || value === null) return undefined;
  const isList = Array.isArray(value);
  for (const [name, member] of isList ? value.entries() : Object.entries(value)) {
    const lost = isList && member === undefined ? " is undefined" : findAlteredValue(member);
    if (lost !== undefined) return `.${name}${lost}`;
  }
  return undefined;
}
