/** Keeps the table "What Cairn deletes or replaces" of docs/design/storage.md complete. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const ROOT = join(import.meta.dirname, "../..");
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");
const DESTRUCTIVE =
  /(?<![#\w])(?:(?:rm|unlink|rename|writeFile)(?:Sync)?|writeAtomically|removeNow|removeCode)\(|DELETE FROM|DROP TABLE/;

/** The modules of `src` behind each row. */
const ROWS: Readonly<Record<string, readonly string[]>> = {
  "old blocks": ["storage/chain/blockPruner", "storage/archive"],
  "files in `history/`": ["storage/history/localHistorySources"],
  "uncommitted blocks": ["storage/chain/chainTables", "node/reads/discardedBlockLog"],
  "spoiled copies": ["storage/chain/chainTables"],
  databases: ["snapshot/swapDatabases", "snapshot/archiveDatabases"],
  "state entries": ["storage/derived/stateDatabase", "storage/derived/longValues"],
  "the vote record": ["storage/chain/journal", "storage/chain/journalReplay"],
  snapshots: ["snapshot/snapshotFolder"],
  "received code": ["directory/codeFiles", "node/code/applicationCodeManager"],
  "private documents": [
    "storage/documents/encryptedFileStore",
    "storage/documents/documentFileIndex",
    "storage/documents/storedSet",
    "backup/backupDocuments",
  ],
  "lists of a node": [
    "directory/followersFile",
    "directory/knownPeers",
    "directory/operatorBlocklist",
    "node/proposals/proposalsFile",
  ],
  keys: ["cli/setup/keyFiles", "directory/rotationKey", "governance/keyRotation"],
  settings: ["directory/nodeDirectory"],
  "files of a backup": [
    "backup/backupFolder",
    "backup/createBackup",
    "backup/repairBackup",
    "backup/writeBlockFiles",
    "backup/scrubFiles",
    "backup/backfillNode",
  ],
  "mirrored rows": ["follow/postgres", "follow/postgresCollections", "follow/sqlite", "follow/sqliteCollections"],
  "packed applications": ["cli/code/packedOutput"],
  "an application's upgrade": ["cli/code/freeze"],
  "proposal files": ["governance/proposalFile"],
  "audit records": ["audit/auditLog"],
  "a development chain": ["../tools/network/replayChain", "node/devClock", "cli/copy/devCopy"],
  "development logs": ["devnet/nodeProcess"],
  "simulator output": [],
};

/** These modules touch only temporary files, derived data, files that they have just made, or what their caller names. */
const HARMLESS = `
  runtime/packing/packProcess cli/founding/found cli/setup/new client/light/light diagnosis/machineChecks directory/keys
  directory/memberDirectory directory/testnetDirectories directory/newChain directory/restoredNode inspect/scratchDirs node/disk/snapshotManager
  recovery/successorChain snapshot/buildDatabases directory/genesisStateBuilder snapshot/installSnapshot
  snapshot/snapshotDownloadStore storage/chain/chainSchema storage/derived/changedKeyLog storage/derived/indexSegments storage/errors
  storage/derived/treeTable storage/derived/treeLog storage/chain/historyRootCache inspect/replay/resumableAudit runtime/isolation/memoryImageCache
  backup/auditedParts storage/lock system/removeOnExit system/streamedFile system/atomicFile directory/findApplication
  node/reads/servingVersions cli/code/projectChecks directory/restartBlocksFile backup/resumableImport
  cli/founding/sourcesNote gateway/webhook directory/finalityConflictFile cli/backup/snapshot http/guards/localTokenFiles
`
  .trim()
  .split(/\s+/);

test("Every module that deletes or replaces data belongs to a row of the manual, or is known to be harmless", () => {
  const known = new Set([...Object.values(ROWS).flat(), ...HARMLESS].map((name) => join("src", `${name}.ts`)));
  const found = globSync("src/**/*.ts", { cwd: ROOT }).filter((file) => DESTRUCTIVE.test(read(file)));
  expect(found).toContain(join("src", "storage", "archive.ts"));
  expect(
    found.filter((file) => !known.has(file)),
    "add them to ROWS or HARMLESS",
  ).toEqual([]);
  expect(
    [...known].filter((file) => !existsSync(join(ROOT, file))),
    "these are gone",
  ).toEqual([]);
  const harmless = HARMLESS.map((name) => join("src", `${name}.ts`));
  expect(
    harmless.filter((file) => !found.includes(file)),
    "these delete nothing",
  ).toEqual([]);
});

test("The manual has exactly these rows", () => {
  const section = read("docs/design/storage.md")
    .split("\n## ")
    .find((each) => each.startsWith("What Cairn deletes"))!;
  const rows = section.split("\n").filter((line) => line.startsWith("| "));
  expect(rows.slice(1).map((row) => row.split("|")[1]?.trim())).toEqual(Object.keys(ROWS));
});
