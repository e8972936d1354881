/**
 * Stores documents in the key-value application's state, with the same keys and values as `documents()`, so that
 * simulated nodes can use the production reader.
 */
import { fromBinaryString, fromUtf8, utf8 } from "../../../base/bytes.ts";
import type { DocumentRecord, DocumentState } from "../../../chain/documents/records.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { readDocumentState, toStateKey } from "../../../src/application/documents/documentState.ts";
import type { Key } from "../../../src/application/key.ts";
import { decodeKvValue, encodeKvPayload, readKvVersion, type Operation } from "../../../src/kv/kvPayload.ts";

export function readKvDocuments(view: StateView): DocumentState {
  return readDocumentState({
    get(key) {
      const stored = view.get(key);
      return stored && decodeKvValue(stored).value;
    },
    range: (...bounds) => view.range(...bounds).map(({ key, value }) => ({ key, value: decodeKvValue(value).value })),
  });
}

export function readIrreversibleDocuments(ledger: Ledger): DocumentState {
  return readKvDocuments(ledger.state.getStateAfter(ledger.irreversible.height));
}

/** Reads the irreversible request for a document, unless it has ended. The node's own reader has no part in this. */
export function findOpenRequest(
  ledger: Ledger,
  id: string,
): { readonly input: Omit<DocumentRecord, "change">; readonly expiresAt: number } | undefined {
  const [input, request] = ["requestInputs", "operationRequests"].map((collection) => {
    const stored = ledger.state.read(toStateKey(collection, id), "irreversible");
    return stored && (JSON.parse(fromUtf8(decodeKvValue(stored).value) ?? "") as object);
  });
  const open = input && ({ ...input, ...request } as ReturnType<typeof findOpenRequest>);
  return open !== undefined && open.expiresAt > ledger.irreversible.block.header.time ? open : undefined;
}

/**
 * Builds a transaction that edits documents. A compare-and-set makes it fail if another transaction has changed any
 * document since the state was read.
 */
export class DocumentEdit {
  readonly state: DocumentState;
  readonly #operations: Operation[] = [];
  readonly #version: number;
  #last: number;

  constructor(ledger: Ledger) {
    this.state = readIrreversibleDocuments(ledger);
    this.#last = this.state.readLastChange();
    const counter = ledger.state.read(toStateKey("documentCounters", "change"), "irreversible");
    this.#version = counter === undefined ? 0 : readKvVersion(counter);
  }

  setDocumentNodes(organisation: string, nodes: readonly string[]): void {
    this.#write("organisations", organisation, {});
    this.#write("documentNodes", organisation, { nodes });
  }

  removeOrganisation(name: string): void {
    this.#write("organisations", name, undefined);
  }

  /**
   * Writes a document's record, and an entry in each recipient's change log. Call at most once per document in one
   * edit.
   */
  setRecord(id: string, record: Omit<DocumentRecord, "change">): void {
    const before = this.state.findRecord(id);
    const change = ++this.#last;
    this.#write("documentRecords", id, { ...record, change });
    for (const { organisation } of record.recipients) {
      if (before !== undefined) this.#write("documentChanges", [organisation, before.change], undefined);
      this.#write("documentChanges", [organisation, change], { id });
    }
  }

  /** Adds a request for approvals, whose input is the record that it is to attach. */
  addRequest(id: string, input: Omit<DocumentRecord, "change">, expiresAt: number): void {
    this.#write("operationRequests", id, { status: "waiting", expiresAt, parties: [{ organisations: [input.by] }] });
    this.#write("requestInputs", id, { input });
  }

  endRequest(id: string): void {
    this.#write("operationRequests", id, { status: "ended" });
    this.#write("requestInputs", id, undefined);
  }

  erase(id: string): void {
    const record = this.state.findRecord(id);
    if (record !== undefined) this.setRecord(id, { ...record, files: [], erased: true });
  }

  encode(): Uint8Array {
    const key = fromBinaryString(toStateKey("documentCounters", "change"));
    const value = utf8(JSON.stringify({ last: this.#last }));
    return encodeKvPayload([
      { kind: "compareAndSet", key, expectedVersion: this.#version, value },
      ...this.#operations,
    ]);
  }

  #write(collection: string, name: Key, value: object | undefined): void {
    const key = fromBinaryString(toStateKey(collection, name));
    this.#operations.push(value ? { kind: "put", key, value: utf8(JSON.stringify(value)) } : { kind: "delete", key });
  }
}
