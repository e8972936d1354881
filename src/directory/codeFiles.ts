/**
 * Stores packed applications (code bundles) in a node's directory, by hash. `code/` holds files that the operator
 * installed or approved, and sandboxed code that the irreversible chain references. `code/received/` holds all other
 * files from peers; unsandboxed code never runs from there.
 */
import { existsSync, readdirSync, renameSync, rmSync, statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { ISOLATION_RULES } from "../../chain/versions.ts";
import { type Packed, PACKED_SUFFIX, matchPackedHash, readPacked } from "../runtime/loading/packedFile.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { getInitialVersions, type GenesisFile } from "./genesisFile.ts";
import { readLossyText } from "../system/textFile.ts";
import { guardDataDirectory, makeDirectory } from "../system/ownership.ts";

export const CODE_FOLDER = "code";
const FOLDER_BY_STATE = { installed: CODE_FOLDER, received: join(CODE_FOLDER, "received") } as const;
/**
 * Paths of two lists of installed code hashes: those that the chain references (`named`), and those that an open
 * proposal referenced (`proposed`).
 */
const CODE_LIST_FILES = { named: join(CODE_FOLDER, "named.txt"), proposed: join(CODE_FOLDER, "proposed.txt") } as const;
export type CodeState = keyof typeof FOLDER_BY_STATE;

export function getCodePath(dir: string, state: CodeState, code: string): string {
  return join(dir, FOLDER_BY_STATE[state], code + PACKED_SUFFIX);
}

export function listCodeFolders(dir: string): string[] {
  return Object.values(FOLDER_BY_STATE).map((folder) => join(dir, folder));
}

/** Extracts the hash from a file name of the form `HASH.cairn`; undefined for other names. */
export function parseCodeFileName(name: string): string | undefined {
  return /^([0-9a-f]{64})\.cairn$/.exec(name)?.[1];
}

/** Lists the hashes of a node's packed files, from their names alone. */
export function listCodeHashes(dir: string, state: CodeState): string[] {
  const folder = join(dir, FOLDER_BY_STATE[state]);
  if (!existsSync(folder)) return [];
  return readdirSync(folder).flatMap((name) => parseCodeFileName(name) ?? []);
}

/** Lists the hashes of a node's packed files, the oldest file first. */
export function listCodeHashesByAge(dir: string, state: CodeState): string[] {
  return listCodeHashes(dir, state)
    .map((code) => ({ code, at: statSync(getCodePath(dir, state, code), { throwIfNoEntry: false })?.mtimeMs ?? 0 }))
    .sort((a, b) => a.at - b.at)
    .map(({ code }) => code);
}

/** Reads a packed file, and checks its hash. */
export function readCode(dir: string, state: CodeState, code: string): Result<Packed, string> {
  const file = getCodePath(dir, state, code);
  const packed = readPacked(file);
  return packed.ok && packed.value.code !== code
    ? err(`${file} was changed: its hash is ${packed.value.code}`)
    : packed;
}

/** Finds an intact packed file by its hash, whether installed or only received. */
export function findCode(dir: string, code: string): Packed | undefined {
  const installed = readCode(dir, "installed", code);
  const found = installed.ok ? installed : readCode(dir, "received", code);
  return found.ok ? found.value : undefined;
}

/** Stores a packed file durably. Throws the system's error. */
export function writeCode(dir: string, state: CodeState, packed: Packed): void {
  using _sharing = guardDataDirectory(dir);
  writeCodeToFolder(join(dir, FOLDER_BY_STATE[state]), packed);
}

/** Like {@link writeCode}, for any folder. */
export function writeCodeToFolder(folder: string, { code, bytes }: Packed): void {
  makeDirectory(folder);
  writeAtomically(join(folder, code + PACKED_SUFFIX), bytes);
}

export function removeCode(dir: string, state: CodeState, code: string): void {
  rmSync(getCodePath(dir, state, code), { force: true });
}

/**
 * Moves an intact packed file between the installed and received folders, unless it is already moved. Throws the
 * system's error.
 */
export function moveCode(dir: string, to: CodeState, code: string): void {
  const from = to === "installed" ? "received" : "installed";
  if (!readCode(dir, from, code).ok) return;
  using _sharing = guardDataDirectory(dir);
  makeDirectory(join(dir, FOLDER_BY_STATE[to]));
  try {
    renameSync(getCodePath(dir, from, code), getCodePath(dir, to, code));
    utimesSync(getCodePath(dir, to, code), new Date(), new Date());
  } catch (error) {
    if (getSystemErrorCode(error) !== "ENOENT") throw error;
  }
}

/** Reads a list of code hashes; undefined until the node has written it. */
export function readCodeHashList(dir: string, list: keyof typeof CODE_LIST_FILES): string[] | undefined {
  const file = join(dir, CODE_LIST_FILES[list]);
  return existsSync(file) ? (readLossyText(file).match(/[0-9a-f]{64}/g) ?? []) : undefined;
}

/** Replaces a list of code hashes. Throws the system's error. */
export function writeCodeHashList(dir: string, list: keyof typeof CODE_LIST_FILES, codes: readonly string[]): void {
  makeDirectory(join(dir, CODE_FOLDER));
  writeAtomically(join(dir, CODE_LIST_FILES[list]), codes.map((code) => `${code}\n`).join(""));
}

/**
 * Returns the genesis code hash if the chain's rules allow sandboxed code, which a node may fetch from peers. The
 * fetched file may still turn out to be unsandboxed (trusted) code.
 */
export function findFetchableGenesisCode(genesis: GenesisFile): string | undefined {
  return getInitialVersions(genesis).rules >= ISOLATION_RULES ? genesis.terms.code : undefined;
}

/** Reads a packed file and checks that it matches the genesis, without evaluating it. */
export function readGenesisCode(
  file: string,
  genesis: Parameters<typeof findGenesisCodeMismatch>[1],
): Result<Packed, string> {
  const read = readPacked(file);
  if (!read.ok) return read;
  const { code } = genesis.terms;
  const packed = (code === undefined ? undefined : matchPackedHash(read.value, code)) ?? read.value;
  const unfit = findGenesisCodeMismatch(packed, genesis);
  return unfit === undefined ? ok(packed) : err(`${file}: ${unfit}`);
}

/** Returns why a packed file cannot be the initial application for this genesis, or undefined if it can. */
function findGenesisCodeMismatch(
  { name, version, code }: Packed,
  genesis: {
    readonly application: { readonly name: string; readonly version: number };
    readonly terms: { readonly code?: string | undefined };
  },
): string | undefined {
  const { application, terms } = genesis;
  if (name !== application.name)
    return `it has the application ${name}, and this chain was created for ${application.name}`;
  // Accept a later application version too, because it can also execute the first blocks.
  if (terms.code === undefined || terms.code === code || version > application.version) return undefined;
  return `it has other code (${code}) than the application that the genesis names (${terms.code})`;
}
