/** Finds the application code with which `backup verify`, `backup restore` and `import` execute blocks. */
import { dirname, resolve } from "node:path";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../application/loading/packedFile.ts";
import type { Backup } from "../../backup/backupFolder.ts";
import { CODE_FOLDER, codeFile, fetchableCode } from "../../directory/codeFiles.ts";
import { findApplicationOf, isNodeDirectory } from "../../directory/findApplication.ts";
import { type GenesisFile, parseGenesis } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import {
  codeFolderOf,
  type ListedFile,
  listPacked,
  offerFiles,
  packedBeside,
  readListed,
} from "../../directory/codeSources.ts";
import type { Source } from "../../inspect/source/source.ts";
import { copyIsolated } from "../../inspect/source/sourceCode.ts";
import { EXIT, orThrow, throwWriteError } from "../error.ts";
import { printError } from "../terminal.ts";
import { applicationOfChain, chosenApplication } from "../setup/project.ts";

export interface LogCode {
  readonly application: Application;
  /** The file or package with which a node begins; undefined: that of the project, or the built-in application. */
  readonly module: string | undefined;
  /**
   * The packed files that a restored node gets: the one that the user has named, those that have executed blocks, and the
   * allowed trusted ones among those that the chain has named.
   */
  readonly files: (named: ReadonlySet<string>) => readonly Packed[];
}

interface Origin {
  /** Paths of the genesis and the export. Isolated code is searched for beside them. */
  readonly beside: readonly (string | undefined)[];
  readonly backup?: Backup & { readonly isTrusted: boolean };
}

/**
 * Each block runs with the packed file that the chain names for it. Isolated files come from anywhere. Trusted files come from the
 * folder of `--application`, and from a backup if the user has named its genesis: anybody can make a backup of a chain of their
 * own, with any code. Throws CliError.
 * @param given `--application`
 */
export function codeOfLog(genesis: GenesisFile, given: string | undefined, { beside, backup }: Origin): LogCode {
  const { name, version } = genesis.application;
  if (given !== undefined && isNodeDirectory(given))
    return { application: orThrow(findApplicationOf(name, given), EXIT.usage), module: given, files: () => [] };
  const { code } = genesis.terms;
  const inBackup = listPacked(backup ? [resolve(backup.folder, CODE_FOLDER)] : []);
  const allowed = [
    ...inBackup.filter(({ isIsolated }) => isIsolated || backup?.isTrusted === true),
    ...packedBeside(beside).filter(({ isIsolated }) => isIsolated),
  ];
  const isAllowed = (hash: string | undefined): boolean => allowed.some((file) => file.code === hash);
  const [firstPacked] = backup?.manifest.code ?? [];
  const isPacked = firstPacked !== undefined;
  const needsNone = given === undefined && (isPacked || isAllowed(code));
  const chosen = needsNone ? undefined : chosenApplication(given, isPacked ? undefined : genesis);
  // Unpacked code executes the blocks whose files are not here.
  if (!needsNone && chosen?.packed === undefined && !(isPacked && backup?.manifest.code.every(isAllowed) === true))
    return withUnpacked(applicationOfChain(genesis, given, backup?.folder), given, allowed);
  const found = [...allowed, ...listPacked(chosen?.packed === undefined ? [] : [dirname(chosen.module)])];
  const advice = (hash: string): string => {
    const fetch = `Get it from a member (cairn code fetch ${hash} --url URL), and name it or a file beside it with --application`;
    if (backup?.isTrusted !== false || !backup.manifest.code.includes(hash)) return fetch;
    const file = codeFile(resolve(backup.folder), "installed", hash);
    return `Trusted code does not run from a backup alone. Name the chain's genesis with --genesis FILE. If you trust that code and the files beside it, --application ${file} lets them run, too`;
  };
  const unpacked = (): Result<Application, string> => {
    if (given !== undefined || backup === undefined || firstPacked === undefined)
      return ok(applicationOfChain(genesis, given));
    const file = codeFile(resolve(backup.folder), "installed", firstPacked);
    const remedy = `Name that code with --application. If you trust the code that came after it, --application ${file} stands in`;
    return err(`the chain began with unpacked code, which its first blocks need, and which no backup holds. ${remedy}`);
  };
  const installed = new InstalledCode(name, offerFiles({ files: found, given: chosen?.packed, advice }), unpacked);
  const first = orThrow(installed.withCode(code, version), EXIT.usage);
  installed.current = () => ok(first);
  const module = readListed(found, first.code)?.path ?? given;
  return {
    application: installed.application,
    module,
    files: (named) => [
      ...found.flatMap((file) =>
        !file.isIsolated && named.has(file.code) ? (readListed([file], file.code)?.packed ?? []) : [],
      ),
      ...(chosen?.packed?.name === name ? [chosen.packed] : []),
      ...installed.evaluated,
    ],
  };
}

/** Executes a block with the isolated file that the chain names for it, and otherwise with the unpacked code. */
function withUnpacked(unpacked: Application, module: string | undefined, found: readonly ListedFile[]): LogCode {
  const files = found.filter(({ isIsolated, name }) => isIsolated && name === unpacked.name);
  if (files.length === 0) return { application: unpacked, module, files: () => [] };
  const installed = new InstalledCode(unpacked.name, offerFiles({ files }));
  return { application: installed.withFallback(unpacked), module, files: () => installed.evaluated };
}

/** Writes the isolated code of the genesis, and of later upgrades, beside an export or a snapshot. Throws CliError. */
export async function bringCode(
  source: Pick<Source, "code" | "genesis">,
  later: Iterable<string>,
  file: string,
): Promise<void> {
  const genesis = parseGenesis(await source.genesis());
  const first = genesis.ok ? fetchableCode(genesis.value) : undefined;
  const codes = new Set([...(first === undefined ? [] : [first]), ...later]);
  const { folder, lacking } = await copyIsolated(source, codes, file).catch((error: unknown) =>
    throwWriteError(codeFolderOf(file), error),
  );
  if (folder !== undefined) printError(`${folder} has the application's isolated code; keep it beside ${file}`);
  for (const code of lacking)
    printError(
      `warning: the node lacks the application code ${code}; get it from another: cairn code fetch ${code} --url URL`,
    );
}
