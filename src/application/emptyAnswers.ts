/**
 * Explains an empty answer that a typing mistake may have caused. Keys sort by the type of each element, so the two keys
 * beside a missing key show whether any stored key has its form. A state has these neighbours, and so has every proof of
 * absence. The result is never certain, because the application may store another form tomorrow.
 */
import { fromBase64Url } from "../../base/base64url.ts";
import { toBinaryString } from "../../base/bytes.ts";
import type { StateView } from "../../chain/execution/application.ts";
import { decodeStateProofTree, toSuccessorKey } from "../../chain/state/tree/stateProofTree.ts";
import { decodeKey, encodeKeyParts, isEncodedKey, type Key } from "./key.ts";

type KeyPart = string | number | boolean;

/** A valid key, or the beginning of one, by which a reader selects entries. */
export interface KeyFilter {
  /** The prefix of the state keys among which it selects. */
  readonly place: string;
  /** The name of the parameter or flag. Only `key` stands for a whole key. */
  readonly name: "key" | "value" | "prefix" | "from" | "before";
  readonly key: Key;
}

export interface KeyMismatch {
  /** A sentence that begins with the filter's name. */
  readonly problem: string;
  /** The type that the nearest keys have instead; undefined if the number of elements is wrong. */
  readonly storedType?: string | undefined;
  /** The filter as JSON with that type, if it can be converted. */
  readonly correction?: string | undefined;
}

/**
 * Finds where a filter differs in its form from the stored keys that begin like it.
 * @param nearby state keys that include the filter's two neighbours
 */
export function findKeyMismatch({ place, name, key }: KeyFilter, nearby: readonly string[]): KeyMismatch | undefined {
  const asked = toParts(key);
  const { at, nearest } = findNearestKeys(place, asked, nearby);
  if (nearest.length === 0) return undefined;
  const [subject, keys] = [`${name} ${JSON.stringify(key)}`, `the nearest keys of ${getPlaceName(place)}`];
  const part = asked[at];
  if (part === undefined)
    return name === "key" && nearest.every(({ length }) => length > at)
      ? { problem: `${subject} is too short, since ${keys} have ${nearest[0]?.length} elements` }
      : undefined;
  const stored = nearest.flatMap((parts) => parts[at] ?? []);
  if (stored.length === 0) return { problem: `${subject} is too long, since ${keys} have no element ${at + 1}` };
  const twin = convertPart(part);
  const hasTwin = twin !== undefined && stored.includes(twin);
  if (!hasTwin && stored.some((each) => typeof each === typeof part)) return undefined;
  const storedType = typeof (hasTwin ? twin : stored[0]);
  const problem =
    typeof key === "object"
      ? `${subject} has a ${typeof part} as element ${at + 1}, but ${keys} have a ${storedType} there`
      : `${subject} is a ${typeof part}, but ${keys} begin with a ${storedType}`;
  // The beginning of a text has no counterpart among numbers.
  if (typeof twin !== storedType || (name === "prefix" && typeof key === "string")) return { problem, storedType };
  const corrected = typeof key === "object" ? asked.with(at, twin as KeyPart) : twin;
  return { problem, storedType, correction: JSON.stringify(corrected) };
}

/** Does the same for the keys of a state. It also finds `"7"` for a missing `7` among keys of both types. */
export function findStoredKeyMismatch(filter: KeyFilter, state: Pick<StateView, "range">): KeyMismatch | undefined {
  const { place } = filter;
  const readKey = (start: string, end: string, reverse?: boolean): string[] =>
    state.range(start, end, 1, reverse).map(({ key }) => key);
  const asked = toParts(filter.key);
  const start = place + encodeKeyParts(asked);
  const nearby = [...readKey(place, start, true), ...readKey(start, `${place}\xff`)];
  const { at } = findNearestKeys(place, asked, nearby);
  const twin = convertPart(asked[at]);
  if (twin === undefined) return findKeyMismatch(filter, nearby);
  const other = place + encodeKeyParts([...asked.slice(0, at), twin]);
  return findKeyMismatch(filter, [...nearby, ...readKey(other, `${other}\xff`)]);
}

/** @param quote surrounds the correction, as a shell needs it */
export function describeKeyMismatch({ problem, correction }: KeyMismatch, quote = ""): string {
  return `${problem}: ${correction === undefined ? "compare it with a stored key" : `write ${quote}${correction}${quote}`}`;
}

/** Says that a collection or an index has no entries at all, if the neighbours of an empty range show that. */
export function explainEmptyPlace(place: string, neighbours: readonly string[]): string | undefined {
  if (neighbours.some((key) => key.startsWith(place))) return undefined;
  return `${getPlaceName(place)} has no entries at all: check that the application has this name`;
}

/** The fields of a state proof that show the neighbours of its range. */
export interface ProvenKeys {
  readonly start: string;
  readonly end?: string | undefined;
  readonly entries: readonly unknown[];
  readonly tree: string;
}

/**
 * Explains a state proof that finds nothing for a key or a prefix in a collection.
 * @param options.isNameKnown whether the caller has checked that the application has the collection
 */
export function explainEmptyProof(proof: ProvenKeys, { isNameKnown = false, quote = "" } = {}): string | undefined {
  const decode = (text = ""): Uint8Array => fromBase64Url(text) ?? new Uint8Array();
  const start = toBinaryString(decode(proof.start));
  const place = /^\w+\0/.exec(start)?.[0];
  const tree = proof.entries.length === 0 ? decodeStateProofTree(decode(proof.tree)) : undefined;
  if (place === undefined || tree === undefined) return undefined;
  const neighbours = tree.entries.flatMap((entry) => entry?.key ?? []);
  const isKey = toBinaryString(decode(proof.end)) === toSuccessorKey(start);
  // A prefix is an encoded text without its final zero byte.
  const encoded = start.slice(place.length) + (isKey ? "" : "\0");
  const mismatch =
    isEncodedKey(encoded) &&
    findKeyMismatch({ place, name: isKey ? "key" : "prefix", key: decodeKey(encoded) }, neighbours);
  if (mismatch) return describeKeyMismatch(mismatch, quote);
  return isNameKnown ? undefined : explainEmptyPlace(place, neighbours);
}

/** Explains a name that is not among the present events. An earlier or a later version may have the event. */
export function explainUnknownEvent(application: string, name: string, events: readonly unknown[]): string | undefined {
  if (events.includes(name)) return undefined;
  return `${application} has no event ${name} at present; it has ${events.join(", ") || "none"}`;
}

function toParts(key: Key): readonly KeyPart[] {
  return typeof key === "object" ? key : [key];
}

/** Returns the name of a collection or an index. A history's counters have the name of its collection. */
function getPlaceName(place: string): string {
  return place.slice(0, -1).replace(/_history#$/, "");
}

/** Finds the keys that share the most leading elements with `asked`, and the number `at` of those elements. */
function findNearestKeys(place: string, asked: readonly KeyPart[], nearby: readonly string[]) {
  const countShared = (parts: readonly KeyPart[]): number => {
    const differs = asked.findIndex((part, index) => part !== parts[index]);
    return differs < 0 ? asked.length : differs;
  };
  // Untrusted code can store any bytes as a key.
  const stored = nearby
    .filter((key) => key.startsWith(place) && isEncodedKey(key.slice(place.length)))
    .map((key) => toParts(decodeKey(key.slice(place.length))));
  const at = stored.reduce((most, parts) => Math.max(most, countShared(parts)), 0);
  return { at, nearest: stored.filter((parts) => countShared(parts) === at) };
}

/** Converts a number or a boolean to its text, and such a text back; undefined for any other text. */
function convertPart(part: KeyPart | undefined): KeyPart | undefined {
  if (typeof part !== "string") return part === undefined ? part : String(part);
  if (part === "true" || part === "false") return part === "true";
  return Number.isFinite(Number(part)) && String(Number(part)) === part ? Number(part) : undefined;
}
