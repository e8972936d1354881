/** Faults by which a node would run or vote with other code than it may (docs/design/network.md, "Code"). */
import type { MutationSpec } from "./runner.ts";

const CONSENT = ["test/node/code/consent.test.ts"];
const RESULTS = ["test/e2e/applications/changedResults.test.ts"];
const PRELOADER = ["test/node/code/codePreloader.test.ts"];
const FETCHED = ["test/e2e/applications/fetchedCode.test.ts"];

export const CODE: readonly MutationSpec[] = [
  {
    tag: "U5",
    name: "trusted code is preloaded",
    file: "src/node/code/codePreloader.ts",
    find: "if (file.isIsolated) ",
    replace: "",
    tests: PRELOADER,
  },
  {
    tag: "U5",
    name: "a reopened proposal makes nodes load its code again",
    file: "src/node/code/codePreloader.ts",
    find: "if (this.#worker !== undefined) return;",
    replace: "if (this.#worker !== undefined) return; if (expected.length === 0) this.#attempted.clear();",
    tests: PRELOADER,
  },
  {
    tag: "U5",
    name: "one producer makes all nodes load its code",
    file: "consensus/gossip/openProposals.ts",
    find: "approvedBy.length > missing",
    replace: "approvedBy.length > 0",
    tests: ["test/consensus/gossip/openProposals.test.ts"],
  },
  {
    tag: "U5",
    name: "a producer votes with later code",
    file: "consensus/replica/replica.ts",
    find: "if (mayVote || isCurrent ||",
    replace: "if (",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "other code of the same version stands in for the named code",
    file: "src/directory/installedCode.ts",
    find: "each.version > version",
    replace: "each.version >= version",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "a follower goes on with a file that its chain does not name",
    file: "consensus/replica/replica.ts",
    find: "if (mayVote || isCurrent ||",
    replace: "if (mayVote ||",
    tests: RESULTS,
  },
  {
    tag: "U5",
    name: "the file of a withdrawn proposal stands in for the approved one",
    file: "src/directory/codeSources.ts",
    find: "named?.includes(code) ?? true",
    replace: "named !== null",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "an installed file runs although its hash has changed",
    file: "src/directory/codeFiles.ts",
    find: "packed.value.code !== code",
    replace: "false",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "a received file counts as installed",
    file: "src/directory/codeFiles.ts",
    find: 'received: join(CODE_FOLDER, "received")',
    replace: "received: CODE_FOLDER",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "received trusted code runs like isolated code",
    file: "src/directory/installedCode.ts",
    find: "file?.isIsolated === true ? file : undefined",
    replace: "file",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "a node installs the trusted code of its genesis by itself",
    file: "src/node/code/genesisCode.ts",
    find: 'packed.value.isIsolated ? "installed" : "received"',
    replace: '"installed"',
    tests: FETCHED,
  },
  {
    tag: "U5",
    name: "consent outlasts its proposal",
    file: "src/node/code/applicationCodeManager.ts",
    find: 'moveCode(dir, "received", code);',
    replace: "",
    tests: FETCHED,
  },
  {
    tag: "U5",
    name: "a trial begins for code that is not installed",
    file: "src/node/apiImplementation.ts",
    find: "code !== undefined && !parts.code.canRun(code)",
    replace: "false",
    tests: CONSENT,
  },
  {
    tag: "U5",
    name: "a file of a peer is stored whatever its hash",
    file: "consensus/gossip/codeExchange.ts",
    find: "sha256Hex(file) !== code",
    replace: "false",
    tests: ["test/consensus/gossip/codeExchange.test.ts"],
  },
];
