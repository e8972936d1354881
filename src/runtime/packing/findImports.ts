/**
 * Finds the imports of an application without running it. Node.js resolves them, so they lead to the files that a test
 * imports. For that, the process needs the flag `--experimental-import-meta-resolve`.
 */
import { statSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type AnyNode, getLineInfo, parse } from "acorn";
import { stripTypes } from "../../system/typeScript.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { memoizeResult } from "./packCache.ts";
import { addSyntaxErrorLocation, assertNotNodeBuiltIn, findUnsupportedReason } from "./sourceErrors.ts";
import {
  findProjectFolder,
  type ImportingFile,
  isInProject,
  isCairnSpecifier,
  recordLoadedFile,
  readModuleType,
  walkImports,
} from "./sourceFiles.ts";
import { readLossyText } from "../../system/textFile.ts";

export interface Imports {
  /** The application's own files. */
  readonly files: readonly ImportingFile[];
  /** The names that the application imports from each CommonJS or JSON file of a package. */
  readonly commonJs: ReadonlyMap<string, readonly string[]>;
}

/** Follows the imports of an entry file. Throws an Error that names the faulty file. */
export function findImports(entry: string): Imports {
  const folder = findProjectFolder(entry);
  const isOwn = (file: string): boolean => isInProject(file, folder);
  const names = new Map<string, string[]>();
  recordLoadedFile(pathToFileURL(entry).href);
  const files = walkImports(entry, isOwn, (file) => {
    const imports = new Map<string, string>();
    for (const statement of parseApplicationFile(file)) {
      const specifier = "source" in statement && statement.source?.type === "Literal" && statement.source.value;
      if (typeof specifier !== "string" || isCairnSpecifier(specifier)) continue;
      const imported = resolveImport(specifier, file);
      imports.set(specifier, imported);
      if (!isOwn(imported)) names.set(imported, [...(names.get(imported) ?? []), ...listImportedNames(statement)]);
    }
    return imports;
  });
  return { files, commonJs: new Map([...names].filter(([file]) => !isEsModule(file))) };
}

function readScript(file: string): string {
  const text = normalizeText(readLossyText(file));
  return file.endsWith("ts") ? memoizeResult(["script", text], () => stripTypes(text)) : text;
}

/** Parses a source file, refuses unsupported syntax, and returns its imports and re-exports. */
function parseApplicationFile(file: string): readonly AnyNode[] {
  try {
    if (file.endsWith(".json")) JSON.parse(readScript(file));
    if (!/\.m?[jt]s$/.test(file)) return [];
    const text = readScript(file);
    return memoizeResult(["imports", text], () => {
      const program = parse(text, { ecmaVersion: "latest", sourceType: "module" });
      assertSupportedSyntax(program, text);
      return program.body.filter((statement) => "source" in statement && statement.source);
    });
  } catch (error) {
    throw addSyntaxErrorLocation(file, error);
  }
}

function assertSupportedSyntax(node: AnyNode, text: string): void {
  const why = findUnsupportedReason(node);
  if (why !== undefined) {
    const { line, column } = getLineInfo(text, node.start);
    throw new SyntaxError(`${why} (${line}:${column})`);
  }
  for (const child of (Object.values(node) as unknown[]).flat())
    if ("type" in Object(child)) assertSupportedSyntax(child as AnyNode, text);
}

function resolveImport(specifier: string, importer: string): string {
  assertNotNodeBuiltIn(importer, specifier);
  const url = import.meta.resolve(specifier, pathToFileURL(importer));
  const file = url.startsWith("file:") ? fileURLToPath(url) : undefined;
  const found = file && statSync(file, { throwIfNoEntry: false });
  if (file === undefined || (found && !found.isFile()))
    throw new Error(`${importer} imports ${specifier}, which is not a file; name a file, with its extension`);
  recordLoadedFile(url);
  if (!found) throw new Error(`Cannot find module '${file}' imported from ${importer}`);
  return file;
}

function listImportedNames(statement: AnyNode): string[] {
  return ("specifiers" in statement ? statement.specifiers : []).flatMap((each) => {
    const name = each.type === "ImportSpecifier" ? each.imported : each.type === "ExportSpecifier" && each.local;
    return name && name.type === "Identifier" ? name.name : [];
  });
}

/** Detects an ES module as Node.js does: by the extension, then by the type in package.json, and then by the syntax. */
function isEsModule(file: string): boolean {
  if (!/\.[jt]s$/.test(file)) return /\.m[jt]s$/.test(file);
  const type = readModuleType(file);
  if (type === "module" || type === "commonjs") return type === "module";
  try {
    parse(readScript(file), { ecmaVersion: "latest", sourceType: "commonjs" });
    return false;
  } catch {
    return true;
  }
}
