/** Deliberate faults in how a node stores, serves and backs up private documents. */
import type { MutationSpec } from "../runner.ts";

const STORE = { file: "src/storage/documents/documentStore.ts", tests: ["test/node/documents/store.test.ts"] };
const SERVICE = { file: "src/node/documents/documentService.ts", tests: ["test/node/documents/routes.test.ts"] };
const BACKUP = { file: "src/backup/backupDocuments.ts", tests: ["test/node/documents/backup.test.ts"] };

export const DOCUMENT_STORE: readonly MutationSpec[] = [
  { ...STORE, name: "an erasure leaves a document's uploads", find: "await this.#uploads.drop(id);", replace: "" },
  {
    file: "consensus/replica/documents/uploadRetention.ts",
    tests: ["test/node/documents/uploads.test.ts"],
    name: "a node that is behind expires uploads",
    find: "if (!view.isCurrent) return [];",
    replace: "",
  },
  {
    ...STORE,
    name: "an erased document that is copied back stays",
    find: "await this.#files.erase(entry.id);",
    replace: "return;",
  },
  {
    ...BACKUP,
    name: "a restore takes a document that has a tombstone",
    file: "src/backup/checkDocuments.ts",
    find: "files.hasTombstone(id)",
    replace: "false",
  },
  {
    ...SERVICE,
    name: "any account reads a document",
    find: "if (organisation !== undefined) requireRecipient(record, organisation);",
    replace: "",
  },
  {
    ...SERVICE,
    name: "a node that is behind serves documents",
    find: "if (!view.isCurrent) throw",
    replace: "if (false) throw",
  },
  {
    ...SERVICE,
    name: "any account reads an upload",
    find: "parseSenderFromDocumentId(id) !== organisation ||",
    replace: "",
  },
  { ...SERVICE, name: "a download outlasts an erasure", find: ".finally(requireFile)", replace: "" },
  {
    ...BACKUP,
    name: "a backup passes a file that it could not copy",
    find: "if (failures.size > 0 || hasSkipped)",
    replace: "if (hasSkipped)",
  },
].map((mutation) => ({ tag: "documents", ...mutation }));
