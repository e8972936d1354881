/**
 * `JSON.parse` rounds numbers and drops repeated names without a word. JSON that a user writes therefore goes through
 * `parseStrictJson` or `parseJsonFile`. This test lists the files that parse in another way, by what they read.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";

const REPOSITORY = join(import.meta.dirname, "../..");
const LENIENT_READER = /\bJSON\.parse\b|\b(?:parseJson|parseJsonText|decodeJson)\(|(?<!\bz)\.json\(\)/;

const LENIENT_FILES = {
  "They are the readers themselves.": ["application/{parseJson,json}.ts", "system/textFile.ts"],
  "The rules of a chain fix how its genesis, payloads and state are read.": [
    "application/{definition,documents,history,jobs,upgrading}/*.ts",
    "application/legacy/formCheck.ts",
    "runtime/{guest,isolation}/*.ts",
    "application/{authorNames,definition/execution,displayJson,scheduling,shortcuts,storedInputs,unknownFields}.ts",
    "node/trial/{fieldSurvey,lostData,lostJobs,migrationProbe,pastValues,pendingWorkChecks,trialState,valueVariants}.ts",
    "node/trial/endingDifferences.ts",
    "accounts/chains/verifier.ts",
    "client/submit/keyedOperations.ts",
    "directory/genesisFile.ts",
    "node/{reads/dryRun,queries/outcomeQueries}.ts",
  ],
  "Modules and their manifests are read as Node.js reads them.": ["runtime/packing/*.ts"],
  "The parsed value is checked against a hash.": ["client/sealed/index.ts"],
  "They read the responses of a node.": [
    "cli/download.ts",
    "client/{request,stream}/*.ts",
    "client/{documents/documentNodePool,query/liveQueryGroup,submit/outcome,submit/transactionState,submit/uploadCheck}.ts",
    "devnet/{devnet,loadGenerator}.ts",
    "explorer/{nodeApi,verify}.ts",
  ],
  "They read text that Cairn has serialized.": [
    "accounts/v2/reservations.ts",
    "runtime/loading/packedFile.ts",
    "cli/setup/project.ts",
    "client/documents/bodyEncryption.ts",
    "follow/sqliteCollections.ts",
    "http/{applicationOpenApi,openapi,history/entryVersionReader,json/submitResultJson,live/sharedLiveQuery,routes/searchRoutes}.ts",
    "inspect/source/chainSource.ts",
    "node/release.ts",
    "snapshot/snapshotFile.ts",
    "storage/storedSnapshot.ts",
    "system/logging.ts",
  ],
};

test("Only the listed files parse JSON without the strict reader", () => {
  const listed = findFiles(Object.values(LENIENT_FILES).flatMap((patterns) => patterns.map((each) => `src/${each}`)));
  const lenient = findFiles("src/**/*.ts").filter((file) =>
    readFileSync(join(REPOSITORY, file), "utf8")
      .split("\n")
      .some((line) => !/^\s*(?:\/?\*|\/\/)/.test(line) && LENIENT_READER.test(line)),
  );
  expect(lenient).toContain("src/cli/download.ts");
  expect(
    lenient.filter((file) => !listed.includes(file)),
    "use parseStrictJson for text of users",
  ).toEqual([]);
});
