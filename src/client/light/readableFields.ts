/**
 * Checks the human-readable fields of a saved file against its proof (docs/design/proofs.md, "Saved files"). People and
 * scripts rely on these fields, but no signature covers them.
 */
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { concatBytes, fromUtf8KeepingBom, toHex } from "../../../base/bytes.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { hashLeaf, computeMerkleRoot } from "../../../chain/history/merkle.ts";
import type { ProvenBlock, ProvenHead, ProvenTransaction } from "../../../consensus/proofs/proofs.ts";
import type { ProvenState, StateRange } from "../../../consensus/proofs/stateProof.ts";
import { PLAIN_FORM } from "../../application/json.ts";
import { toDisplayPayload } from "../../application/displayJson.ts";
import { KV_FORM } from "../../kv/kvJson.ts";
import { decodeKvValue } from "../../kv/kvPayload.ts";
import { isObject, isText } from "../../../base/jsonGuards.ts";
import { provenContent, provenReceipt } from "./provenJson.ts";
import { isSingleKeyRange, toReadableEntry, toReadableKey } from "./readableState.ts";
import { endsAtLastEntry } from "./verifiedStateReads.ts";

/** The content of a checked proof, by its kind. */
export type Proven =
  | { readonly kind: "transaction"; readonly proven: ProvenTransaction }
  | { readonly kind: "state"; readonly proven: ProvenState }
  | { readonly kind: "block"; readonly proven: ProvenBlock }
  | { readonly kind: "head"; readonly proven: ProvenHead };

export interface Comparison {
  /** Paths of the fields that contradict the proof, such as `entries[2].value`. */
  readonly wrong: string[];
  /** Paths of the fields about which the proof says nothing. */
  readonly unproven: string[];
}

/** Checks one field of a saved file against the proof, and records its path if it is wrong or unproven. */
type FieldRule = (said: unknown, path: string, result: Comparison) => void;
type FieldRules = Readonly<Record<string, FieldRule>>;

/**
 * Compares a file's readable fields with its proof, and returns those that are wrong or unproven.
 * @param application name of the application in the genesis
 * @param authorName name of a transaction's author, if the file proves it
 */
export function compareFieldsWithProof(
  file: unknown,
  shown: Proven,
  application: string | undefined,
  authorName?: string,
): Comparison {
  const result: Comparison = { wrong: [], unproven: [] };
  if (!isObject(file)) return result;
  const { header, height, engine, certifiedHeight, certifiedEngine, claims } = shown.proven;
  const rules: FieldRules = {
    // Fields that belong to another kind of proof must be absent.
    ...Object.fromEntries(FIELDS_BY_KIND.map((name) => [name, createEqualsCheck(undefined)])),
    proof: skipField,
    producers: skipField,
    header: createObjectCheck(createEqualsChecks(header)),
    claims: createEqualsCheck(claims),
    ...createEqualsChecks({ height, time: header.time, certifiedHeight, certifiedEngine }),
    engine: engine === undefined ? markFieldUnproven : createEqualsCheck(engine),
    ...buildFieldChecks(shown, application),
    ...(authorName !== undefined && { authorName: createEqualsCheck(authorName), authorProof: skipField }),
  };
  createObjectCheck(rules)({ ...getFieldsImpliedByAbsence(file, shown), ...file }, "", result);
  return result;
}

const STATE_FIELDS = ["collection", "key", "value", "text", "version", "entries", "more", "next", "error"];
const TRANSACTION_FIELDS = ["id", "status", "index", "blockId", "transaction", "receipt", "failure"];
const FIELDS_BY_KIND = [...STATE_FIELDS, ...TRANSACTION_FIELDS, "headerBytes", "transactions", "evidence"];

/**
 * Returns the fields whose absence is itself a claim to check: no `value` means no such key, and no `failure` means
 * success.
 */
function getFieldsImpliedByAbsence(file: Readonly<Record<string, unknown>>, { kind }: Proven): object {
  if (kind === "transaction") return "claims" in file ? { failure: undefined } : {};
  return kind === "state" && ("key" in file || "height" in file) && !("entries" in file) ? { value: undefined } : {};
}

function buildFieldChecks({ kind, proven }: Proven, application: string | undefined): FieldRules {
  switch (kind) {
    case "transaction":
      return buildTransactionFieldChecks(proven, application);
    case "state":
      return buildStateFieldChecks(proven, application);
    case "block":
    case "head": {
      const transactions = createPredicateCheck(
        (said) => computeTransactionsRoot(said) === proven.header.transactionRoot,
      );
      return { ...createEqualsChecks({ id: proven.id, headerBytes: proven.headerBytes }), transactions };
    }
  }
}

function buildTransactionFieldChecks(proven: ProvenTransaction, application: string | undefined): FieldRules {
  const { id, index, blockId, transaction: bytes, failure } = proven;
  const decoded = decodeTransaction(bytes);
  const { nonce, expiresAt, signature } = decoded.ok ? decoded.value : {};
  const { payload, author, scheduledFor, operations, producerChange } = provenContent(bytes);
  const receipt = provenReceipt(proven);
  // A custom application may use a JSON encoding that only its nodes know, so fields that cannot be decoded count as
  // unproven.
  const isOwnForm = application !== "kv";
  const { undecoded } = decoded.ok ? toDisplayPayload(decoded.value.payload, isOwnForm ? PLAIN_FORM : KV_FORM) : {};
  const content = createObjectCheck({
    ...createEqualsChecks({
      bytes,
      nonce: nonce && toHex(nonce),
      expiresAt,
      payload,
      author,
      signature,
      producerChange,
      scheduledFor,
    }),
    operations:
      isOwnForm && (operations ?? producerChange) === undefined ? markFieldUnproven : createEqualsCheck(operations),
    undecoded: (said, ...rest) =>
      (isOwnForm && said !== undecoded ? markFieldUnproven : createEqualsCheck(undecoded))(said, ...rest),
  });
  // Receipts saved by earlier releases lack `applicationCode`, so both forms are accepted.
  const decodedReceipt = createPredicateCheck(
    (said) => equalsProvenValue(said, receipt) || equalsProvenValue(said, failure && { ok: false, ...failure }),
  );
  return {
    ...createEqualsChecks({ id, status: "irreversible", index, blockId, failure }),
    transaction: createBytesCheck(bytes, content),
    receipt: createBytesCheck(proven.receipt, isOwnForm && isText(receipt) ? markFieldUnproven : decodedReceipt),
  };
}

function buildStateFieldChecks(proven: ProvenState, application: string | undefined): FieldRules {
  const { entries, start } = proven;
  const [entry, last] = [entries[0], entries.at(-1)];
  const isOneKey = isSingleKeyRange(proven);
  // A proof of one existing key can also serve as a one-entry page of a list, so `more` may be true or false.
  const more = isOneKey && entry !== undefined ? [true, false] : [endsAtLastEntry(proven)];
  const list: FieldRules = {
    entries: (said, path, result) => {
      if (!Array.isArray(said) || said.length !== entries.length) return void result.wrong.push(path);
      for (const [i, one] of entries.entries())
        createObjectCheck(buildEntryFieldChecks(one, application))(said[i], `${path}[${i}]`, result);
    },
    more: createPredicateCheck((said) => more.some((follows) => said === follows)),
    next: createPredicateCheck((said) => more.some((follows) => equalsProvenValue(said, follows ? last?.key : null))),
  };
  if (!isOneKey) return list;
  if (entry !== undefined) return { ...list, ...buildEntryFieldChecks(entry, application) };
  const name = toReadableKey(start, application);
  const { height } = proven;
  const messages = [
    describeMissingKey(name.key, height, proven.header.time),
    `there is no such key at height ${height}`,
  ];
  const error = createObjectCheck({
    code: createEqualsCheck("KEY_NOT_FOUND"),
    message: createPredicateCheck((said) => messages.some((message) => said === message)),
    details: createObjectCheck({ height: createEqualsCheck(height), proof: skipField, producers: skipField }),
  });
  return { ...list, ...createEqualsChecks(name), error };
}

/** The message of `cairn kv get --verify` for an absent key. Saved files contain these words, so they cannot change. */
export function describeMissingKey(key: unknown, height: number, timeMs: number): string {
  const time = new Date(timeMs).toJSON() ?? `${timeMs} ms`;
  return `it is proven that there is no key ${JSON.stringify(key)} after block ${height} of ${time}`;
}

function buildEntryFieldChecks(entry: StateRange["entries"][number], application: string | undefined): FieldRules {
  const { collection, key, value, version } = toReadableEntry(entry, application);
  if (version === undefined) {
    // Files of releases up to 0.4.0 show an undecodable value as bare `{base64url}`, so that form is accepted too.
    const isBytes = (said: unknown): boolean => equalsProvenValue(said, { base64url: toBase64Url(entry.value) });
    const isUndecoded = (): boolean => isObject(value) && isBytes({ base64url: value["base64url"] });
    return {
      ...createEqualsChecks({ collection, key, version, text: undefined }),
      value: createPredicateCheck((said) => equalsProvenValue(said, value) || (isUndecoded() && isBytes(said))),
    };
  }
  const { value: bytes } = decodeKvValue(entry.value);
  return createEqualsChecks({ collection, key, value: bytes, version, text: fromUtf8KeepingBom(bytes) });
}

/** Computes the Merkle root of a list of encoded transactions; undefined if the value is not a list of byte strings. */
function computeTransactionsRoot(said: unknown): string | undefined {
  const list = Array.isArray(said) ? said.map(parseBytes) : [undefined];
  return list.every((bytes) => bytes !== undefined) ? computeElementsRoot(list) : undefined;
}

/** Merkle root (RFC 9162) of encoded transactions, as in a block's header. */
export function computeElementsRoot(elements: readonly Uint8Array[]): string {
  return toHex(computeMerkleRoot(concatBytes(...elements.map(hashLeaf))));
}

/** The rule for a field that is checked elsewhere. */
const skipField: FieldRule = () => undefined;
const markFieldUnproven: FieldRule = (_, path, { unproven }) => void unproven.push(path);

function createPredicateCheck(isRight: (said: unknown) => boolean): FieldRule {
  return (said, path, { wrong }) => {
    if (!isRight(said)) wrong.push(path);
  };
}

function createEqualsCheck(proven: unknown): FieldRule {
  return createPredicateCheck((said) => equalsProvenValue(said, proven));
}

function createEqualsChecks(proven: object): FieldRules {
  return Object.fromEntries(Object.entries(proven).map(([name, value]) => [name, createEqualsCheck(value)]));
}

/** Creates a rule that checks the known fields of an object, and reports the other fields as unproven. */
function createObjectCheck(rules: FieldRules): FieldRule {
  return (said, path, result) => {
    if (!isObject(said)) return void result.wrong.push(path);
    for (const [name, value] of Object.entries(said)) {
      const rule = Object.hasOwn(rules, name) ? (rules[name] as FieldRule) : markFieldUnproven;
      rule(value, path === "" ? name : `${path}.${name}`, result);
    }
  };
}

/** Creates a rule for a field that a file may hold as raw bytes (from the light client) or decoded (from a node). */
function createBytesCheck(bytes: Uint8Array, decoded: FieldRule): FieldRule {
  return (said, ...rest) => (parseBytes(said) === undefined ? decoded : createEqualsCheck(bytes))(said, ...rest);
}

function equalsProvenValue(said: unknown, proven: unknown): boolean {
  if (proven instanceof Uint8Array) {
    const bytes = parseBytes(said);
    return bytes !== undefined && toBase64Url(bytes) === toBase64Url(proven);
  }
  if (Array.isArray(proven))
    return (
      Array.isArray(said) && said.length === proven.length && proven.every((one, i) => equalsProvenValue(said[i], one))
    );
  if (!isObject(proven)) return said === proven;
  if (!isObject(said)) return false;
  const own = (object: Readonly<Record<string, unknown>>, name: string): unknown =>
    Object.hasOwn(object, name) ? object[name] : undefined;
  return Object.keys({ ...said, ...proven }).every((name) => equalsProvenValue(own(said, name), own(proven, name)));
}

/** Reads bytes: base64url, or what `JSON.stringify` makes of a Uint8Array or a Buffer. */
function parseBytes(said: unknown): Uint8Array | undefined {
  if (isText(said)) return fromBase64Url(said);
  if (!isObject(said)) return undefined;
  const isBuffer = said["type"] === "Buffer" && Array.isArray(said["data"]) && Object.keys(said).length === 2;
  const entries = Object.entries(isBuffer ? (said["data"] as unknown[]) : said);
  const isBytes = entries.every(
    ([name, byte], i) => name === `${i}` && typeof byte === "number" && byte === (byte & 0xff),
  );
  return isBytes ? Uint8Array.from(entries, ([, byte]) => byte as number) : undefined;
}
