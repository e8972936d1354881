/** Reads an application's own source files with their types, so including those from which only types are imported. */
import type { parseAst } from "rolldown/parseAst";
import { readLossyText } from "../../system/textFile.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { type Build, Resolver } from "./resolver.ts";
import { findProjectFolder, isCairnSpecifier, isInProject } from "./sourceFiles.ts";
import { listNodes } from "./syntax.ts";

interface FileImport {
  readonly specifier: string;
  readonly file: string;
  /** Offsets of the specifier, with its quotes. */
  readonly start: number;
  readonly end: number;
}

export interface TypedSource {
  readonly file: string;
  readonly text: string;
  /** Undefined for a file that is no script, such as JSON. */
  readonly program: ReturnType<typeof parseAst> | undefined;
  /** In the order of the text. An import that leads to no file is left out. */
  readonly imports: readonly FileImport[];
}

/** Lists the entry and the own files that it reaches. Throws for a syntax error. */
export async function readTypedSources(entry: string, build: Build = "default"): Promise<TypedSource[]> {
  const parser = await import("rolldown/parseAst");
  const resolver = new Resolver(build);
  const folder = findProjectFolder(entry);
  const reached = new Set([entry]);
  const sources: TypedSource[] = [];
  for (const file of reached) {
    const text = normalizeText(readLossyText(file));
    const program = !/\.[cm]?[jt]sx?$/.test(file) ? undefined : parser.parseAst(text, { lang: toLanguage(file) }, file);
    const imports = listImports(program, file, resolver);
    sources.push({ file, text, program, imports });
    // A file with types may also import styles and pictures, which are no sources.
    for (const each of imports)
      if (isInProject(each.file, folder) && /\.(?:[cm]?[jt]sx?|json)$/.test(each.file)) reached.add(each.file);
  }
  return sources;
}

function toLanguage(file: string): "dts" | "tsx" | "ts" | "jsx" {
  if (/\.d\.[cm]?ts$/.test(file)) return "dts";
  return file.endsWith("sx") ? "tsx" : file.endsWith("ts") ? "ts" : "jsx";
}

/** Visits all nodes, because `import("./types.ts")` can stand in any type. */
function listImports(program: unknown, importer: string, resolver: Resolver): FileImport[] {
  const imports: FileImport[] = [];
  for (const node of listNodes([program])) {
    const { source } = node as { readonly source?: { value?: unknown; start: number; end: number } | null };
    if (typeof source?.value !== "string" || isCairnSpecifier(source.value)) continue;
    const file = resolver.findTypes(source.value, importer);
    if (file !== undefined) imports.push({ specifier: source.value, file, start: source.start, end: source.end });
  }
  return imports.sort((a, b) => a.start - b.start);
}
