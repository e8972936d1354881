/**
 * The collection in which an application maps authors' public keys to `{ name }`. Its name is fixed, so that a proof of
 * an entry can be verified without the application's code.
 */
import { toCollectionPrefix } from "./collection.ts";
import { decodeJson } from "./json.ts";
import { encodeKey } from "./key.ts";

export const AUTHOR_NAMES = "authorNames";

/** Longest name that tools show. */
const NAME_MAX = 100;

/** Key of the state that holds the name of an author, as a binary string. */
export function toAuthorNameKey(author: string): string {
  return toCollectionPrefix(AUTHOR_NAMES) + encodeKey(author);
}

/** Reads the name from an entry of `authorNames`; undefined if it has no valid one. */
export function parseAuthorName(value: unknown): string | undefined {
  const { name } = Object(value instanceof Uint8Array ? decodeJson(value) : value) as { readonly name?: unknown };
  return typeof name === "string" && name.length <= NAME_MAX ? name : undefined;
}
