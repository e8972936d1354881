/** Finds the application code with which `backup verify`, `backup restore` and `import` execute blocks. */
import { dirname, resolve } from "node:path";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import type { Backup } from "../../backup/backupFolder.ts";
import { CODE_FOLDER, getCodePath, findFetchableGenesisCode } from "../../directory/codeFiles.ts";
import { findNodeApplication, isNodeDirectory } from "../../directory/findApplication.ts";
import { type GenesisFile, parseGenesis } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import {
  getCodeFolder,
  type ListedFile,
  listPackedApplications,
  createFileCodeSource,
  listPackedFilesNextTo,
  readPackedFileByHash,
} from "../../directory/codeSources.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { copyIsolatedCodeFiles } from "../../inspect/source/chainCode.ts";
import { unwrapOrFail } from "../../system/failure.ts";
import { throwWriteError } from "../error.ts";
import { printError } from "../terminal.ts";
import { loadChainApplication, resolveApplicationChoice } from "../setup/project.ts";

export interface ReplayCode {
  readonly application: Application;
  /**
   * The application file or package that a restored node starts with; undefined for the one in package.json, or the
   * built-in one.
   */
  readonly module: string | undefined;
  /**
   * Lists the application bundles to install on a restored node: the user's file, those used in the replay, and the
   * permitted ones whose hashes are in `named`.
   */
  readonly listPackedFilesToInstall: (named: ReadonlySet<string>) => readonly Packed[];
}

interface CodeOrigin {
  /** Paths of the genesis and the export. Isolated code is searched for beside them. */
  readonly beside: readonly (string | undefined)[];
  readonly backup?: Backup & { readonly isTrusted: boolean };
}

/**
 * Resolves the code for a replay: each block runs with the application bundle that the chain references for it.
 * Sandboxed (isolated) code may come from any source. Unsandboxed (trusted) code must come from the folder of
 * `--application`, or from a backup whose genesis the user has supplied, because anyone can craft a backup with
 * malicious code. Throws a Failure.
 * @param given the value of `--application`
 */
export function resolveReplayCode(
  genesis: GenesisFile,
  given: string | undefined,
  { beside, backup }: CodeOrigin,
): ReplayCode {
  const { name, version } = genesis.application;
  if (given !== undefined && isNodeDirectory(given))
    return {
      application: unwrapOrFail(findNodeApplication(name, given), "invalid"),
      module: given,
      listPackedFilesToInstall: () => [],
    };
  const { code } = genesis.terms;
  const inBackup = listPackedApplications(backup ? [resolve(backup.folder, CODE_FOLDER)] : []);
  const allowed = [
    ...inBackup.filter(({ isIsolated }) => isIsolated || backup?.isTrusted === true),
    ...listPackedFilesNextTo(beside).filter(({ isIsolated }) => isIsolated),
  ];
  const isAllowed = (hash: string | undefined): boolean => allowed.some((file) => file.code === hash);
  const [firstPacked] = backup?.manifest.code ?? [];
  const isPacked = firstPacked !== undefined;
  const needsNone = given === undefined && (isPacked || isAllowed(code));
  const chosen = needsNone ? undefined : resolveApplicationChoice(given, isPacked ? undefined : genesis);
  // Fall back to the application's source files for blocks whose packed code is not available locally.
  if (!needsNone && chosen?.packed === undefined && !(isPacked && backup?.manifest.code.every(isAllowed) === true))
    return withUnpackedFallback(loadChainApplication(genesis, given, backup?.folder), given, allowed);
  const found = [...allowed, ...listPackedApplications(chosen?.packed === undefined ? [] : [dirname(chosen.module)])];
  const advice = (hash: string): string => {
    const fetch = `Get it from a member (cairn code fetch ${hash} --url URL), and name it or a file beside it with --application`;
    if (backup?.isTrusted !== false || !backup.manifest.code.includes(hash)) return fetch;
    const file = getCodePath(resolve(backup.folder), "installed", hash);
    return `Trusted code does not run from a backup alone. Name the chain's genesis with --genesis FILE. If you trust that code and the files beside it, --application ${file} lets them run, too`;
  };
  const unpacked = (): Result<Application, string> => {
    if (given !== undefined || backup === undefined || firstPacked === undefined)
      return ok(loadChainApplication(genesis, given));
    const file = getCodePath(resolve(backup.folder), "installed", firstPacked);
    const remedy = `Name that code with --application. If you trust the code that came after it, --application ${file} stands in`;
    return err(`the chain began with unpacked code, which its first blocks need, and which no backup holds. ${remedy}`);
  };
  const installed = new InstalledCode(
    name,
    createFileCodeSource({ files: found, given: chosen?.packed, advice }),
    unpacked,
  );
  const first = unwrapOrFail(installed.loadByHash(code, version), "invalid");
  installed.current = () => ok(first);
  const module = readPackedFileByHash(found, first.code)?.path ?? given;
  return {
    application: installed.application,
    module,
    listPackedFilesToInstall: (named) => [
      ...readNamedFiles(found, named),
      ...(chosen?.packed?.name === name ? [chosen.packed] : []),
      ...installed.evaluated,
    ],
  };
}

/**
 * Executes each block with the sandboxed bundle that the chain references, if available, and otherwise with the
 * application's source files.
 */
function withUnpackedFallback(
  unpacked: Application,
  module: string | undefined,
  found: readonly ListedFile[],
): ReplayCode {
  const files = found.filter(({ isIsolated, name }) => isIsolated && name === unpacked.name);
  if (files.length === 0) return { application: unpacked, module, listPackedFilesToInstall: () => [] };
  const installed = new InstalledCode(unpacked.name, createFileCodeSource({ files }));
  return {
    application: installed.withFallback(unpacked),
    module,
    listPackedFilesToInstall: (named) => [...readNamedFiles(files, named), ...installed.evaluated],
  };
}

/** Reads the bundles that the chain names. A resumed import has not used those of its earlier blocks. */
function readNamedFiles(files: readonly ListedFile[], named: ReadonlySet<string>): Packed[] {
  return files.flatMap((file) => (named.has(file.code) ? (readPackedFileByHash([file], file.code)?.packed ?? []) : []));
}

/** Writes the isolated code of the genesis, and of later upgrades, beside an export or a snapshot. Throws a Failure. */
export async function exportIsolatedCode(
  source: Pick<ChainSource, "findPackedCode" | "getGenesisJson">,
  later: Iterable<string>,
  file: string,
): Promise<void> {
  const genesis = parseGenesis(await source.getGenesisJson());
  const first = genesis.ok ? findFetchableGenesisCode(genesis.value) : undefined;
  const codes = new Set([...(first === undefined ? [] : [first]), ...later]);
  const { folder, lacking } = await copyIsolatedCodeFiles(source, codes, file).catch((error: unknown) =>
    throwWriteError(getCodeFolder(file), error),
  );
  if (folder !== undefined) printError(`${folder} has the application's isolated code; keep it beside ${file}`);
  for (const code of lacking)
    printError(
      `warning: the node lacks the application code ${code}; get it from another: cairn code fetch ${code} --url URL`,
    );
}
