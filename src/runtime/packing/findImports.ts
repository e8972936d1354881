/** Finds the imports of an application without running it. */
import { pathToFileURL } from "node:url";
import { type AnyNode, getLineInfo, parse } from "acorn";
import { normalizeText } from "../loading/packedFile.ts";
import { memoizeResult } from "./packCache.ts";
import { type Build, Resolver } from "./resolver.ts";
import { simplifySource, toScript } from "./simplifySource.ts";
import { listNodes, parseModule } from "./syntax.ts";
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
import { readLossyText, readText, SOURCE_MAX_BYTES } from "../../system/textFile.ts";

export interface Imports {
  /** The application's own files. */
  readonly files: readonly ImportingFile[];
  /** The names that the application imports from each CommonJS or JSON file of a package. */
  readonly commonJs: ReadonlyMap<string, readonly string[]>;
}

/** Follows the imports of an entry file. Throws an Error that names the faulty file. */
export function findImports(entry: string, build: Build): Imports {
  const resolver = new Resolver(build);
  const folder = findProjectFolder(entry);
  const isOwn = (file: string): boolean => isInProject(file, folder);
  const names = new Map<string, string[]>();
  recordLoadedFile(pathToFileURL(entry).href);
  const files = walkImports(entry, isOwn, (file) => {
    const imports = new Map<string, string>();
    for (const statement of parseApplicationFile(file)) {
      const specifier = "source" in statement && statement.source?.type === "Literal" && statement.source.value;
      if (typeof specifier !== "string" || isCairnSpecifier(specifier)) continue;
      assertNotNodeBuiltIn(file, specifier);
      const imported = resolver.find(specifier, file);
      if (!imported) throw resolver.explainMissing(specifier, file);
      recordLoadedFile(pathToFileURL(imported).href);
      imports.set(specifier, imported);
      if (!isOwn(imported)) names.getOrInsert(imported, []).push(...listImportedNames(statement));
    }
    return imports;
  });
  return { files, commonJs: new Map([...names].filter(([file]) => !isEsModule(file))) };
}

/** Simplifies a file of an isolated application. */
export function simplifyIsolated(file: string, text: string): string {
  return memoizeResult(["simple", file, text], () => simplifySource(file, text));
}

/** Refuses invalid bytes, which would change the strings of the application without notice. */
function readScript(file: string): string {
  const text = normalizeText(readText(file, SOURCE_MAX_BYTES));
  return toScript(file, simplifyIsolated(file, text));
}

/** Parses a source file, refuses unsupported syntax, and returns its imports and re-exports. */
function parseApplicationFile(file: string): readonly AnyNode[] {
  try {
    if (file.endsWith(".json")) JSON.parse(readScript(file));
    if (!/\.m?[jt]s$/.test(file)) return [];
    const text = readScript(file);
    return memoizeResult(["imports", text], () => {
      const program = parseModule(text);
      for (const node of listNodes([program])) assertSupportedSyntax(node, text);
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
  if (type === "module" || (type === "commonjs" && file.endsWith("js"))) return type === "module";
  try {
    parse(toScript(file, normalizeText(readLossyText(file))), { ecmaVersion: "latest", sourceType: "commonjs" });
    return false;
  } catch {
    return true;
  }
}
