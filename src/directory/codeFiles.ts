/**
 * Packed applications in a node's directory, each named by its hash. `code/` holds those that the operator has installed or
 * approved, and only those may run. `code/received/` holds those that came from other nodes, which are data.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { type Packed, PACKED_SUFFIX, packedAs, readPacked } from "../application/loading/packedFile.ts";
import { writeWhole } from "../system/wholeFile.ts";

export const CODE_FOLDER = "code";
const FOLDERS = { installed: CODE_FOLDER, received: join(CODE_FOLDER, "received") } as const;
const NAMED_FILE = join(CODE_FOLDER, "named.txt");
export type CodeState = keyof typeof FOLDERS;

export function codeFile(dir: string, state: CodeState, code: string): string {
  return join(dir, FOLDERS[state], code + PACKED_SUFFIX);
}

/** Hashes of the files, the oldest file first. */
export function codesIn(dir: string, state: CodeState): string[] {
  const folder = join(dir, FOLDERS[state]);
  if (!existsSync(folder)) return [];
  return readdirSync(folder)
    .flatMap((name) => /^([0-9a-f]{64})\.cairn$/.exec(name)?.[1] ?? [])
    .map((code) => ({ code, at: statSync(codeFile(dir, state, code), { throwIfNoEntry: false })?.mtimeMs ?? 0 }))
    .sort((a, b) => a.at - b.at)
    .map(({ code }) => code);
}

/** Reads a file, and checks its hash. */
export function readCode(dir: string, state: CodeState, code: string): Result<Packed, string> {
  const file = codeFile(dir, state, code);
  const packed = readPacked(file);
  return packed.ok && packed.value.code !== code
    ? err(`${file} was changed: its hash is ${packed.value.code}`)
    : packed;
}

/** An intact file with this hash, whether it is installed or not. */
export function findCode(dir: string, code: string): Packed | undefined {
  const installed = readCode(dir, "installed", code);
  const found = installed.ok ? installed : readCode(dir, "received", code);
  return found.ok ? found.value : undefined;
}

/** Writes a file, which is on disk when this returns. Throws the system's error. */
export function writeCode(dir: string, state: CodeState, { code, bytes }: Packed): void {
  mkdirSync(join(dir, FOLDERS[state]), { recursive: true });
  writeWhole(codeFile(dir, state, code), bytes);
}

export function removeCode(dir: string, state: CodeState, code: string): void {
  rmSync(codeFile(dir, state, code), { force: true });
}

/** Hashes of the installed files that the chain is known to name; undefined until the node has found that it names any. */
export function namedIn(dir: string): string[] | undefined {
  const file = join(dir, NAMED_FILE);
  return existsSync(file) ? (readFileSync(file, "latin1").match(/[0-9a-f]{64}/g) ?? []) : undefined;
}

/** Throws the system's error. */
export function writeNamed(dir: string, codes: readonly string[]): void {
  mkdirSync(join(dir, CODE_FOLDER), { recursive: true });
  writeWhole(join(dir, NAMED_FILE), codes.map((code) => `${code}\n`).join(""));
}

/** The commands by which an operator reads and installs code. */
export function installAdvice(dir: string, code: string): string {
  return `Read it (cairn code fetch ${code}), then install it: cairn code install ${dir} ${code}`;
}

/** Reads the packed file with which a node of this genesis is to begin. The file is not evaluated. */
export function readFirstCode(file: string, genesis: Parameters<typeof unfitCode>[1]): Result<Packed, string> {
  const read = readPacked(file);
  if (!read.ok) return read;
  const { code } = genesis.terms;
  const packed = (code === undefined ? undefined : packedAs(read.value, code)) ?? read.value;
  const unfit = unfitCode(packed, genesis);
  return unfit === undefined ? ok(packed) : err(`${file}: ${unfit}`);
}

/** Why a packed file is not the application with which a node of this genesis can begin; undefined if it is. */
function unfitCode(
  { name, version, code }: Packed,
  genesis: {
    readonly application: { readonly name: string; readonly version: number };
    readonly terms: { readonly code?: string | undefined };
  },
): string | undefined {
  const { application, terms } = genesis;
  if (name !== application.name)
    return `it has the application ${name}, and this chain was created for ${application.name}`;
  // The chain may have moved on to a later version, which executes the first blocks, too.
  if (terms.code === undefined || terms.code === code || version > application.version) return undefined;
  return `it has other code (${code}) than the application that the genesis names (${terms.code})`;
}
