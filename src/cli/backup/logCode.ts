/** The code with which `backup verify`, `backup restore` and `import` execute blocks. */
import { dirname, resolve } from "node:path";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../application/loading/packedFile.ts";
import type { Backup } from "../../backup/backupFolder.ts";
import { CODE_FOLDER, codeFile, readCode } from "../../directory/codeFiles.ts";
import { findApplicationOf, isNodeDirectory } from "../../directory/findApplication.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { packedIn, shelfOfFiles } from "../../directory/shelves.ts";
import { EXIT, orThrow } from "../error.ts";
import { applicationOfChain, chosenApplication } from "../setup/project.ts";

export interface LogCode {
  readonly application: Application;
  /** The file or package with which a node begins; undefined: that of the project, or the built-in application. */
  readonly module: string | undefined;
  /** The packed files that a restored node gets: the one that the user has named, and those that have executed blocks. */
  readonly files: () => readonly Packed[];
}

/**
 * Each block runs with the packed file that the chain names for it. Files come from the folder of `--application`, and from a
 * backup if the user has named its genesis: anybody can make a backup of a chain of their own, with any code. Throws CliError.
 * @param given `--application`
 */
export function codeOfLog(
  genesis: GenesisFile,
  given: string | undefined,
  backup?: Backup & { readonly isTrusted: boolean },
): LogCode {
  const { name, version } = genesis.application;
  if (given !== undefined && isNodeDirectory(given))
    return { application: orThrow(findApplicationOf(name, given), EXIT.usage), module: given, files: () => [] };
  const { code } = genesis.terms;
  const [firstPacked] = backup?.manifest.code ?? [];
  const isPacked = firstPacked !== undefined;
  const chosen = given === undefined && isPacked ? undefined : chosenApplication(given, isPacked ? undefined : genesis);
  const hasAllFiles =
    backup?.isTrusted === true && backup.manifest.code.every((each) => readCode(backup.folder, "installed", each).ok);
  // Unpacked code executes all blocks, unless the files for the later ones are here.
  if (chosen?.packed === undefined && (!isPacked || (given !== undefined && !hasAllFiles)))
    return { application: applicationOfChain(genesis, given), module: given, files: () => [] };
  const found = packedIn([
    ...(backup?.isTrusted === true ? [resolve(backup.folder, CODE_FOLDER)] : []),
    ...(chosen?.packed === undefined ? [] : [dirname(chosen.module)]),
  ]);
  const advice = (hash: string): string => {
    const fetch = `Get it from a member (cairn code fetch ${hash} --url URL), and name it or a file beside it with --application`;
    if (backup?.isTrusted !== false || !backup.manifest.code.includes(hash)) return fetch;
    const file = codeFile(resolve(backup.folder), "installed", hash);
    return `Name the chain's genesis with --genesis FILE. If you trust that code and the files beside it, --application ${file} lets them run, too`;
  };
  const files = found.map(({ packed }) => packed);
  const unpacked = (): Result<Application, string> => {
    if (given !== undefined || backup === undefined || firstPacked === undefined)
      return ok(applicationOfChain(genesis, given));
    const file = codeFile(resolve(backup.folder), "installed", firstPacked);
    const remedy = `Name that code with --application. If you trust the code that came after it, --application ${file} stands in`;
    return err(`the chain began with unpacked code, which no backup holds. ${remedy}`);
  };
  const installed = new InstalledCode(name, shelfOfFiles(files, chosen?.packed, advice), unpacked);
  const first = orThrow(installed.withCode(code, version), EXIT.usage);
  installed.current = () => ok(first);
  const module = found.find(({ packed }) => packed.code === first.code)?.path ?? given;
  return {
    application: installed.application,
    module,
    files: () => [...(chosen?.packed?.name === name ? [chosen.packed] : []), ...installed.evaluated],
  };
}
