import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";
import { CHANGE_REFUSALS } from "../../chain/producers/producerChange.ts";
import { CODES } from "../../src/api/codes.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
/** Files whose codes are plain strings, or unions that `src/api` may not import. */
const SOURCES = [
  "src/{application,runtime,accounts,kv,http}/**/*.ts",
  "chain/execution/{execution,executionBudget,failureReceipt}.ts",
  "consensus/mempool/*.ts",
  "src/client/{errors,documents/errors,light/errors,light/expectedSubject,sealed/index}.ts",
  "src/node/{apiImplementation,outcomeWaiters,pendingSubmissions}.ts",
];
const CODE =
  /(?:\b(?:code:|refused:|(?:refuse|fail)\w*\(|formatInvalidLine\(|TransactionFailed\()\s*|\| |Code = )"([A-Z][A-Z_]+)"/gm;
const KNOWN = new Set(CODES.flatMap(({ codes }) => Object.keys(codes)));

test("The table has every code of refused or failed transactions and queries, and of the clients", () => {
  const sources = findFiles(SOURCES).map((file) => readFileSync(join(REPOSITORY, file), "utf8"));
  const withoutComments = sources.map((text) => text.replaceAll(/^ +\*.*$/gm, ""));
  const used = withoutComments.flatMap((text) => [...text.matchAll(CODE)].map(([, code]) => code));
  expect(used).toEqual(expect.arrayContaining(["NOT_SIGNED", "TOO_DEEP", "KV_TOO_LARGE", "BATCH_CUT_SHORT", "FORKED"]));
  // The hooks that load an application report a missing module by the code of Node.js.
  expect(
    [...used.filter((code) => code !== "ERR_MODULE_NOT_FOUND"), ...Object.keys(CHANGE_REFUSALS)].filter(
      (code) => !KNOWN.has(code),
    ),
  ).toEqual([]);
});

test("The table has every code of invalid blocks, and of the exported functions that embed a node", () => {
  const files = [
    "chain/{blockNode,forkDatabase,headerRules}.ts",
    "consensus/{leading/headerRules,bft/headerRule,bft/safetyRules}.ts",
    "src/directory/{config,nodeDirectory,genesisFile,keys}.ts",
    "src/node/startTypes.ts",
  ];
  const sources = findFiles(files).map((file) => readFileSync(join(REPOSITORY, file), "utf8"));
  const used = sources.flatMap((text) =>
    [...text.matchAll(/"(?!CAIRN_|E[A-Z]+")([A-Z][A-Z_]{2,})"/g)].map(([, code]) => code),
  );
  expect(used).toEqual(expect.arrayContaining(["HISTORY_ROOT", "ENTRY_MISSING", "KEY_LOCKED", "DUPLICATE_IDENTITY"]));
  // The rule for headers reports an invalid certificate as PROOF_INVALID.
  expect(used.filter((code) => !KNOWN.has(code))).toEqual(["CERTIFICATE_INVALID"]);
});
