/** Deliberate faults in the library and the client of private documents. */
import type { MutationSpec } from "../runner.ts";

const LIBRARY = { file: "src/accounts/documents/changes.ts", tests: ["test/accounts/documents.test.ts"] };
const tests = ["test/client/documents.test.ts"];

export const DOCUMENT_CLIENT: readonly MutationSpec[] = [
  { ...LIBRARY, name: "any member erases a document", find: "!isRecipient(record, by)", replace: "false" },
  { ...LIBRARY, name: "a member attaches another's reference", find: "by !== terms.by || about", replace: "about" },
  {
    file: "src/client/documents/bodyEncryption.ts",
    tests,
    name: "an opened document is not compared with its hash",
    find: "!hash.matches(record)",
    replace: "false",
  },
  {
    file: "src/client/documents/keyFiles.ts",
    tests,
    name: "a key file serves for another document",
    find: '? identity : ""',
    replace: "? identity : identity",
  },
  {
    file: "src/client/documents/documentClient.ts",
    tests,
    name: "the client of documents fails over to a foreign node",
    find: "createOwnNodesCaller(client.caller, ownNodes)",
    replace: "client.caller",
  },
].map((mutation) => ({ tag: "documents", ...mutation }));
