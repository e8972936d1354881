/**
 * Finds the documents that a recovery has brought back: this node has erased them on the earlier chain, in blocks that
 * the recovered chain lacks.
 */
import { join } from "node:path";
import type { DocumentState } from "../../../chain/documents/records.ts";
import { DocumentFileIndex } from "../../storage/documents/documentFileIndex.ts";
import { STORED_SET_MAX, StoredSet } from "../../storage/documents/storedSet.ts";

export class RevivedDocuments {
  readonly #folder: string;
  readonly #ids: StoredSet;
  /** Number of the last change of documents with which the ids were compared. */
  #checkedChange: number | undefined;

  constructor(folder: string) {
    this.#folder = folder;
    this.#ids = new StoredSet(join(folder, "revived"));
  }

  /** The ids of the documents, and the file that lists them. */
  get facts(): { readonly ids: ReadonlySet<string>; readonly file: string } {
    return { ids: this.#ids.texts, file: this.#ids.file };
  }

  /** Saves the last erasures in the index of an earlier chain, before a store replaces it. Throws a system error. */
  saveErasuresOf(chainId: string): void {
    using index = new DocumentFileIndex(this.#folder, chainId, "read");
    this.#ids.add(index.listNewestErased(STORED_SET_MAX));
  }

  /** Forgets the documents that are erased or unknown in a state. Throws a system error. */
  compareWith(state: DocumentState): void {
    if (this.#ids.texts.size === 0 || this.#checkedChange === state.readLastChange()) return;
    this.#checkedChange = state.readLastChange();
    const isGone = (id: string): boolean => {
      const record = state.findRecord(id);
      return record === undefined || record.erased === true;
    };
    this.#ids.delete([...this.#ids.texts].filter(isGone));
  }
}
