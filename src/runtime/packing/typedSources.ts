/** Reads an application's own source files with their types, so including those from which only types are imported. */
import { createRequire } from "node:module";
import type { parseAst } from "rolldown/parseAst";
import { readLossyText } from "../../system/textFile.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { findProjectFolder, isInProject } from "./sourceFiles.ts";

/** An import of a file by a path or by a name that begins with `#`. */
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
export async function readTypedSources(entry: string): Promise<TypedSource[]> {
  const parser = await import("rolldown/parseAst");
  const folder = findProjectFolder(entry);
  const reached = new Set([entry]);
  const sources: TypedSource[] = [];
  for (const file of reached) {
    const text = normalizeText(readLossyText(file));
    const program = !/\.[cm]?[jt]sx?$/.test(file) ? undefined : parser.parseAst(text, { lang: toLanguage(file) }, file);
    const imports = listImports(program, file);
    sources.push({ file, text, program, imports });
    for (const each of imports) if (isInProject(each.file, folder)) reached.add(each.file);
  }
  return sources;
}

function toLanguage(file: string): "dts" | "tsx" | "ts" | "js" {
  if (/\.d\.[cm]?ts$/.test(file)) return "dts";
  return file.endsWith("sx") ? "tsx" : file.endsWith("ts") ? "ts" : "js";
}

/** Visits all nodes, because `import("./types.ts")` can stand in any type. */
function listImports(program: unknown, importer: string): FileImport[] {
  const imports: FileImport[] = [];
  const nodes = [program];
  for (const node of nodes) {
    if (typeof node !== "object" || node === null) continue;
    for (const child of Object.values(node)) nodes.push(child);
    const { source } = node as { readonly source?: { value?: unknown; start: number; end: number } | null };
    if (typeof source?.value !== "string" || !/^[./#]/.test(source.value)) continue;
    const file = resolveFile(source.value, importer);
    if (file !== undefined) imports.push({ specifier: source.value, file, start: source.start, end: source.end });
  }
  return imports.sort((a, b) => a.start - b.start);
}

/** An import of types may name `./types.ts` as TypeScript allows it: with the extension `.js`, or with none. */
function resolveFile(specifier: string, importer: string): string | undefined {
  const stem = specifier.replace(/\.m?[jt]s$/, "");
  for (const each of [specifier, ...[".ts", ".mts", ".tsx", ".d.ts", "/index.ts"].map((end) => stem + end)]) {
    try {
      return createRequire(importer).resolve(each);
    } catch {
      // The next spelling may lead to a file.
    }
  }
  return undefined;
}
