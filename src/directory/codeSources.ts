/** Sources from which a node or a command loads packed applications, and the trust placed in each. */
import { readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import {
  isPackedFile,
  type Packed,
  PACKED_SUFFIX,
  matchPackedHash,
  type PackedHeader,
  readPacked,
  readPackedHeader,
} from "../runtime/loading/packedFile.ts";
import {
  CODE_FOLDER,
  getCodePath,
  listCodeFolders,
  listCodeHashesByAge,
  listCodeHashes,
  readCodeHashList,
  parseCodeFileName,
  readCode,
} from "./codeFiles.ts";
import { formatInstallAdvice } from "./installAdvice.ts";

/** A source of packed applications. Each file may execute the blocks for which the chain references its hash. */
export interface CodeSource {
  /** Lists the hashes of the packed files, the oldest file first. */
  listCodeHashes(): readonly string[];
  read(code: string): Result<Packed, string>;
  /** Reads only a packed file's header, without verifying the file's hash. */
  readHeader?(code: string): PackedHeader | undefined;
  /**
   * Whether a file may run in place of a missing earlier version. This is possible because a packed application
   * contains all its earlier versions.
   */
  canReplaceEarlierVersion(code: string): boolean;
  /**
   * Finds a file received from a peer and not approved by the operator. It may run only if it is sandboxed, and never
   * in place of other code.
   */
  findUnapprovedFile?(code: string): Packed | undefined;
  /** Returns a message that explains how to supply a missing code file. */
  formatMissingFileAdvice(code: string): string;
}

/**
 * Opens the code that the operator installed: the files in `code/`, and a packed file in `application.module`. Until
 * the node knows which hashes its chain references, any of these files may run in place of a missing file. Afterwards
 * only referenced files may, because an unreferenced file may come from a withdrawn proposal.
 */
export function openNodeCodeSource(dir: string, module: string | undefined): CodeSource {
  const file = module === undefined ? undefined : resolve(dir, module);
  const read = file !== undefined && isPackedFile(file) ? readPacked(file) : undefined;
  const ofSetting = read?.ok === true ? read.value : undefined;
  let named: readonly string[] | undefined;
  let installed = new Set<string>();
  return {
    listCodeHashes() {
      named = readCodeHashList(dir, "named");
      const listed = listCodeHashes(dir, "installed");
      if (listed.length !== installed.size || !listed.every((code) => installed.has(code)))
        installed = new Set(listCodeHashesByAge(dir, "installed"));
      return [...(ofSetting ? [ofSetting.code] : []), ...installed];
    },
    read: (code) => (ofSetting?.code === code ? ok(ofSetting) : readCode(dir, "installed", code)),
    readHeader: (code) => readPackedHeader(getCodePath(dir, "installed", code)),
    canReplaceEarlierVersion: (code) => named?.includes(code) ?? true,
    findUnapprovedFile(code) {
      const received = readCode(dir, "received", code);
      return received.ok ? received.value : undefined;
    },
    formatMissingFileAdvice: (code) => formatInstallAdvice(dir, code),
  };
}

/** A packed file in a folder. Its hash and header are unverified until {@link readPackedFileByHash} has read it. */
export interface ListedFile extends PackedHeader {
  readonly path: string;
  readonly code: string;
}

/**
 * Lists the packed files in some folders. Reads only a file's header if its name is its hash, and otherwise the whole
 * file.
 */
export function listPackedApplications(folders: readonly string[]): ListedFile[] {
  const paths = folders.flatMap((folder) => listFolderEntries(folder).map((name) => join(folder, name)));
  return paths.flatMap((path) => {
    const code = parseCodeFileName(basename(path));
    const head = code === undefined ? undefined : readPackedHeader(path);
    if (code !== undefined && head !== undefined) return { ...head, path, code };
    const read = path.endsWith(PACKED_SUFFIX) ? readPacked(path) : undefined;
    if (read?.ok !== true) return [];
    const { bytes: _, modules: __, ...listed } = read.value;
    return { ...listed, path };
  });
}

export interface LocatedPackedFile {
  readonly path: string;
  readonly packed: Packed;
}

/** Reads the first intact file in `files` that has the hash `code`. */
export function readPackedFileByHash(
  files: readonly ListedFile[],
  code: string | undefined,
): LocatedPackedFile | undefined {
  for (const { path, isIsolated } of files.filter((each) => each.code === code)) {
    const read = readPacked(path);
    if (read.ok && read.value.code === code && read.value.isIsolated === isIsolated)
      return { path, packed: read.value };
  }
  return undefined;
}

/** Lists a folder; empty if it is missing or unreadable. */
function listFolderEntries(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/** Returns the folder beside an export or snapshot file that holds its sandboxed application code. */
export function getCodeFolder(file: string): string {
  return `${file}.${CODE_FOLDER}`;
}

/** Lists the packed files in the folders of the given files, and in the code folders that belong to them. */
export function listPackedFilesNextTo(files: readonly (string | undefined)[]): ListedFile[] {
  const folders = files.flatMap((file) =>
    file === undefined ? [] : [dirname(file), ...listCodeFolders(dirname(file)), getCodeFolder(file)],
  );
  return listPackedApplications([...new Set(folders.map((folder) => resolve(folder)))]);
}

/** Finds a packed file by its hash in the folders that {@link listPackedFilesNextTo} searches. */
export function findPackedFileNextTo(
  files: readonly (string | undefined)[],
  code: string,
): LocatedPackedFile | undefined {
  const listed = listPackedFilesNextTo(files);
  const named = listed.filter((each) => each.code === code);
  // Also try files whose name is not a hash: a changed final line ending alters a file's hash, but the file may still
  // match.
  for (const { path } of [...named, ...listed.filter((each) => parseCodeFileName(basename(each.path)) === undefined)]) {
    const read = readPacked(path);
    const packed = read.ok ? matchPackedHash(read.value, code) : undefined;
    if (packed !== undefined) return { path, packed };
  }
  return undefined;
}

interface FileCodeSourceOptions {
  /** Files that the user has approved to run. */
  readonly files?: readonly ListedFile[];
  /** The file that the user specified; the only file that may substitute for missing code. */
  readonly given?: Packed | undefined;
  readonly findUnapprovedFile?: (code: string) => Packed | undefined;
  readonly advice?: CodeSource["formatMissingFileAdvice"];
}

/** Creates the code source for a command that runs without a node's directory. */
export function createFileCodeSource({
  files = [],
  given,
  findUnapprovedFile = () => undefined,
  advice = () => "",
}: FileCodeSourceOptions): CodeSource {
  const byCode = new Map([...files, ...(given ? [given] : [])].map((file) => [file.code, file]));
  return {
    listCodeHashes: () => [...byCode.keys()],
    read(code) {
      const packed = code === given?.code ? given : readPackedFileByHash(files, code)?.packed;
      return packed === undefined ? err("there is no intact file with that hash") : ok(packed);
    },
    readHeader: (code) => byCode.get(code),
    canReplaceEarlierVersion: (code) => code === given?.code,
    findUnapprovedFile,
    formatMissingFileAdvice: advice,
  };
}
