/**
 * Compares what a saved file says beside its proof with what the proof shows (docs/proofs.md, "Saved files"). People and
 * scripts read these fields, and nothing signs them.
 */
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { concatBytes, exactText, toHex } from "../../../base/bytes.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { leafHash, rootOfLeafHashes } from "../../../chain/history/merkle.ts";
import type { ProvenBlock, ProvenHead, ProvenTransaction } from "../../../consensus/proofs/proofs.ts";
import type { ProvenState, StateRange } from "../../../consensus/proofs/stateProof.ts";
import { PLAIN_FORM } from "../../application/json.ts";
import { showPayload } from "../../application/shownJson.ts";
import { KV_FORM } from "../../kv/kvJson.ts";
import { decodeKvValue } from "../../kv/kvPayload.ts";
import { isObject, isText } from "../shape.ts";
import { provenContent, provenReceipt } from "./provenJson.ts";
import { hasOneKey, readableEntry, readableKey } from "./readableState.ts";
import { endsWithEntry } from "./state.ts";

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

/** Compares one field of a file, and adds its path to the result unless it is right. */
type Rule = (said: unknown, path: string, result: Comparison) => void;
type Rules = Readonly<Record<string, Rule>>;

/**
 * @param application name of the application in the genesis
 * @param authorName name of a transaction's author, if the file proves it
 */
export function compareFields(
  file: unknown,
  shown: Proven,
  application: string | undefined,
  authorName?: string,
): Comparison {
  const result: Comparison = { wrong: [], unproven: [] };
  if (!isObject(file)) return result;
  const { header, height, engine, certifiedHeight, certifiedEngine, claims } = shown.proven;
  const rules: Rules = {
    // Fields that belong to another kind of proof must be absent.
    ...Object.fromEntries(FIELDS_OF_KINDS.map((name) => [name, is(undefined)])),
    proof: CHECKED,
    producers: CHECKED,
    header: has(each(header)),
    claims: is(claims),
    ...each({ height, time: header.time, certifiedHeight, certifiedEngine }),
    engine: engine === undefined ? UNPROVEN : is(engine),
    ...rulesOf(shown, application),
    ...(authorName !== undefined && { authorName: is(authorName), authorProof: CHECKED }),
  };
  has(rules)({ ...impliedBy(file, shown), ...file }, "", result);
  return result;
}

const STATE_FIELDS = ["collection", "key", "value", "text", "version", "entries", "more", "next", "error"];
const TRANSACTION_FIELDS = ["id", "status", "index", "blockId", "transaction", "receipt", "failure"];
const FIELDS_OF_KINDS = [...STATE_FIELDS, ...TRANSACTION_FIELDS, "headerBytes", "transactions", "evidence"];

/** Fields whose absence says something: that a key does not exist, or that a transaction has not failed. */
function impliedBy(file: Readonly<Record<string, unknown>>, { kind }: Proven): object {
  if (kind === "transaction") return "claims" in file ? { failure: undefined } : {};
  return kind === "state" && ("key" in file || "height" in file) && !("entries" in file) ? { value: undefined } : {};
}

function rulesOf({ kind, proven }: Proven, application: string | undefined): Rules {
  switch (kind) {
    case "transaction":
      return transactionRules(proven, application);
    case "state":
      return stateRules(proven, application);
    case "block":
    case "head": {
      const transactions = holds((said) => rootOf(said) === proven.header.transactionRoot);
      return { ...each({ id: proven.id, headerBytes: proven.headerBytes }), transactions };
    }
  }
}

function transactionRules(proven: ProvenTransaction, application: string | undefined): Rules {
  const { id, index, blockId, transaction: bytes, failure } = proven;
  const decoded = decodeTransaction(bytes);
  const { nonce, expiresAt, signature } = decoded.ok ? decoded.value : {};
  const { payload, author, scheduledFor, operations, producerChange } = provenContent(bytes);
  const receipt = provenReceipt(proven);
  // An application may have a JSON form of its own, which only its nodes know.
  const isOwnForm = application !== "kv";
  const { undecoded } = decoded.ok ? showPayload(decoded.value.payload, isOwnForm ? PLAIN_FORM : KV_FORM) : {};
  const content = has({
    ...each({
      bytes,
      nonce: nonce && toHex(nonce),
      expiresAt,
      payload,
      author,
      signature,
      producerChange,
      scheduledFor,
    }),
    operations: isOwnForm && (operations ?? producerChange) === undefined ? UNPROVEN : is(operations),
    undecoded: (said, ...rest) => (isOwnForm && said !== undecoded ? UNPROVEN : is(undecoded))(said, ...rest),
  });
  // Receipts of earlier releases have no `applicationCode`.
  const decodedReceipt = holds((said) => isSame(said, receipt) || isSame(said, failure && { ok: false, ...failure }));
  return {
    ...each({ id, status: "irreversible", index, blockId, failure }),
    transaction: bytesOr(bytes, content),
    receipt: bytesOr(proven.receipt, isOwnForm && isText(receipt) ? UNPROVEN : decodedReceipt),
  };
}

function stateRules(proven: ProvenState, application: string | undefined): Rules {
  const { entries, start } = proven;
  const [entry, last] = [entries[0], entries.at(-1)];
  const isOneKey = hasOneKey(proven);
  // A proof of a single key may also be a page of one entry, so `more` can have either value.
  const more = isOneKey && entry !== undefined ? [true, false] : [endsWithEntry(proven)];
  const list: Rules = {
    entries: (said, path, result) => {
      if (!Array.isArray(said) || said.length !== entries.length) return void result.wrong.push(path);
      for (const [i, one] of entries.entries()) has(entryRules(one, application))(said[i], `${path}[${i}]`, result);
    },
    more: holds((said) => more.some((follows) => said === follows)),
    next: holds((said) => more.some((follows) => isSame(said, follows ? last?.key : null))),
  };
  if (!isOneKey) return list;
  if (entry !== undefined) return { ...list, ...entryRules(entry, application) };
  const name = readableKey(start, application);
  const { height } = proven;
  const messages = [noKeyMessage(name.key, height, proven.header.time), `there is no such key at height ${height}`];
  const error = has({
    code: is("KEY_NOT_FOUND"),
    message: holds((said) => messages.some((message) => said === message)),
    details: has({ height: is(height), proof: CHECKED, producers: CHECKED }),
  });
  return { ...list, ...each(name), error };
}

/** The message of `cairn kv get --verify` for an absent key. Saved files contain these words, so they cannot change. */
export function noKeyMessage(key: unknown, height: number, timeMs: number): string {
  const time = new Date(timeMs).toJSON() ?? `${timeMs} ms`;
  return `it is proven that there is no key ${JSON.stringify(key)} after block ${height} of ${time}`;
}

function entryRules(entry: StateRange["entries"][number], application: string | undefined): Rules {
  const { collection, key, value, version } = readableEntry(entry, application);
  if (version === undefined) {
    // Files of releases up to 0.4.0 give bytes without a reason.
    const isBytes = (said: unknown): boolean => isSame(said, { base64url: toBase64Url(entry.value) });
    const isUndecoded = (): boolean => isObject(value) && isBytes({ base64url: value["base64url"] });
    return {
      ...each({ collection, key, version, text: undefined }),
      value: holds((said) => isSame(said, value) || (isUndecoded() && isBytes(said))),
    };
  }
  const { value: bytes } = decodeKvValue(entry.value);
  return each({ collection, key, value: bytes, version, text: exactText(bytes) });
}

/** Merkle root of a list of transactions; undefined if it is no such list. */
function rootOf(said: unknown): string | undefined {
  const list = Array.isArray(said) ? said.map(bytesIn) : [undefined];
  return list.every((bytes) => bytes !== undefined) ? elementsRoot(list) : undefined;
}

/** Merkle root (RFC 9162) of encoded transactions, as in a block's header. */
export function elementsRoot(elements: readonly Uint8Array[]): string {
  return toHex(rootOfLeafHashes(concatBytes(...elements.map(leafHash))));
}

/** The rule for a field that is checked elsewhere. */
const CHECKED: Rule = () => undefined;
const UNPROVEN: Rule = (_, path, { unproven }) => void unproven.push(path);

function holds(isRight: (said: unknown) => boolean): Rule {
  return (said, path, { wrong }) => void (isRight(said) || wrong.push(path));
}

function is(proven: unknown): Rule {
  return holds((said) => isSame(said, proven));
}

function each(proven: object): Rules {
  return Object.fromEntries(Object.entries(proven).map(([name, value]) => [name, is(value)]));
}

/** Creates a rule that checks the known fields of an object, and reports the other fields as unproven. */
function has(rules: Rules): Rule {
  return (said, path, result) => {
    if (!isObject(said)) return void result.wrong.push(path);
    for (const [name, value] of Object.entries(said)) {
      const rule = Object.hasOwn(rules, name) ? (rules[name] as Rule) : UNPROVEN;
      rule(value, path === "" ? name : `${path}.${name}`, result);
    }
  };
}

/** The rule for a field that the light client has as bytes, and a node in decoded form. */
function bytesOr(bytes: Uint8Array, decoded: Rule): Rule {
  return (said, ...rest) => (bytesIn(said) === undefined ? decoded : is(bytes))(said, ...rest);
}

function isSame(said: unknown, proven: unknown): boolean {
  if (proven instanceof Uint8Array) {
    const bytes = bytesIn(said);
    return bytes !== undefined && toBase64Url(bytes) === toBase64Url(proven);
  }
  if (Array.isArray(proven))
    return Array.isArray(said) && said.length === proven.length && proven.every((one, i) => isSame(said[i], one));
  if (!isObject(proven)) return said === proven;
  if (!isObject(said)) return false;
  const own = (object: Readonly<Record<string, unknown>>, name: string): unknown =>
    Object.hasOwn(object, name) ? object[name] : undefined;
  return Object.keys({ ...said, ...proven }).every((name) => isSame(own(said, name), own(proven, name)));
}

/** Reads bytes: base64url, or what `JSON.stringify` makes of a Uint8Array or a Buffer. */
function bytesIn(said: unknown): Uint8Array | undefined {
  if (isText(said)) return fromBase64Url(said);
  if (!isObject(said)) return undefined;
  const isBuffer = said["type"] === "Buffer" && Array.isArray(said["data"]) && Object.keys(said).length === 2;
  const entries = Object.entries(isBuffer ? (said["data"] as unknown[]) : said);
  const isBytes = entries.every(
    ([name, byte], i) => name === `${i}` && typeof byte === "number" && byte === (byte & 0xff),
  );
  return isBytes ? Uint8Array.from(entries, ([, byte]) => byte as number) : undefined;
}
