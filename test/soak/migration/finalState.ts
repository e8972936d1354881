/** Compares every certificate and every row of its indexes in a stopped node with what version 2 must have. */
import { isDeepStrictEqual } from "node:util";
import { toIndexPrefix } from "../../../src/application/indexes.ts";
import { decodeJson } from "../../../src/application/json.ts";
import { decodeKey, encodeKey } from "../../../src/application/key.ts";
import { StateReader, toCoreStateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { NEW_TITLE, type Write } from "./issuers.ts";
import { describeCertificate } from "./registry.ts";

const COLLECTION = "certificates";
const ENTRY_PREFIX = `${COLLECTION}\0`;
/** The indexes with their fields. */
const INDEXES = Object.entries({ issuedAt: "issuedAt", document: "documentHash", expiresAt: "expiresAt" });
const PAGE_ROWS = 10_000;
const FAULTS_MAX = 10;

type State = ReturnType<typeof toCoreStateReader>;

/** @param entries number of certificates in the first state */
export function checkFinalState(dir: string, entries: number, writes: readonly Write[]): string[] {
  const reader = StateReader.open(dir);
  try {
    return findFaults(toCoreStateReader(reader), entries, writes).take(FAULTS_MAX).toArray();
  } finally {
    reader.close();
  }
}

function* findFaults(state: State, entries: number, writes: readonly Write[]): Generator<string> {
  const listAcknowledged = (kind: Write["kind"]) =>
    new Set(writes.filter((each) => each.kind === kind && each.failure === undefined).map(({ number }) => number));
  const [missing, suspended] = [listAcknowledged("issue"), listAcknowledged("suspend")];
  const found = { old: 0, all: 0, otherRows: 0 };
  for (const { key, value } of readRows(state)) {
    if (!key.startsWith(ENTRY_PREFIX)) {
      if (key.includes(COLLECTION)) found.otherRows++;
      continue;
    }
    const encoded = key.slice(ENTRY_PREFIX.length);
    const number = Number(String(decodeKey(encoded)).split("-")[1]);
    const { id, stored } = describeCertificate(number);
    const certificate = Object(decodeJson(value));
    const kind = stored.title.startsWith("Inspection") ? "inspection" : "diploma";
    const expected = { ...stored, kind, suspended: suspended.has(number) };
    if (number < entries) found.old++;
    else Object.assign(expected, { title: NEW_TITLE, kind: "diploma", issuedAt: certificate.issuedAt });
    found.all++;
    missing.delete(number);
    if (!isDeepStrictEqual(certificate, expected))
      yield `${id} is ${JSON.stringify(certificate)}, not ${JSON.stringify(expected)}`;
    for (const [index, field] of INDEXES)
      if (state.get(toIndexPrefix(COLLECTION, index) + encodeKey(expected[field]) + encoded) === undefined)
        yield `the index ${index} lacks ${id}`;
  }
  if (found.old !== entries) yield `${found.old} of the first ${entries} certificates are left`;
  if (missing.size > 0) yield `${missing.size} acknowledged certificates are missing`;
  if (found.otherRows !== INDEXES.length * found.all)
    yield `${found.all} certificates have ${found.otherRows} rows in ${INDEXES.length} indexes`;
}

export function* readRows(state: State) {
  let rows = state.range("", undefined, PAGE_ROWS, false);
  for (; rows.length > 0; rows = state.range(`${rows.at(-1).key}\0`, undefined, PAGE_ROWS, false)) yield* rows;
}
