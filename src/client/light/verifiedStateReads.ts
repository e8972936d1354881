/** Types and helpers for the light client's verified reads of the state. */
import {
  compareBytes,
  equalBytes,
  fromUtf8KeepingBom,
  fromBinaryString,
  toBinaryString,
  utf8,
} from "../../../base/bytes.ts";
import { toSuccessorKey } from "../../../chain/state/tree/stateProofTree.ts";
import type { CommittedBy } from "../../../consensus/proofs/proofs.ts";
import type { ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import type { ProvenState, StateProof, StateRange } from "../../../consensus/proofs/stateProof.ts";
import { encodeKeyPrefix, toCollectionPrefix } from "../../application/collection.ts";
import { decodeKey, encodeKey, type Key } from "../../application/key.ts";
import { toDisplayValue } from "../../application/displayJson.ts";
import { decodeKvValue } from "../../kv/kvPayload.ts";
import { createArgumentError } from "../errors.ts";

/**
 * Proof fields of every verified answer. Saved as JSON, the answer can be verified by anyone with the genesis
 * (docs/design/proofs.md).
 */
export interface WithProof<P> {
  readonly proof: P;
  /** Changes of the producers that the proof needs, if there were any. */
  readonly producers?: readonly ProducersProof[];
}

/** The block and the proof that accompany every state read of a light client. */
export interface ProvenAt extends WithProof<StateProof>, CommittedBy {
  /** Height of the block after which the state was read. */
  readonly height: number;
  /** Time in the block's header, ms since the epoch. */
  readonly time: number;
}

/** An answer without its proof. */
type WithoutProof<T extends ProvenAt> = Omit<T, keyof WithProof<StateProof>>;

/** The verified value of a key in the built-in key-value application, or a proof that the key is absent. */
export interface ProvenValue extends ProvenAt {
  /** The value, or undefined if the key does not exist. */
  readonly value: Uint8Array | undefined;
  /** The value, if it is UTF-8. */
  readonly text?: string;
  /** Names the last write. Modulo 10^11, it is the height of that write. */
  readonly version?: number;
}

/** An entry of a collection, or the proof that there is none. */
export interface ProvenEntry<V = unknown> extends ProvenAt {
  /** The value, or undefined if the key does not exist. */
  readonly value: V | undefined;
}

/** Entries of a collection, with the proof that none is left out between them. */
export interface ProvenEntries<V = unknown> extends ProvenAt {
  readonly entries: readonly { readonly key: Key; readonly value: V }[];
  /** Whether more entries may follow. Request them with `after`. */
  readonly more: boolean;
}

/** Limits on how old the block of a proof may be. */
export interface Freshness {
  /** Minimum height of the block. */
  readonly minHeight?: number | undefined;
  /**
   * Maximum age of the block by its header time, ms. An idle chain satisfies this only if `production.idleBlockSeconds`
   * is set.
   */
  readonly maxAgeMs?: number | undefined;
}

/**
 * Says why a block is too old; undefined if it is new enough.
 * @param now ms since the epoch
 */
export function findFreshnessError(
  { height, time }: { readonly height: number; readonly time: number },
  { minHeight = 0, maxAgeMs = Number.POSITIVE_INFINITY }: Freshness,
  now: number,
): string | undefined {
  if (height < minHeight) return `block ${height} is below the required height ${minHeight}`;
  const ageMs = now - time;
  return ageMs > maxAgeMs
    ? `block ${height} is ${ageMs / 1000} s old, at most ${maxAgeMs / 1000} s are allowed`
    : undefined;
}

/** Refuses a bound such as NaN, which every block would meet. @throws ClientError INVALID_ARGUMENT */
export function validateFreshnessOptions({ minHeight, maxAgeMs }: Freshness): void {
  for (const [name, bound = 0] of Object.entries({ minHeight, maxAgeMs }))
    if (typeof bound !== "number" || !(bound >= 0)) throw createArgumentError(`${name} must be a number, 0 or more`);
}

/** Options that select entries of a collection. */
export interface EntriesOptions extends Freshness {
  /** Only entries whose key begins with this text, or with these elements. Text is compared with a list's first element. */
  readonly prefix?: string | Extract<Key, readonly unknown[]>;
  /** Only entries whose keys sort after this key. */
  readonly after?: Key;
  /** Maximum number of entries, up to 1,000. Default: 100. */
  readonly limit?: number;
}

export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /** Maximum number of entries. */
  readonly limit: number;
}

const LIMIT_DEFAULT = 100;
/**
 * A page with fewer entries than `limit` counts as full if its keys and values reach this size. Nodes cut pages at 8
 * MiB.
 */
const FULL_PAGE_BYTES = 1024 * 1024;

/**
 * Compares a proven range with the requested one. It may be shorter only if it is a full page. Otherwise a valid proof
 * of an empty range could deny any key, or stall paging forever.
 * @returns the field of the proof that differs; undefined if the proof matches the request
 */
export function findRangeMismatch(proven: StateRange, { start, end, limit }: KeyRange): keyof StateRange | undefined {
  const { entries } = proven;
  if (!equalBytes(proven.start, start)) return "start";
  if (proven.end === undefined || compareBytes(proven.end, end) > 0) return "end";
  if (entries.length > limit) return "entries";
  if (equalBytes(proven.end, end)) return undefined;
  const bytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  return endsAtLastEntry(proven) && (entries.length === limit || bytes >= FULL_PAGE_BYTES) ? undefined : "end";
}

/** Whether a range ends directly after its last entry, as a truncated page does. */
export function endsAtLastEntry({ end, entries }: StateRange): boolean {
  const last = entries.at(-1);
  return last !== undefined && end !== undefined && toBinaryString(end) === toSuccessorKey(toBinaryString(last.key));
}

/**
 * Encodes a key or prefix as UTF-8.
 * @throws ClientError INVALID_ARGUMENT for ill-formed Unicode, which encoding would alter
 */
export function encodeKeyText(text: string): Uint8Array {
  if (text.isWellFormed()) return utf8(text);
  throw createArgumentError("a key is not well-formed Unicode");
}

/**
 * Encodes a collection key or key prefix.
 * @throws ClientError INVALID_ARGUMENT if it is not a valid key
 */
function encodeCollectionKey<T>(encode: (key: T) => string, key: T): string {
  try {
    return encode(key);
  } catch (error) {
    throw createArgumentError((error as Error).message);
  }
}

/** Returns the range that covers exactly one key. */
export function toSingleKeyRange(key: string | Uint8Array): KeyRange {
  const start = typeof key === "string" ? encodeKeyText(key) : key;
  return { start, end: fromBinaryString(toSuccessorKey(toBinaryString(start))), limit: 1 };
}

export function toEntryRange(collection: string, key: Key): KeyRange {
  return toSingleKeyRange(fromBinaryString(toCollectionPrefix(collection) + encodeCollectionKey(encodeKey, key)));
}

/** @throws ClientError INVALID_ARGUMENT */
export function encodeEntriesPrefix(prefix: NonNullable<EntriesOptions["prefix"]>): string {
  if (typeof prefix !== "string" && !Array.isArray(prefix))
    throw createArgumentError("prefix: must be text, or a list such as [2040]");
  return prefix === "" ? "" : encodeCollectionKey(encodeKeyPrefix, prefix);
}

export function toEntriesRange(collection: string, options: EntriesOptions): KeyRange {
  const { prefix = "", after, limit = LIMIT_DEFAULT } = options;
  const all = toCollectionPrefix(collection);
  const begin = all + encodeEntriesPrefix(prefix);
  const behind = after === undefined ? begin : toSuccessorKey(all + encodeCollectionKey(encodeKey, after));
  return {
    start: fromBinaryString(behind < begin ? begin : behind),
    // The byte after a prefix is never 0xff, so this bound covers all keys with the prefix.
    end: fromBinaryString(`${begin}\xff`),
    limit,
  };
}

function toProvenBlockInfo({
  height,
  header,
  engine,
  certifiedHeight,
  certifiedEngine,
}: ProvenState): WithoutProof<ProvenAt> {
  return { height, time: header.time, engine, certifiedHeight, certifiedEngine };
}

export function toProvenValue(state: ProvenState): WithoutProof<ProvenValue> {
  const [entry] = state.entries;
  if (entry === undefined) return { ...toProvenBlockInfo(state), value: undefined };
  const { value, version } = decodeKvValue(entry.value);
  const text = fromUtf8KeepingBom(value);
  return { ...toProvenBlockInfo(state), value, version, ...(text !== undefined && { text }) };
}

export function toProvenEntry<V>(state: ProvenState): WithoutProof<ProvenEntry<V>> {
  const [entry] = state.entries;
  return { ...toProvenBlockInfo(state), value: entry && (toDisplayValue(entry.value) as V) };
}

export function toProvenEntries<V>(
  collection: string,
  options: EntriesOptions,
  state: ProvenState,
): WithoutProof<ProvenEntries<V>> {
  const begin = toCollectionPrefix(collection).length;
  const { end } = toEntriesRange(collection, options);
  return {
    ...toProvenBlockInfo(state),
    entries: state.entries.map(({ key, value }) => ({
      key: decodeKey(toBinaryString(key.subarray(begin))),
      value: toDisplayValue(value) as V,
    })),
    more: state.end === undefined || compareBytes(state.end, end) < 0,
  };
}
