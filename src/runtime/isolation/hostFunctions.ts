/**
 * The host functions, which are an isolated application's only access to the outside. The application may be malicious
 * and bypass its packed library, so every argument is validated here.
 */
import { createHash, createHmac } from "node:crypto";
import { fromBinaryString, fromHex, fromTrustedHex, fromUtf8 } from "../../../base/bytes.ts";
import { parseJsonText, RepeatedName } from "../../../base/jsonText.ts";
import { PRODUCERS_MAX } from "../../../chain/constants.ts";
import type {
  CallTerms,
  ExecutionContext,
  QueryContext,
  Scheduler,
  StateAccess,
  StateView,
} from "../../../chain/execution/application.ts";
import { TEXT_TAG } from "../../../chain/state/keyParts.ts";
import { HISTORY_ROOM_RULES, PIECE_RULES, SIGNATURE_RULES } from "../../../chain/versions.ts";
import { toPrintable } from "../../system/displayText.ts";
import { verifySignature } from "../../system/signatureCheck.ts";
import { VALUE_MAX_BYTES, VERSION_KEY, writeSlabs } from "../../application/indexes.ts";
import { DEPTH_MAX, findNonJsonValueAt } from "../../application/json.ts";
import { isEncodedKey } from "../../application/key.ts";
import { isSimpleJson } from "../../application/parseJson.ts";
import { encodeRowPage } from "../../application/rowPages.ts";
import type { Row } from "../../application/shortcuts.ts";
import { countJsonElements, ELEMENT_STEPS, type Host, HOST_CALL_STEPS, type HostFunction } from "./machine.ts";
import { MEMORY_BYTES } from "./wasmMetering.ts";
import { createRuntimeFaultError, createNondeterminismError, createMemoryLimitError } from "./runtimeErrors.ts";

/** Maximum number of entries that one `range` call returns. */
const RANGE_MAX = 100;
/** Steps for a hash, besides one for each byte. */
const HASH_STEPS = 5_000;
/** Steps for an Ed25519 signature. They cover the time of node:crypto, the slower library, with a key that is new to it. */
const SIGNATURE_STEPS = 30_000;
/** Matches a public key, a digest and a signature, in hex. */
const SIGNATURE_CLAIM_PATTERN = /^([0-9a-f]{64})([0-9a-f]{64})([0-9a-f]{128})$/;
/** Steps charged for proposing a producer set, which hashes up to two producer sets. */
const PROPOSAL_STEPS = 100_000;
/** Steps for scheduling or cancelling a call, which reads and writes several entries. */
const SCHEDULE_STEPS = 20_000;
/** Size up to which the node decodes the rows of a range. Larger ones could fill the runtime's memory if parsed at once. */
const PAGE_MAX_BYTES = 64 * 1024;
/** Steps for decoding a key: for each byte, and for each of its texts unless the whole key is ASCII. */
const KEY_STEPS = { byte: 10, text: 400 };
/** The least number of elements, and the most bytes for each, with which a payload is worth a question to the node. */
const EXAMINED_PAYLOAD = { elementsMin: 50, bytesPerElementMax: 100 };
const KEY_MAX_BYTES = 4_096;
/** Maximum bytes that a migration may write, because its writes stay in memory until its block is irreversible. */
const WRITTEN_MAX_BYTES = 512 * 1024 * 1024;
/** Estimated memory overhead of a written entry, in addition to its key and value. */
const ENTRY_BYTES = 128;
/** Matches the prefix of a state key. The group matches only for an index or a counter (indexes.ts). */
const KEY_PREFIX_PATTERN = /^[A-Za-z]\w{0,63}([.#]\w{0,64})?\0/;
/** Matches state keys made of ASCII strings and non-negative numbers. They are valid, so decoding is skipped. */
// oxlint-disable-next-line no-control-regex -- keys are binary strings
const SIMPLE_KEY_PATTERN = /^[A-Za-z]\w{0,63}(?:[.#]\w{0,64})?\0(?:\x02[\x01-\x7f]*\0|\x21[\x80-\xfe][\0-\xff]{7})+$/;
/** Matches the state keys under which the library stores the progress of jobs and migrations. */
// oxlint-disable-next-line no-control-regex -- keys are binary strings
const PROGRESS_KEY_PATTERN = /^\0(?:job\/|migration)/;
/**
 * Matches short integers and `true`, the values of indexes and counters. They are valid JSON, so parsing is skipped.
 */
const SIMPLE_VALUE_PATTERN = /^(?:true|0|[1-9]\d{0,20})$/;
/** Matches the state keys of a history (history/entryVersions.ts). */
const HISTORY_KEY_PATTERN = /^\w{1,56}_history\W/;
/** The bytes and levels of nesting that a value may have beyond the limits. A history wraps each value in its metadata. */
const HEADROOM = { none: { bytes: 0, levels: 0 }, history: { bytes: 1_024, levels: 1 } } as const;
/** Maximum number and length of the console lines of one application call. The excess is dropped. */
const LOG_LINES_MAX = 20;
const LOG_LINE_LENGTH_MAX = 1_000;

/** The capabilities of one call of an application. Using an absent one fails the call. */
export interface CallCapabilities {
  readonly read?: StateView;
  readonly write?: StateAccess;
  readonly producers?: ExecutionContext["producers"];
  readonly proposeProducers?: ExecutionContext["proposeProducers"] | undefined;
  readonly scheduler?: ExecutionContext["scheduler"];
  readonly transactionId?: ExecutionContext["transactionId"];
  readonly runningCall?: ExecutionContext["runningCall"];
  readonly piece?: ExecutionContext["piece"];
  readonly savepoint?: ExecutionContext["savepoint"];
  readonly isDryRun?: boolean | undefined;
  /** Null if the chain continues no other one; absent if the file cannot ask. */
  readonly recovery?: ExecutionContext["recovery"] | null;
  /** Version of the chain's protocol rules; set in transactions and migrations. */
  readonly rules?: number;
  readonly query?: QueryContext;
  /** The current time for the check that admits a transaction to the mempool, in ms since the epoch. */
  readonly now?: number | undefined;
  /** Whether the node decodes the rows of a range on request. */
  readonly hasPages?: boolean;
  /** The payload of a transaction or a check, if the node examines it on request. */
  readonly examined?: ExaminedPayload | undefined;
}

interface ExaminedPayload {
  readonly text: string;
  readonly elements: number;
}

/** Returns undefined if the runtime needs few steps to examine a payload itself. This choice belongs to rules 9. */
export function offerExamination(payload: Uint8Array, text: string): ExaminedPayload | undefined {
  const { elementsMin, bytesPerElementMax } = EXAMINED_PAYLOAD;
  const elements = countJsonElements(payload);
  return elements >= elementsMin && payload.length <= bytesPerElementMax * elements ? { text, elements } : undefined;
}

/** Parses JSON from an application. It is nested at most 100 deep, and its numbers are finite. Throws Stopped. */
export function parseGuestJson(text: string, extraLevels = 0): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw createRuntimeFaultError("the application has given text that is not JSON");
  }
  if (findNonJsonValueAt(value, -extraLevels) !== undefined)
    throw createRuntimeFaultError("the application has given JSON that cannot be kept");
  return value;
}

/**
 * Creates the host functions for one call of an application.
 * @param charge charges steps for work of the host
 * @param print receives the lines of `console`
 */
export function createHostFunctions(
  reach: CallCapabilities,
  charge: (steps: number) => void,
  print?: (line: string) => void,
  countSteps?: () => number,
): Host {
  const hasPieces = (reach.rules ?? 0) >= PIECE_RULES;
  const hasHistoryRoom = (reach.rules ?? 0) >= HISTORY_ROOM_RULES;
  let [lines, bytes] = [0, 0];
  const writes = (length: number): void => {
    if ((bytes += ENTRY_BYTES + length) > WRITTEN_MAX_BYTES)
      throw createMemoryLimitError(WRITTEN_MAX_BYTES, "are written");
  };
  const need = <N extends keyof CallCapabilities>(name: N, by: HostFunction): NonNullable<CallCapabilities[N]> => {
    const found = reach[name];
    if (found === undefined) throw createRuntimeFaultError(`the application may not call ${by} here`);
    return found;
  };
  return (name, first, second) => {
    switch (name) {
      case "get":
        return need("read", name).get(requireStateKey(first));
      case "put": {
        const isHistory = hasHistoryRoom && HISTORY_KEY_PATTERN.test(first);
        writes(first.length + second.length);
        need("write", name).put(requireStorableKey(first, hasPieces), encodeGuestValue(second, isHistory));
        return undefined;
      }
      case "delete":
        writes(first.length);
        need("write", name).delete(requireStorableKey(first, hasPieces));
        return undefined;
      case "range":
        return readStateRange(need("read", name), parseGuestJson(first), charge, reach.hasPages);
      case "fact":
        if (first === "now" && reach.now !== undefined) return String(reach.now);
        if (first === "height" || first === "time" || first === "now") return String(need("query", name)[first]);
        if (first === "transaction") return need("transactionId", name)();
        if (hasPieces && first === "scheduler") return String(reach.scheduler !== undefined);
        if (hasPieces && first === "call") return JSON.stringify(reach.runningCall ?? null);
        if (hasPieces && first === "admit") return String(need("piece", name).admit(countSteps?.()));
        if (hasPieces && first === "label") {
          need("piece", name).label(second);
          return undefined;
        }
        if (hasPieces && first === "savepoint") return String(need("savepoint", name).set(countSteps?.()));
        if (hasPieces && first === "rollBack") {
          need("savepoint", name).rollBack();
          return undefined;
        }
        // A host function of its own would change every image, and with it the steps of old blocks.
        if (first === "signature" && (reach.rules ?? 0) >= SIGNATURE_RULES) {
          charge(SIGNATURE_STEPS);
          return String(verifyGuestSignature(second));
        }
        if (reach.examined && first === "isJson") {
          charge(reach.examined.text.length);
          return String(isSimpleJson(reach.examined.text, DEPTH_MAX));
        }
        if (reach.examined && !reach.write && first === "hasUniqueNames") {
          charge(reach.examined.text.length + ELEMENT_STEPS * reach.examined.elements);
          return String(hasUniqueNames(reach.examined.text));
        }
        if (reach.recovery !== undefined && first === "recovery") return JSON.stringify(reach.recovery);
        if (reach.isDryRun && first === "dryRun") return "true";
        return stringifyProducers(need("producers", name));
      case "propose":
        charge(PROPOSAL_STEPS);
        return JSON.stringify(need("proposeProducers", name)(parseProducerKeys(parseGuestJson(first))));
      case "schedule":
        charge(SCHEDULE_STEPS + first.length + second.length);
        return applyScheduleRequest(need("scheduler", name), first, second, hasPieces);
      case "hash":
        charge(HASH_STEPS + first.length + second.length);
        return hashGuestData(first, second);
      case "log":
        for (const line of first.split("\n", LOG_LINES_MAX))
          if (lines++ < LOG_LINES_MAX) print?.(toPrintable(line.slice(0, LOG_LINE_LENGTH_MAX)));
        return undefined;
      case "refuse":
        throw createNondeterminismError(first === "Date.now()" ? first : "Math.random()");
    }
  };
}

/**
 * Schedules, retries or cancels a call for the application.
 * @param call to schedule: JSON of the time and options, a line break and the payload; to retry: `retry`; to cancel:
 * empty
 */
function applyScheduleRequest(scheduler: Scheduler, key: string, call: string, hasPieces: boolean): string {
  if (call === "") return String(scheduler.cancel(key));
  if (hasPieces && call === "retry") return JSON.stringify(scheduler.retry(key));
  const end = call.indexOf("\n");
  const { at, steps, party, kind, repeats } = Object(parseGuestJson(call.slice(0, end))) as Readonly<
    Record<string, unknown>
  >;
  if (typeof at !== "number" || typeof (steps ?? 0) !== "number" || typeof (party ?? "") !== "string")
    throw createRuntimeFaultError("a call has a time, and may have a number of steps and the name of a party");
  // The scheduler validates `kind` itself.
  const terms = { steps: steps ?? undefined, party: party ?? undefined, kind, repeats } as CallTerms;
  return JSON.stringify(scheduler.schedule(key, at, call.slice(end + 1), terms) ?? null);
}

function hasUniqueNames(text: string): boolean {
  try {
    parseJsonText(text);
    return true;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RepeatedName) return false;
    throw error;
  }
}

function verifyGuestSignature(claim: string): boolean {
  const [, key, digest = "", signature = ""] = SIGNATURE_CLAIM_PATTERN.exec(claim) ?? [];
  if (key === undefined) throw createRuntimeFaultError("a key, a digest and a signature are 256 hex digits");
  return verifySignature({ key, digest: fromTrustedHex(digest), signature: fromTrustedHex(signature) });
}

function requireBinaryString(text: string): string {
  for (let i = 0; i < text.length; i++)
    if (text.charCodeAt(i) > 0xff) throw createRuntimeFaultError("a binary string consists of bytes");
  return text;
}

function requireStateKey(value: unknown): string {
  if (typeof value === "string" && value.length <= KEY_MAX_BYTES) return requireBinaryString(value);
  throw createRuntimeFaultError(`a key of the state is text of at most ${KEY_MAX_BYTES} bytes`);
}

/**
 * Rejects keys that no collection can have, because routes, clients and tools must be able to decode every stored key.
 */
function requireStorableKey(value: string, hasPieces: boolean): string {
  if (value.length <= KEY_MAX_BYTES && SIMPLE_KEY_PATTERN.test(value)) return value;
  const key = requireStateKey(value);
  if (hasPieces && PROGRESS_KEY_PATTERN.test(key)) return key;
  const [start, ofIndex] = KEY_PREFIX_PATTERN.exec(key) ?? [];
  const rest = key.slice(start?.length);
  const isValid = start === undefined ? key === VERSION_KEY : rest === "" ? ofIndex !== undefined : isEncodedKey(rest);
  if (!isValid) throw createRuntimeFaultError("no collection has such a key");
  return key;
}

function encodeGuestValue(text: string, isHistory: boolean): Uint8Array {
  const { bytes, levels } = isHistory ? HEADROOM.history : HEADROOM.none;
  const value = writeSlabs.encodeUtf8(text);
  if (value.length > VALUE_MAX_BYTES + bytes) throw createMemoryLimitError(VALUE_MAX_BYTES, "in a value");
  if (!SIMPLE_VALUE_PATTERN.test(text)) parseGuestJson(text, levels);
  return value;
}

/**
 * Reads a range of the state for the application.
 * @param asked `[start, end, limit, reverse]`; to ask for a page, also the members of a `PageForm`
 * @returns JSON of a page, or of a list in which keys and values alternate
 */
function readStateRange(state: StateView, asked: unknown, charge: (steps: number) => void, hasPages = false): string {
  const [start, end, limit, reverse, ...form] = Array.isArray(asked) ? (asked as unknown[]) : [];
  if (typeof limit !== "number" || !Number.isInteger(limit) || limit < 1 || limit > RANGE_MAX)
    throw createRuntimeFaultError(`a range has 1 to ${RANGE_MAX} entries`);
  const rows = state.range(
    requireStateKey(start),
    end === null ? undefined : requireStateKey(end),
    limit,
    reverse === true,
  );
  const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  charge(HOST_CALL_STEPS * rows.length + bytes);
  // Check the size before decoding, because trusted code may have stored values beyond V8's maximum string length.
  if (bytes > MEMORY_BYTES) throw createMemoryLimitError();
  const page = hasPages && form.length > 0 && bytes <= PAGE_MAX_BYTES ? decodePage(rows, form, charge) : undefined;
  return page ?? JSON.stringify(rows.flatMap(({ key, value }) => [key, fromUtf8(value) ?? ""]));
}

function decodePage(
  rows: readonly Row[],
  form: readonly unknown[],
  charge: (steps: number) => void,
): string | undefined {
  const [keyOffset, hasValues, indexLength] = form;
  if (!isLength(keyOffset) || typeof hasValues !== "boolean" || !isLength(indexLength))
    throw createRuntimeFaultError("the form of a page is a length, a boolean and a length");
  for (const { key, value } of rows) {
    if (keyOffset > 0) charge(countKeySteps(key.slice(keyOffset)));
    if (hasValues && indexLength === 0) charge(ELEMENT_STEPS * countJsonElements(value));
  }
  return encodeRowPage(rows, { keyOffset, hasValues, indexLength });
}

function countKeySteps(encoded: string): number {
  const texts = /[\x80-\xff]/.test(encoded) ? encoded.split(TEXT_TAG).length - 1 : 0;
  return KEY_STEPS.byte * encoded.length + KEY_STEPS.text * texts;
}

function isLength(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0;
}

/** Serializes a producer set with a fixed field order, because the steps for parsing it depend on the text. */
function stringifyProducers(set: ExecutionContext["producers"]): string {
  const { producers, versions, engine, code, hash } = set;
  const { rules, application } = versions;
  return JSON.stringify({ producers, versions: { rules, application }, engine, private: set.private, code, hash });
}

function parseProducerKeys(value: unknown): string[] {
  const isKey = (key: unknown): key is string => typeof key === "string" && key.length === 64 && !!fromHex(key);
  if (Array.isArray(value) && value.length <= 2 * PRODUCERS_MAX && value.every(isKey)) return value;
  throw createRuntimeFaultError("producers are a list of public keys, each of 64 hex digits");
}

/**
 * Computes SHA-256 or HMAC-SHA256 for the application.
 * @param data `t` and text, or `b` and a binary string
 * @param salt hex; empty for a plain SHA-256
 */
function hashGuestData(data: string, salt: string): string {
  const key = fromHex(salt);
  if (key === undefined) throw createRuntimeFaultError("a salt consists of hex digits");
  const content = data.startsWith("b") ? fromBinaryString(requireBinaryString(data.slice(1))) : data.slice(1);
  return (salt === "" ? createHash("sha256") : createHmac("sha256", key)).update(content).digest("hex");
}
