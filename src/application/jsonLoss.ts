/** Finds parts of a value that JSON serialization would lose or change, before the value is sent. */
import { findNonJsonValue } from "./json.ts";

/**
 * Describes the first member that JSON would lose or change, such as `pay.amount is NaN`; undefined if there is none.
 */
export function findJsonLoss(value: unknown): string | undefined {
  return (findNonJsonValue(value) ?? findAlteredValue(value))?.replace(/^[. ]/, "");
}

/**
 * Finds unsafe integers and undefined array elements. `findNonJsonValue` cannot reject these, because that would change
 * block results.
 */
function findAlteredValue(value: unknown): string | undefined {
  // Allow numbers from 1e21 on: JavaScript writes them with an exponent, so they are not mistaken for exact integers.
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
