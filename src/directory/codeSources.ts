/** The places from which a node or a command takes packed applications, and which of them it trusts how far. */
import { readdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { isPackedFile, type Packed, PACKED_SUFFIX, packedAs, readPacked } from "../application/loading/packedFile.ts";
import { CODE_FOLDER, codeFoldersIn, codesIn, installAdvice, listedIn, readCode } from "./codeFiles.ts";

/** Packed files, each of which may run for the blocks for which the chain names it. */
export interface CodeSource {
  /** Their hashes, the oldest file first. */
  codes(): readonly string[];
  read(code: string): Result<Packed, string>;
  /** Whether a file may run in the place of a missing earlier one. A file contains all earlier versions. */
  mayStandIn(code: string): boolean;
  /** A file to which nobody has consented. It runs only if it is isolated, and only where its own hash is named. */
  received?(code: string): Packed | undefined;
  /** Tells the user how to supply a missing file. */
  advice(code: string): string;
}

/**
 * The files that the operator has given a node: those in `code/`, and a packed file in the setting `application.module`. A node
 * that joins after upgrades cannot know yet that its chain names its file, so any file may stand in at first. From then on only
 * named ones do, because the proposal of another one may have been withdrawn.
 */
export function openNodeCode(dir: string, module: string | undefined): CodeSource {
  const file = module === undefined ? undefined : resolve(dir, module);
  const read = file !== undefined && isPackedFile(file) ? readPacked(file) : undefined;
  const ofSetting = read?.ok === true ? read.value : undefined;
  let named: readonly string[] | undefined;
  return {
    codes() {
      named = listedIn(dir, "named");
      return [...(ofSetting ? [ofSetting.code] : []), ...codesIn(dir, "installed")];
    },
    read: (code) => (ofSetting?.code === code ? ok(ofSetting) : readCode(dir, "installed", code)),
    mayStandIn: (code) => named?.includes(code) ?? true,
    received(code) {
      const received = readCode(dir, "received", code);
      return received.ok ? received.value : undefined;
    },
    advice: (code) => installAdvice(dir, code),
  };
}

/** A packed file and its path. */
export interface PackedAt {
  readonly path: string;
  readonly packed: Packed;
}

/** The intact packed files in some folders. */
export function packedIn(folders: readonly string[]): PackedAt[] {
  const paths = folders.flatMap((folder) => namesIn(folder).map((name) => join(folder, name)));
  return paths.flatMap((path) => {
    const read = path.endsWith(PACKED_SUFFIX) ? readPacked(path) : undefined;
    return read?.ok === true ? { path, packed: read.value } : [];
  });
}

/** A folder that is missing or cannot be listed has no names. */
function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/** The folder that holds the isolated code of an export or a snapshot. */
export function codeFolderOf(file: string): string {
  return `${file}.${CODE_FOLDER}`;
}

/** The packed files that come with some files: beside them, in the node's directory that holds them, or in their own folders. */
export function packedBeside(files: readonly (string | undefined)[]): PackedAt[] {
  const folders = files.flatMap((file) =>
    file === undefined ? [] : [dirname(file), ...codeFoldersIn(dirname(file)), codeFolderOf(file)],
  );
  return packedIn([...new Set(folders.map((folder) => resolve(folder)))]);
}

/** The file with this hash among those that come with some files. */
export function findBeside(files: readonly (string | undefined)[], code: string): PackedAt | undefined {
  return packedBeside(files).flatMap(({ path, packed }) => {
    const named = packedAs(packed, code);
    return named === undefined ? [] : { path, packed: named };
  })[0];
}

interface OfferedFiles {
  /** Files to which the user has consented. */
  readonly files?: readonly Packed[];
  /** The file that the user has named. Only this one may stand in for others. */
  readonly given?: Packed | undefined;
  readonly received?: (code: string) => Packed | undefined;
  readonly advice?: CodeSource["advice"];
}

/** Makes the source of a command that has no node's directory. */
export function offerFiles({
  files = [],
  given,
  received = () => undefined,
  advice = () => "",
}: OfferedFiles): CodeSource {
  const byCode = new Map([...files, ...(given ? [given] : [])].map((packed) => [packed.code, ok(packed)]));
  return {
    codes: () => [...byCode.keys()],
    read: (code) => byCode.get(code) ?? err(`there is no file with the hash ${code}`),
    mayStandIn: (code) => code === given?.code,
    received,
    advice,
  };
}
