/**
 * The files and packages in which two packed files differ. Every module counts as one or the other, so no change of the
 * code that will run is left out.
 */
import { posix } from "node:path";
import type { AnyNode } from "acorn";
import { computeCodeNumber, readCodeNumber, replaceCodeNumber } from "../runtime/isolation/codeNumber.ts";
import { findRuntimeChange, type RuntimeChange } from "../runtime/isolation/runtimeChange.ts";
import type { PackedContent, PackedModule } from "../runtime/loading/packedFile.ts";
import { toJavaScript } from "../runtime/packing/guestLibrary.ts";
import { getFrozenVersion, toFrozenPath, TYPES_MODULE } from "../runtime/packing/reviewLayout.ts";
import { parseModule } from "../runtime/packing/syntax.ts";
import { OPTIONAL_FIELDS_MODULE } from "../runtime/trusted/loadTrusted.ts";
import { diffLines } from "../system/lineDiff.ts";

export interface FileDifference {
  /** The paths in the two packed files; undefined in the one that lacks the file. */
  readonly from: string | undefined;
  readonly to: string | undefined;
  /** The hunks of a unified diff. */
  readonly lines: readonly string[];
}

/** A package whose code differs. Its name and versions are what the packed files claim, in a comment. */
interface PackageDifference {
  readonly name: string;
  readonly from: readonly string[];
  readonly to: readonly string[];
}

export interface DifferenceSummary {
  /** The files that differ, with their numbers of added and removed lines. */
  readonly files: readonly {
    readonly path: string;
    readonly change: "added" | "changed" | "removed";
    readonly added: number;
    readonly removed: number;
  }[];
  readonly packages: readonly PackageDifference[];
  /** Present if both files are isolated code, and their runtimes differ. */
  readonly runtime?: RuntimeChange | undefined;
}

/** The name under which all bundled modules count that name no package. */
export const LIBRARY_NAME = "cairn-ledger";

export function summarizeDifference(current: PackedContent, proposed: PackedContent): DifferenceSummary {
  const files = diffFiles(current, proposed).map(({ from, to, lines }) => {
    const count = (sign: string): number => lines.filter((line) => line.startsWith(sign)).length;
    const change = from === undefined ? "added" : to === undefined ? "removed" : "changed";
    return { path: to ?? from ?? "", change, added: count("+"), removed: count("-") } as const;
  });
  const runtime = current.isIsolated && proposed.isIsolated ? findRuntimeChange(current, proposed) : undefined;
  return { files, packages: diffPackages(current, proposed), ...(runtime && { runtime }) };
}

/** Lists the files that differ, without the frozen copies that equal the chain's code for their version. */
export function diffFiles(current: PackedContent, proposed: PackedContent): FileDifference[] {
  const [before, after] = [listFiles(hideCodeNumber(current)), listFiles(hideCodeNumber(proposed))];
  const originals = new Map([...before.values()].map((each) => [toPathOnceFrozen(current, each.path), each]));
  const pairs = [...after.values()].map((to) => {
    const from = before.get(to.path) ?? originals.get(toPathOnceFrozen(current, to.path));
    return { from, to };
  });
  const changed = pairs.filter(
    ({ from, to }) => !(from && getFrozenVersion(to.path) > 0 && isSameCode(current, from, proposed, to)),
  );
  const removed = [...before.values()].flatMap((from) => (after.has(from.path) ? [] : { from, to: undefined }));
  return [...changed, ...removed].flatMap(({ from, to }) => {
    const lines = diffLines(formatFile(current, from), formatFile(proposed, to));
    return from && to && lines.length === 0 ? [] : { from: from?.path, to: to?.path, lines };
  });
}

/** The number of a file follows from its code, so a reviewer needs to see only a false one. */
function hideCodeNumber(packed: PackedContent): PackedContent {
  const number = readCodeNumber(packed);
  const isTrue = number !== undefined && number === computeCodeNumber(packed, TYPES_MODULE);
  return isTrue ? replaceCodeNumber(packed, "<the number of this code>") : packed;
}

/** Lists the files in which a frozen copy differs; undefined if the code in force lacks that version. */
export function diffFrozenCopy(current: PackedContent, proposed: PackedContent, version: number): string[] | undefined {
  const select = (packed: PackedContent) =>
    new Map(
      packed.modules
        .map((each) => [toPathOnceFrozen(packed, each.path), each] as const)
        .filter(([path]) => getFrozenVersion(path) === version),
    );
  const [originals, copies] = [select(current), select(proposed)];
  if (originals.size === 0) return undefined;
  return [...new Set([...originals.keys(), ...copies.keys()])].filter((path) => {
    const [original, copy] = [originals.get(path), copies.get(path)];
    // Releases up to 0.5.0 list no types.
    if (original === undefined && path === toFrozenPath(version, TYPES_MODULE)) return false;
    return !(original && copy && isSameCode(current, original, proposed, copy));
  });
}

/** Lists the files that call `upgradeFrom` for the proposed version, and whose code differs from that in force. */
export function diffUpgradeFiles(current: PackedContent, proposed: PackedContent): string[] {
  const originals = listFiles(current);
  return [...listFiles(proposed).values()].flatMap((each) => {
    if (getFrozenVersion(each.path) > 0 || !each.text.includes(".upgradeFrom(")) return [];
    const original = originals.get(each.path);
    return original && readSyntax(current, original) === readSyntax(proposed, each) ? [] : each.path;
  });
}

function diffPackages(current: PackedContent, proposed: PackedContent): PackageDifference[] {
  const [before, after] = [groupByPackage(current), groupByPackage(proposed)];
  return [...new Set([...before.keys(), ...after.keys()])].sort().flatMap((name) => {
    const [old = [], next = []] = [before.get(name), after.get(name)];
    if (JSON.stringify(old) === JSON.stringify(next)) return [];
    const listVersions = (parts: typeof old): string[] => [...new Set(parts.map(({ version }) => version))];
    return { name, from: listVersions(old), to: listVersions(next) };
  });
}

/** The two modules that `cairn pack` writes for each application are short, so they are shown like its own files. */
function isBundled({ entry }: PackedContent, { path }: PackedModule): boolean {
  return path.startsWith("node_modules/") && path !== entry && path !== OPTIONAL_FIELDS_MODULE;
}

function listFiles(packed: PackedContent): Map<string, PackedModule> {
  return new Map(packed.modules.filter((each) => !isBundled(packed, each)).map((each) => [each.path, each]));
}

function groupByPackage(packed: PackedContent): Map<string, { version: string; module: PackedModule }[]> {
  const parts = packed.modules
    .filter((each) => isBundled(packed, each))
    .flatMap((module) =>
      listClaimedReleases(module).map((release) => {
        const at = release.lastIndexOf("@");
        return { name: at > 0 ? release.slice(0, at) : release, version: at > 0 ? release.slice(at + 1) : "", module };
      }),
    );
  return Map.groupBy(parts, ({ name }) => name);
}

function listClaimedReleases({ text }: PackedModule): string[] {
  return /^\/\/ Bundled from (.+)/.exec(text)?.[1]?.split(", ") ?? [LIBRARY_NAME];
}

function toPathOnceFrozen({ version }: PackedContent, path: string): string {
  return path.startsWith("node_modules/") || getFrozenVersion(path) > 0 ? path : toFrozenPath(version, path);
}

/** Names the target of an import, without the number that the bundler gives to a package by its order. */
function describeTarget({ modules }: PackedContent, path: string): string {
  const numbered = /^node_modules\/\d+-/;
  const module = numbered.test(path) ? modules.find((each) => each.path === path) : undefined;
  if (module === undefined) return path;
  const names = listClaimedReleases(module).map((release) => release.replace(/(?<=.)@[^@]*$/, ""));
  return `${path.replace(numbered, "")} of ${names.join(", ")}`;
}

/** Returns a file's text, followed by what else decides how it runs, so that the lines keep their numbers. */
function formatFile(packed: PackedContent, module: PackedModule | undefined): string {
  if (module === undefined) return "";
  const facts = Object.entries(module.imports).map(
    ([specifier, path]) => `${JSON.stringify(specifier)} leads to ${JSON.stringify(describeTarget(packed, path))}`,
  );
  if (module.path === packed.entry) facts.push("starts the application with this file");
  // No module can have a line with this prefix.
  return module.text + facts.map((fact) => `//// cairn ${fact}\n`).join("");
}

/** Whether two modules differ at most in comments, layout, quotes and the spelling of import paths. */
function isSameCode(current: PackedContent, original: PackedModule, proposed: PackedContent, copy: PackedModule) {
  const syntax = readSyntax(current, original);
  return syntax !== undefined && syntax === readSyntax(proposed, copy) && copy.path !== proposed.entry;
}

/** Returns the syntax tree as text, with the targets of imports for their specifiers; undefined for a syntax error. */
function readSyntax(packed: PackedContent, module: PackedModule): string | undefined {
  const resolve = (specifier: string): string => {
    const relative = specifier.startsWith(".") ? posix.join(posix.dirname(module.path), specifier) : undefined;
    const path = Object.hasOwn(module.imports, specifier) ? module.imports[specifier] : relative;
    return path === undefined ? `library ${specifier}` : describeTarget(packed, toPathOnceFrozen(packed, path));
  };
  function normalize(this: AnyNode, key: string, value: unknown): unknown {
    if (key === "start" || key === "end") return undefined;
    if (this.type === "Literal" && key === "raw") return typeof this.value;
    if (this.type === "Literal" && key === "value") return String(value);
    if (Array.isArray(value)) return value.filter((each: AnyNode | null) => each?.type !== "EmptyStatement");
    const node = value as AnyNode | null;
    if (key === "key" && "computed" in this && !this.computed && node?.type !== "PrivateIdentifier")
      return node?.type === "Literal" ? String(node.value) : node?.type === "Identifier" && node.name;
    return key === "source" && node?.type === "Literal" ? resolve(String(node.value)) : value;
  }
  try {
    const isScript = packed.isIsolated && posix.basename(module.path) !== TYPES_MODULE;
    return JSON.stringify(parseModule((isScript ? module : toJavaScript(module)).text).body, normalize);
  } catch {
    return undefined;
  }
}
