/** Compares the frozen copies and the stored types of a proposed file with the code in force, without running either. */
import { posix } from "node:path";
import type { AnyNode } from "acorn";
import type { PackedContent, PackedModule } from "../runtime/loading/packedFile.ts";
import { toJavaScript } from "../runtime/packing/guestLibrary.ts";
import { getFrozenVersion, readTypes, toFrozenPath, TYPES_MODULE } from "../runtime/packing/reviewLayout.ts";
import { isMembers, type Members, type StoredType, UNKNOWN } from "../runtime/packing/storedTypes.ts";
import { createUseTest, parseModule } from "../runtime/packing/syntax.ts";

export interface SourceComparison {
  /** Whether each frozen version of the proposed file is known to equal the chain's code for that version. */
  readonly frozen: readonly { readonly version: number; readonly verified: boolean }[];
  /** The problems quote names from the files, which are untrusted. */
  readonly mistakes: readonly { readonly problem: string; readonly remedy: string }[];
  /** The changes that the stored entries may or may not fit. They quote names, too. */
  readonly warnings?: readonly string[];
}

/**
 * Compares by the versions in the two files, because the chain can name a version that does not serve.
 * @param removed the collections that only the code in force has
 */
export function compareSources(
  current: PackedContent | undefined,
  proposed: PackedContent,
  removed: readonly string[],
): SourceComparison {
  const mistakes: { problem: string; remedy: string }[] = [];
  const versions = [...new Set(proposed.modules.map(({ path }) => getFrozenVersion(path)))];
  const frozen = versions
    .filter((version) => version > 0 && version < proposed.version)
    .map((version) => {
      const differing = current && listDifferences(current, proposed, version);
      if (differing?.length)
        mistakes.push({
          problem: `the frozen copy of version ${version} differs from the code in force, in ${differing.join(", ")}`,
          remedy: `${version === current?.version ? "Run cairn freeze on" : "Check out"} the sources that are in force and take that copy, or override with --force`,
        });
      return { version, verified: differing?.length === 0 };
    });
  const before = current?.version === proposed.version ? readTypes(current, 0) : undefined;
  const after = readTypes(proposed, 0);
  const changed = listMisfits(before, after, removed);
  if (Object.entries(before ?? {}).some(([name, old]) => !canFit(old, after?.[name] ?? UNKNOWN)))
    mistakes.push({
      problem: `the stored form of ${changed.join(", ")} changes within version ${proposed.version}, so nothing converts the entries`,
      remedy:
        "If the migration to this version has failed and the earlier one serves, or all stored entries fit, override with --force. " +
        "Otherwise put your edits aside, run cairn freeze, and bring them back",
    });
  else if (changed.length > 0) {
    const doubt = `the type of ${changed.join(", ")} changes within version ${proposed.version}, and nothing converts the entries`;
    return { frozen, mistakes, warnings: [`${doubt}. Unless all of them fit, run cairn freeze before this edit`] };
  }
  return { frozen, mistakes };
}

/** Lists the files and types in which a frozen version differs; undefined if the code in force lacks that version. */
function listDifferences(current: PackedContent, proposed: PackedContent, version: number): string[] | undefined {
  const [originals, copies] = [readVersion(current, version), readVersion(proposed, version)];
  if (originals.size === 0) return undefined;
  const paths = [...new Set([...originals.keys(), ...copies.keys()])];
  const types = readTypes(current, version === current.version ? 0 : version);
  // Releases up to 0.5.0 also packed the modules from which only types are imported, so a copy may lack those.
  const optional = new Set([...originals.values()].flatMap((each) => each?.unusedImports ?? []));
  for (const target of optional)
    for (const each of originals.get(target.replace(/^file /, ""))?.imports ?? []) optional.add(each);
  // The code in force may be the frozen copy itself, behind a module that only exports it.
  if (current.modules.some(({ path }) => getFrozenVersion(path) === current.version))
    for (const [path, syntax] of originals) if (syntax?.isAlias) optional.add(`file ${path}`);
  const isSame = (path: string): boolean => {
    const [original, copy] = [originals.get(path), copies.get(path)];
    if (!copies.has(path)) return optional.has(`file ${path}`);
    if (copy === undefined || copy.tree !== original?.tree) return false;
    return copy.imports.every((each) => original.imports.includes(each));
  };
  return [
    ...paths.filter((path) => !isSame(path)),
    ...listMisfits(types, readTypes(proposed, version), []).map((name) => `the type of ${name}`),
  ];
}

/** Returns the syntax of a version's own modules, by the paths that they have once it is frozen. */
function readVersion(packed: PackedContent, version: number): Map<string, Syntax | undefined> {
  const locate = (path: string): string =>
    path.startsWith("node_modules/") || getFrozenVersion(path) > 0 ? path : toFrozenPath(packed.version, path);
  const isTypes = ({ path }: PackedModule): boolean =>
    locate(path) === toFrozenPath(version, TYPES_MODULE) && readTypes(packed, getFrozenVersion(path)) !== undefined;
  const modules = packed.modules.filter((each) => getFrozenVersion(locate(each.path)) === version && !isTypes(each));
  return new Map(modules.map((each) => [locate(each.path), readSyntax(each, packed.isIsolated, locate)]));
}

interface Syntax {
  /** The syntax tree as text, without unused imports, and with the targets of imports for their specifiers. */
  readonly tree: string;
  /** The targets of all imports, and of those whose names the module does not use. */
  readonly imports: readonly string[];
  readonly unusedImports: readonly string[];
  /** Whether the module only exports what other modules export. */
  readonly isAlias: boolean;
}

/** Returns undefined for a module with a syntax error. */
function readSyntax(module: PackedModule, isIsolated: boolean, locate: (path: string) => string): Syntax | undefined {
  const resolve = (specifier: string): string => {
    const relative = specifier.startsWith(".") ? posix.join(posix.dirname(module.path), specifier) : undefined;
    const path = Object.hasOwn(module.imports, specifier) ? module.imports[specifier] : relative;
    if (path === undefined) return `library ${specifier}`;
    // The bundler numbers the packages in the order in which it meets them.
    return `file ${locate(path).replace(/^node_modules\/\d+-/, () => `package ${relative ? "" : specifier} `)}`;
  };
  function normalize(this: AnyNode, key: string, value: unknown): unknown {
    if (key === "start" || key === "end") return undefined;
    if (this.type === "Literal" && key === "raw") return typeof this.value;
    if (this.type === "Literal" && key === "value") return String(value);
    if (Array.isArray(value)) return value.filter((each: AnyNode | null) => each?.type !== "EmptyStatement");
    const node = value as AnyNode | null;
    return key === "source" && node?.type === "Literal" ? resolve(String(node.value)) : value;
  }
  try {
    const { text } = isIsolated ? module : toJavaScript(module);
    const program = parseModule(text);
    const isUsed = createUseTest(program);
    const [imports, unusedImports]: [string[], string[]] = [[], []];
    const body = program.body.flatMap((node): AnyNode | [] => {
      if ("source" in node && node.source) imports.push(resolve(String(node.source.value)));
      if (node.type !== "ImportDeclaration" || !text.slice(node.start, node.source.start).includes("from")) return node;
      const specifiers = node.specifiers.filter(({ local }) => isUsed(local.name));
      if (specifiers.length > 0) return { ...node, specifiers };
      unusedImports.push(resolve(String(node.source.value)));
      return [];
    });
    const isAlias = body.every((node) => node.type === "ExportNamedDeclaration" && node.source);
    return { tree: JSON.stringify(body, normalize), imports, unusedImports, isAlias };
  } catch {
    return undefined;
  }
}

function listMisfits(before: Members | undefined, after: Members | undefined, removed: readonly string[]): string[] {
  return Object.entries(before ?? {}).flatMap(([name, old]) =>
    removed.includes(name) ? name : (findMisfit(old, after?.[name] ?? UNKNOWN, name) ?? []),
  );
}

/** Returns the path of a member at which a value of the old type does not fit the new one, or is lost to it. */
function findMisfit(old: StoredType, next: StoredType, path: string): string | undefined {
  if (old === next || old === UNKNOWN || next === UNKNOWN) return undefined;
  if (Array.isArray(old)) return old.map((each) => findMisfit(each, next, path)).find(Boolean);
  if (Array.isArray(next)) {
    const misfits = next.map((each) => findMisfit(old, each, path));
    return misfits.includes(undefined) ? undefined : (misfits.at(-1) ?? path);
  }
  if (!isMembers(old)) return widenLiteral(old) === next ? undefined : path;
  if (!isMembers(next)) return path;
  return Object.keys({ ...old, ...next })
    .map((name) => {
      const [inner, type] = [name.startsWith("[") ? path + name : `${path}.${name}`, next[name]];
      if (type === undefined) return inner;
      if (Object.hasOwn(old, name)) return findMisfit(old[name] as StoredType, type, inner);
      return [type].flat().includes("undefined") ? undefined : inner;
    })
    .find(Boolean);
}

/** Whether some value of the old type fits the new one, apart from an empty list or record. */
function canFit(old: StoredType, next: StoredType): boolean {
  if (old === UNKNOWN || next === UNKNOWN) return true;
  if (Array.isArray(old)) return old.some((each) => canFit(each, next));
  if (Array.isArray(next)) return next.some((each) => canFit(old, each));
  if (!isMembers(old) && !isMembers(next))
    return old === next || widenLiteral(old) === next || widenLiteral(next) === old;
  if (!isMembers(old) || !isMembers(next)) return false;
  if ([old, next].some((each) => "[]" in each || "[key]" in each))
    return Object.entries(next).every(([name, type]) => canFit(old[name] ?? UNKNOWN, type));
  return Object.entries(next).every(([name, type]) => canFit(old[name] ?? "undefined", type));
}

function widenLiteral(type: string): string {
  if (type === "true" || type === "false") return "boolean";
  return type.startsWith('"') ? "string" : /^\d/.test(type) ? "number" : type;
}
