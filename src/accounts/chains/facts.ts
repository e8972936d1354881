/** Accepts the entries and events that a registered chain proves, each once. */
import { type Key, type Schema, sha256, type StateOf } from "../../application/index.ts";
import type { SuccessReceipt } from "../../application/json.ts";
import { decodeKey, isEncodedKey } from "../../application/key.ts";
import { object } from "../v1/shapes.ts";
import {
  anyObjectShape,
  type ChainParts,
  failOperation,
  nameShape,
  requireSafeChain,
  requireVerified,
} from "./state.ts";
import { verifyEntries, verifyTransaction } from "./verifier.ts";

/** A proof from another chain. */
export interface ChainProof {
  /** The name under which that chain is registered. */
  readonly chain: string;
  /** The field `proof` of a node's answer to `?proof=true`. */
  readonly proof: unknown;
}

/** The schema of an operation whose input is a {@link ChainProof}. */
export const chainProof: Schema<ChainProof> = object<ChainProof>({ chain: nameShape, proof: anyObjectShape });

/** The origin of a proven fact. */
export interface Fact {
  readonly chain: string;
  /** The organisations that vouch for the fact. Together they can prove anything, so let it bind nobody else. */
  readonly members: readonly string[];
  /** Height and time (ms) of the other chain's block. For an entry, the sender can choose any block that has it. */
  readonly height: number;
  readonly time: number;
}

/**
 * Verifies the proof of one entry of another chain's collection, or fails. Each key counts once. A proof can show any
 * value that the entry has ever had, so use it for entries that never change. The types `V` and `K` are not checked.
 */
export function acceptEntry<V = unknown, K extends Key = Key>(
  state: StateOf<ChainParts>,
  { chain, proof }: ChainProof,
  collection: string,
): Fact & { readonly key: K; readonly value: V } {
  const { members, anchor } = requireSafeChain(state, chain);
  const { height, time, entries } = requireVerified(verifyEntries(anchor, proof), chain);
  const [entry] = entries;
  const encodedKey = entry?.key.startsWith(`${collection}\0`) ? entry.key.slice(collection.length + 1) : "";
  if (entries.length !== 1 || entry?.value === undefined || encodedKey === "" || !isEncodedKey(encodedKey))
    failOperation("NO_FACT", `the proof must show exactly one entry of ${collection}`);
  const key = decodeKey(encodedKey) as K;
  recordFact(state, chain, ["entry", collection, key], height);
  return { chain, members, height, time, key, value: entry.value as V };
}

/**
 * Verifies the proof of another chain's transaction, and returns the data of all its events of one name. It fails if
 * there are none. They count once. The proof publishes the whole transaction, and other receipts of its block. The type
 * `T` is not checked.
 */
export function acceptEvents<T = unknown>(
  state: StateOf<ChainParts>,
  { chain, proof }: ChainProof,
  event: string,
): Fact & { readonly transaction: string; readonly events: readonly T[] } {
  const { members, anchor } = requireSafeChain(state, chain);
  const { height, time, id, receipt } = requireVerified(verifyTransaction(anchor, proof), chain);
  const { ok, events: listed } = Object(receipt) as Partial<SuccessReceipt>;
  const emitted = Array.isArray(listed) ? listed.map((each) => Object(each) as Record<string, unknown>) : [];
  const events = emitted.filter((each) => Object.hasOwn(each, event)).map((each) => each[event] as T);
  if (ok !== true || events.length === 0)
    failOperation("NO_FACT", `the transaction has failed, or has not emitted ${event}`);
  recordFact(state, chain, ["events", event, id], height);
  return { chain, members, height, time, transaction: id, events };
}

/** A fact belongs to the chain's name and not to its id, because a recovered chain has the old entries under a new id. */
function recordFact(
  { acceptedFacts }: StateOf<ChainParts>,
  chain: string,
  identity: readonly Key[],
  height: number,
): void {
  const key = [chain, sha256(JSON.stringify(identity))] as const;
  if (acceptedFacts.has(key)) failOperation("ALREADY_ACCEPTED", `this fact of ${chain} has been accepted before`);
  acceptedFacts.set(key, height);
}
