/**
 * Reads the collections of `documents()` and `accounts()` from a raw state. Any application can write collections of these
 * names, so every value is checked before a node acts on it.
 */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import {
  BODY_MAX_BYTES,
  type DocumentRecord,
  type DocumentState,
  isDocumentId,
  NODES_MAX,
  type PendingOperation,
  type PendingOperationPage,
  RECIPIENTS_MAX,
  RENEWALS_MAX,
} from "../../../chain/documents/records.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { FAILED_CALL_KEYS } from "../../../chain/execution/failedCalls.ts";
import { QUEUE_KEYS } from "../../../chain/execution/schedule.ts";
import { AUTHOR_NAMES } from "../authorNames.ts";
import { toCollectionPrefix } from "../collection.ts";
import { JOB_RECORD_PREFIX } from "../jobs/jobRecords.ts";
import { decodeKey, encodeKey, type Key } from "../key.ts";

/** Maximum number of files in a record: the body, and a key file and its renewals for each recipient. */
const FILES_MAX = 1 + RECIPIENTS_MAX * (1 + RENEWALS_MAX);
/** Maximum number of organisations listed. It exceeds the number that the accounts extension allows. */
const ORGANISATIONS_MAX = 256;

/** Number of pending operations that are read at once. The input of each can have tens of kilobytes. */
const PENDING_PAGE_ROWS = 64;
const REQUEST_INPUTS_PREFIX = toCollectionPrefix("requestInputs");
/** The ranges of state keys that hold the inputs of pending operations, in ascending order. */
const PENDING_RANGES = [
  { kind: "call", ...QUEUE_KEYS },
  { kind: "call", ...FAILED_CALL_KEYS },
  { kind: "job", start: JOB_RECORD_PREFIX, end: `${JOB_RECORD_PREFIX}\xff` },
  { kind: "request", start: REQUEST_INPUTS_PREFIX, end: `${REQUEST_INPUTS_PREFIX}\xff` },
] as const;

type Fields = Readonly<Record<string, unknown>>;

export function readDocumentState(view: StateView): DocumentState {
  const read = (collection: string, key: Key): Fields => parseFields(view.get(toStateKey(collection, key)));
  const isPresent = (name: unknown): name is string =>
    isOrganisationName(name) && view.get(toStateKey("organisations", name)) !== undefined;
  const findLastNodes = (organisation: string): string[] | undefined => {
    const { nodes } = read("documentNodes", organisation);
    return isBoundedList(nodes, NODES_MAX) ? nodes.filter(isHash) : undefined;
  };
  return {
    findRecord(id) {
      const record: unknown = isDocumentId(id) && read("documentRecords", id);
      return isDocumentRecord(record) ? record : undefined;
    },
    listChanges: (organisation, after, limit) =>
      isOrganisationName(organisation) ? listDocumentChanges(view, organisation, after, limit) : [],
    readLastChange() {
      const { last } = read("documentCounters", "change");
      return isCount(last) ? last : 0;
    },
    listOrganisations() {
      const prefix = toCollectionPrefix("organisations");
      const rows = view.range(prefix, `${prefix}\xff`, ORGANISATIONS_MAX);
      return rows.map(({ key }) => parseKey(key)).filter(isOrganisationName);
    },
    listNodes: (organisation) => (isPresent(organisation) && findLastNodes(organisation)) || [],
    findLastNodes,
    listPendingOperations: (cursor, blockTime) => listPendingOperations(view, cursor, blockTime),
    findOrganisation(accountKey, now) {
      const name = isHash(accountKey) && read(AUTHOR_NAMES, accountKey)["name"];
      if (typeof name !== "string" || !/^[a-z0-9/-]{1,81}$/.test(name)) return undefined;
      const { keys, organisation, logins, loginService } = read("namedAccounts", name);
      if (!isPresent(organisation)) return undefined;
      if (Array.isArray(keys) && keys.includes(accountKey)) return organisation;
      const service = toFields(read("organisations", organisation)["loginService"])["key"];
      if (!isHash(service) || service !== loginService || !Array.isArray(logins)) return undefined;
      const isValid = ({ key, expiresAt }: Fields): boolean =>
        key === accountKey && isCount(expiresAt) && now < expiresAt;
      return logins.map(toFields).some(isValid) ? organisation : undefined;
    },
  };
}

/**
 * Lists an organisation's document changes after a cursor. A row without a valid id gets an empty id, so that the
 * cursor still advances.
 */
function listDocumentChanges(
  view: StateView,
  name: string,
  after: number,
  limit: number,
): { change: number; id: string }[] {
  const toKey = (change: number): string => toStateKey("documentChanges", [name, change]);
  return view.range(toKey(after + 1), toKey(Number.MAX_SAFE_INTEGER), limit).flatMap(({ key, value }) => {
    const parts = parseKey(key);
    const change = isBoundedList(parts, 2) && parts[1];
    const { id } = parseFields(value);
    return isCount(change) ? [{ change, id: isDocumentId(id) ? id : "" }] : [];
  });
}

interface AwaitedFile {
  readonly id: string;
  /** The organisation that has uploaded the file. */
  readonly by: string;
  /** Undefined if an input has only the id of the document. */
  readonly root?: string;
}

/** Lists the files that the inputs of pending operations name by references, grants and ids. */
export function* listAwaitedFiles(view: StateView, blockTime: number): Generator<AwaitedFile, void, undefined> {
  for (let cursor: string | undefined = ""; cursor !== undefined;) {
    const page = listPendingOperations(view, cursor, blockTime);
    for (const { value } of page.entries) {
      const { payload, input } = parseFields(value);
      yield* listFilesInInput(typeof payload === "string" ? parseFields(utf8(payload)) : input);
    }
    cursor = page.next;
  }
}

function* listFilesInInput(input: unknown): Generator<AwaitedFile, void, undefined> {
  const values = [input];
  for (const value of values) {
    if (isDocumentId(value)) yield { id: value, by: value.slice(0, value.lastIndexOf("-")) };
    const { document, id = document, by, body, key } = toFields(value);
    for (const { root } of [body, key].map(toFields))
      if (isDocumentId(id) && isOrganisationName(by) && isHash(root)) yield { id, by, root };
    for (const member of Object.values(toFields(value))) values.push(member);
  }
}

interface StoredOperationPage extends PendingOperationPage {
  readonly entries: readonly (PendingOperationPage["entries"][number] & { readonly value: Uint8Array })[];
}

function listPendingOperations(view: StateView, cursor: string, blockTime: number): StoredOperationPage {
  const range = PENDING_RANGES.find(({ end }) => cursor < end);
  if (range === undefined) return { entries: [], next: undefined };
  const { kind, start, end } = range;
  const rows = view.range(cursor > start ? cursor : start, end, PENDING_PAGE_ROWS);
  const entries = rows.flatMap(({ key, value }) => {
    const hashes = fromUtf8(value)?.match(/[0-9a-f]{64}/g);
    if (!hashes) return [];
    const operation =
      kind === "request"
        ? findWaitingRequest(view, parseKey(key), blockTime)
        : { kind, name: String(parseFields(value)[kind === "call" ? "key" : "name"]) };
    return operation === undefined ? [] : { operation, hashes, value };
  });
  const last = rows[PENDING_PAGE_ROWS - 1];
  return { entries, next: last === undefined ? end : `${last.key}\0` };
}

/** Finds a request unless its time is over. The input of an expired request can stay in the state for long. */
function findWaitingRequest(view: StateView, name: unknown, blockTime: number): PendingOperation | undefined {
  if (typeof name !== "string") return undefined;
  const { expiresAt, parties } = parseFields(view.get(toStateKey("operationRequests", name)));
  if (!isCount(expiresAt) || expiresAt <= blockTime || !Array.isArray(parties)) return undefined;
  const organisations = parties.flatMap((party) => toFields(party)["organisations"]);
  return { kind: "request", name, parties: organisations.filter(isOrganisationName) };
}

export function toStateKey(collection: string, key: Key): string {
  return toCollectionPrefix(collection) + encodeKey(key);
}

function parseKey(stateKey: string): unknown {
  try {
    return decodeKey(stateKey.slice(stateKey.indexOf("\0") + 1));
  } catch {
    return undefined;
  }
}

function parseFields(value: Uint8Array | undefined): Fields {
  try {
    return toFields(value && JSON.parse(fromUtf8(value) ?? ""));
  } catch {
    return {};
  }
}

function toFields(value: unknown): Fields {
  return typeof value === "object" && value !== null ? (value as Fields) : {};
}

function isDocumentRecord(value: unknown): value is DocumentRecord {
  const { by, about, hash, size, files, recipients, change, erased } = toFields(value);
  if (!isOrganisationName(by) || typeof about !== "string" || !isHash(hash) || !isCount(size) || !isCount(change))
    return false;
  if (!isBoundedList(files, FILES_MAX) || !isBoundedList(recipients, RECIPIENTS_MAX)) return false;
  const isRecipient = ({ organisation, file }: Fields): boolean =>
    isOrganisationName(organisation) && isCount(file) && (erased === true || file < files.length);
  if (!recipients.map(toFields).every(isRecipient)) return false;
  return erased === undefined ? files.map(toFields).every(isFileReference) : erased === true && files.length === 0;
}

function isFileReference({ root, bytes, by }: Fields): boolean {
  return isHash(root) && isCount(bytes) && bytes > 0 && bytes <= BODY_MAX_BYTES && isOrganisationName(by);
}

function isBoundedList(value: unknown, lengthMax: number): value is readonly unknown[] {
  return Array.isArray(value) && value.length <= lengthMax;
}

function isOrganisationName(value: unknown): value is string {
  return typeof value === "string" && /^[a-z0-9][a-z0-9-]{0,39}$/.test(value);
}

function isHash(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f]{64}$/.test(value);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
