/** Checks that a saved proof is about the expected transaction, key or height (docs/design/proofs.md, "The question"). */
import { equalBytes, toBinaryString } from "../../../base/bytes.ts";
import type { StateRange } from "../../../consensus/proofs/stateProof.ts";
import type { Key } from "../../application/key.ts";
import { createArgumentError } from "../errors.ts";
import { isText } from "../../../base/jsonGuards.ts";
import type { Proven } from "./readableFields.ts";
import { computePrefixEnd, isSingleKeyRange, formatKey, describeKeyRange, toReadableKey } from "./readableState.ts";
import {
  encodeKeyText,
  validateFreshnessOptions,
  type Freshness,
  toSingleKeyRange,
  toEntriesRange,
  toEntryRange,
  findFreshnessError,
} from "./verifiedStateReads.ts";

/** The expectations that a proof must meet. The proof must match every field that is set. */
export interface Question extends Freshness {
  /** Id of the transaction. */
  readonly id?: string | undefined;
  /** The key that the proof must be about: text or bytes for the built-in application, or a key of `collection`. */
  readonly key?: Key | Uint8Array | undefined;
  /** Name of the collection. Without `key` and `prefix`, the proof must have all its entries. */
  readonly collection?: string | undefined;
  /** The proof must have all entries whose keys begin with this text. */
  readonly prefix?: string | undefined;
  /** Height of the proven block. */
  readonly height?: number | undefined;
}

export interface Unanswered {
  readonly code: "OTHER_QUESTION" | "TOO_OLD";
  /** Name of the expectation that the proof does not meet. */
  readonly field: string;
  readonly why: string;
}

/**
 * Returns why a valid proof does not meet the expectations in `question`; undefined if it does.
 * @param application name of the application in the genesis
 * @param now ms since the epoch
 * @throws ClientError INVALID_ARGUMENT
 */
export function findProofSubjectMismatch(
  shown: Proven,
  question: Question,
  application: string | undefined,
  now: number,
): Unanswered | undefined {
  validateFreshnessOptions(question);
  const { header } = shown.proven;
  const field = findMismatchedField(shown, question, application);
  if (field !== undefined) {
    const why = `the proof is about ${describeProofSubject(shown, application)} at height ${header.height}, not the ${field} that was asked for`;
    return { code: "OTHER_QUESTION", field, why };
  }
  const why = findFreshnessError(header, question, now);
  if (why === undefined) return undefined;
  return { code: "TOO_OLD", field: header.height < (question.minHeight ?? 0) ? "minHeight" : "maxAgeMs", why };
}

function findMismatchedField(
  { kind, proven }: Proven,
  question: Question,
  application: string | undefined,
): string | undefined {
  const { id, height = proven.height } = question;
  if (id !== undefined && (kind !== "transaction" || proven.id !== id)) return "id";
  const field = (["key", "prefix", "collection"] as const).find((name) => question[name] !== undefined);
  // A key of the key-value store can have the same bytes as a collection entry's key, so also require that the kind of
  // key matches the chain's application.
  const isOfApplication = (application === "kv") === (question.collection === undefined);
  if (field !== undefined && !(kind === "state" && isOfApplication && matchesExpectedKeyRange(proven, question)))
    return field;
  return height === proven.height ? undefined : "height";
}

function matchesExpectedKeyRange(proven: StateRange, { key, collection, prefix }: Question): boolean {
  if (key !== undefined && prefix !== undefined)
    throw createArgumentError("a question has a key or a prefix, not both");
  if (key !== undefined) return isSingleKeyRange(proven) && equalBytes(proven.start, encodeStartKey(key, collection));
  const end = proven.end && toBinaryString(proven.end);
  if (collection === undefined) {
    const begin = toBinaryString(encodeKeyText(prefix ?? ""));
    // The empty key is reserved for the chain, so an application's lowest key is a single zero byte.
    return toBinaryString(proven.start) === (begin || "\0") && end === computePrefixEnd(begin);
  }
  const asked = toEntriesRange(collection, { prefix: prefix ?? "" });
  const ends = [toBinaryString(asked.end), computePrefixEnd(toBinaryString(asked.start))];
  return equalBytes(proven.start, asked.start) && ends.includes(end);
}

function encodeStartKey(key: Key | Uint8Array, collection: string | undefined): Uint8Array {
  if (collection !== undefined) return toEntryRange(collection, key as Key).start;
  if (isText(key) || key instanceof Uint8Array) return toSingleKeyRange(key).start;
  throw createArgumentError("a key without a collection is a string or bytes");
}

function describeProofSubject({ kind, proven }: Proven, application: string | undefined): string {
  if (kind === "transaction") return `transaction ${proven.id}`;
  if (kind !== "state") return "a block";
  return isSingleKeyRange(proven)
    ? `the key ${formatKey(toReadableKey(proven.start, application))}`
    : describeKeyRange(proven, application);
}
