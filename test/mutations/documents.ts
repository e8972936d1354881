/** Deliberate faults in the protocol of private documents (docs/design/network.md, "Documents"). */
import type { MutationSpec } from "./runner.ts";

const SCENARIOS = { tag: "documents", tests: ["test/sim/scenarios/network/documents.test.ts"] };
const HOLDER = { ...SCENARIOS, file: "consensus/documents/documentStorageManager.ts" };
const FETCHER = { ...SCENARIOS, file: "consensus/documents/fetcher.ts" };
const EXCHANGE = { ...SCENARIOS, file: "consensus/documents/exchange.ts" };

export const DOCUMENT_PROTOCOL: readonly MutationSpec[] = [
  {
    ...HOLDER,
    name: "any node may ask for a document in a recipient's name",
    find: " || !this.readState().listNodes(organisation).includes(asker)",
    replace: "",
  },
  {
    ...HOLDER,
    name: "any organisation may ask for a document",
    find: "each.organisation === organisation",
    replace: "true",
  },
  {
    ...EXCHANGE,
    name: "a request for a document needs no valid signature",
    find: "!options.verify({ key: query.asker, digest, signature })",
    replace: "false",
  },
  {
    ...HOLDER,
    name: "a node holds documents without its operator's consent",
    find: 'this.options.organisations.includes("*")',
    replace: "true",
  },
  { ...HOLDER, name: "a holder ignores an erasure", find: "erased.push(id);", replace: "void id;" },
  {
    ...HOLDER,
    name: "a node erases nothing after it has stopped holding",
    find: ", ...this.options.index.readCursors().keys()",
    replace: "",
  },
  {
    ...HOLDER,
    name: "a node that has stopped holding deletes live documents",
    find: "if (record?.erased === true) erased.push(id);",
    replace: "if (this.findAccessibleDocument(id) === undefined) erased.push(id);",
  },
  {
    ...HOLDER,
    name: "a restored node serves documents before it has caught up",
    find: 'this.#phase !== "caughtUp" || ',
    replace: "",
  },
  {
    ...FETCHER,
    name: "a piece of an erased document is stored",
    find: "if (!this.#isWanted(transfer)) return this.#deferTransfer(transfer);",
    replace: "",
  },
  {
    ...FETCHER,
    name: "a piece of a document is not verified",
    find: "isValidFileChunk(file, number, data, transfer.list)",
    replace: "true",
  },
  {
    ...FETCHER,
    name: "a request for a document always takes the same path",
    find: "round % PIECE_ROUNDS.atFirst > 0",
    replace: "false",
  },
  {
    ...FETCHER,
    name: "a file that nobody delivers puts another one over quota",
    find: ".filter(({ source }) => source !== undefined)",
    replace: "",
  },
  {
    ...FETCHER,
    name: "no quota binds a sender of documents",
    find: "this.#storage.holdsFor.includes(file.payer)",
    replace: "true",
  },
  {
    ...EXCHANGE,
    name: "requests for a silent node take the places of all others",
    find: " && open.to === to",
    replace: "",
  },
  {
    ...EXCHANGE,
    name: "a slow path to a holder is kept",
    find: "question.isDetour || isSlow",
    replace: "question.isDetour",
  },
  {
    ...FETCHER,
    name: "the first try of a file waits for every silent node",
    find: "isLate || ",
    replace: "",
  },
  { ...FETCHER, name: "every new file of a stalling payer waits for its nodes", find: "isStalling || ", replace: "" },
  {
    ...FETCHER,
    name: "any refusal shows that a holder lacks a file",
    find: " && this.#exchange.isSignedBy(source, answer)",
    replace: "",
  },
  {
    ...SCENARIOS,
    file: "consensus/peers/peerWorkLimiter.ts",
    name: "a large document begins with a burst",
    find: "const DOCUMENT_BURST_MS = ",
    replace: "const DOCUMENT_BURST_MS = 200 + ",
  },
  {
    ...HOLDER,
    name: "a node confirms an erasure before it has deleted",
    find: " && !this.options.index.hasAnyFileOfDocument(id)",
    replace: "",
  },
  {
    ...FETCHER,
    name: "a fetched file overfills the disk",
    find: "!index.hasSpace(countBytes(files))",
    replace: "false",
  },
  {
    ...SCENARIOS,
    file: "consensus/documents/uploadRetention.ts",
    name: "an upload expires before its request",
    find: "!named.has(upload)",
    replace: "true",
  },
  { ...HOLDER, name: "a node confirms a copy without the body", find: "isHeld(0) && ", replace: "" },
];
