/**
 * Completes the modules of an isolated application. Steps depend on every byte of the code, so the file
 * brings this package's library and all stand-ins for Node.js with it, and a node adds nothing that a release could change.
 */
import { extname, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { withoutTypes } from "../../system/typeScript.ts";
import { pathOfPackage } from "../isolation/guestModules.ts";
import { releaseOf } from "./sourceFiles.ts";
import type { PackedContent, PackedModule } from "../loading/packedFile.ts";
import { placeless } from "./placeless.ts";
import { reuseResult } from "./reuse.ts";

/** A file of this package, by its path from `src/application` without the extension. */
function fileOf(path: string): string {
  return fileURLToPath(new URL(`../${path}${extname(import.meta.url)}`, import.meta.url));
}

/** Modules that `guest/standIns.ts` replaces. */
const REPLACED = ["../../base/bytes", "../../base/memory", "callSites", "parseJson", "saltedHash"];

interface Part {
  /** The import specifier of the library module. */
  readonly name: string;
  readonly path: string;
  /** The module is packed only if the application's source matches this pattern. Without one, it is always packed. */
  readonly usedBy?: RegExp;
  /** Whether the module defines global names, so that it has to run before the application. */
  readonly isGlobal?: true;
}

const builtIn = (name: string, file: string, usedBy?: RegExp): Part => ({
  name,
  path: `guest/builtIns/${file}`,
  ...(usedBy && { usedBy }),
  isGlobal: true,
});

const SERVE: Part = { name: "cairn-ledger/serve", path: "guest/serve" };
const PARTS: readonly Part[] = [
  builtIn("cairn-ledger/console", "console"),
  builtIn("cairn-ledger/corrections", "corrections"),
  builtIn("cairn-ledger/text", "text", /\bText(?:En|De)coder\b/),
  builtIn("cairn-ledger/structuredClone", "structuredClone", /\bstructuredClone\b/),
  builtIn("cairn-ledger/lastMatch", "lastMatch", /\bRegExp\.\$\d/),
  builtIn("cairn-ledger/collation", "collation", /\blocaleCompare\b/),
  builtIn("cairn-ledger/dateTimeFormat", "dateTimeFormat", /\bnew Intl\.DateTimeFormat\b/),
  builtIn("buffer", "buffer", /\bBuffer\b|["'](?:node:)?buffer["']/),
  builtIn("url", "url", /\bURL(?:SearchParams)?\b|["'](?:node:)?url["']/),
  { name: "module", path: "guest/builtIns/module", usedBy: /["'](?:node:)?module["']/ },
  { name: "cairn-ledger/application", path: "index" },
  { name: "cairn-ledger/accounts/v1", path: "../accounts/v1/index", usedBy: /["']cairn-ledger\/accounts\/v1["']/ },
  { name: "cairn-ledger/accounts/v2", path: "../accounts/v2/index", usedBy: /["']cairn-ledger\/accounts\/v2["']/ },
  {
    name: "cairn-ledger/documents/v1",
    path: "../accounts/documents/index",
    usedBy: /["']cairn-ledger\/documents\/v1["']/,
  },
];

/** The library's entry file and its packed path. An import by file path must not bundle a second copy. */
export const LIBRARY = { file: fileOf("index"), path: pathOfPackage("cairn-ledger/application") };
const MAIN = pathOfPackage("cairn-ledger/main");
const EXAMINE: Part = { name: "cairn-ledger/examine", path: "guest/examine" };

type Program = Pick<PackedContent, "entry" | "modules">;

/**
 * Adds the library and the main module that isolated code needs.
 * @param exported name under which the entry exports the application
 */
export async function isolate(content: Omit<PackedContent, "isIsolated">, exported: string): Promise<PackedContent> {
  const zods = findZods(content.modules);
  const program = await addLibrary(content, SERVE, [
    `import { serve } from "${SERVE.name}";`,
    `import { ${JSON.stringify(exported)} as application } from "application";`,
    ...zods.map((path, index) => `import * as zod${index} from ${JSON.stringify(`../../${path}`)};`),
    `serve(application, [${zods.map((_, index) => `zod${index}`).join(", ")}]);`,
  ]);
  const changesProducers = content.modules.some(({ text }) => text.includes("proposeProducers")) || undefined;
  return { ...content, ...program, isIsolated: true, changesProducers };
}

/** Finds the paths of the modules that the code imports as Zod, whose compiler the library uses. */
function findZods(modules: readonly PackedModule[]): string[] {
  const specifiers = ["zod", "zod/v4", "zod/mini"];
  return [...new Set(modules.flatMap(({ imports }) => specifiers.flatMap((each) => imports[each] ?? [])))];
}

/** Makes a program that answers questions about an application, and about the packages at these paths. No chain runs it. */
export function isolateForExamination(program: Program, packages: readonly string[], time: number): Promise<Program> {
  const loaders = packages.map((path) => `() => import(${JSON.stringify(`../../${path}`)})`);
  return addLibrary(program, EXAMINE, [
    `import { examine } from "${EXAMINE.name}";`,
    `await examine(() => import("application"), [${loaders.join(", ")}], ${time});`,
  ]);
}

/** @param server the part that answers the host @param start lines of the main module that start that part */
async function addLibrary({ entry, modules }: Program, server: Part, start: readonly string[]): Promise<Program> {
  const parts = [...PARTS.filter(({ usedBy }) => modules.some(({ text }) => usedBy?.test(text) ?? true)), server];
  const lines = [...parts.flatMap(({ name, isGlobal }) => (isGlobal ? `import "${name}";` : [])), ...start];
  const main = { path: MAIN, imports: { application: entry }, text: lines.join("\n") };
  return {
    entry: MAIN,
    modules: [...modules.map(asJavaScript), main, ...(await reuseResult(["library", parts], () => bundled(parts)))],
  };
}

/** Converts TypeScript or JSON to JavaScript. Types become spaces, so errors keep their line numbers. */
function asJavaScript(module: PackedModule): PackedModule {
  const { path, text } = module;
  if (path.endsWith("ts")) return { ...module, text: reuseResult(["script", text], () => withoutTypes(text)) };
  if (!path.endsWith(".json")) return module;
  // In an object literal, the key `__proto__` would set the prototype.
  return {
    ...module,
    text: `export default ${/__proto__|\\u00[5-7]/.test(text) ? `JSON.parse(${JSON.stringify(text)})` : text}`,
  };
}

async function bundled(parts: readonly Part[]): Promise<PackedModule[]> {
  const { rolldown } = await import("rolldown");
  const replaced = new Set(REPLACED.map(fileOf));
  const replacement = (file: string): string => {
    if (parts.includes(EXAMINE) && file === fileOf("callSites")) return fileOf("guest/definitionStacks");
    if (file === fileOf("shortcuts")) return fileOf("guest/shortcuts");
    if (replaced.has(file)) return fileOf("guest/standIns");
    return releaseOf(file)?.release.startsWith("tr46@") === true ? fileOf("guest/builtIns/hostNames") : file;
  };
  const build = await rolldown({
    input: Object.fromEntries(parts.map(({ name, path }) => [name, fileOf(path)])),
    platform: "neutral",
    resolve: { mainFields: ["main"] },
    tsconfig: false,
    plugins: [placeless("", () => false, new Set(), replacement)],
    onLog: (_, { code, message }) => {
      if (code === "UNRESOLVED_IMPORT") throw new Error(message);
    },
  });
  try {
    const { output } = await build.generate({
      format: "esm",
      comments: { legal: true, annotation: false, jsdoc: false },
      entryFileNames: "[name].js",
      chunkFileNames: "cairn-ledger/shared-[hash].js",
    });
    return output
      .flatMap((each) =>
        each.type === "chunk" ? { path: posix.join("node_modules", each.fileName), imports: {}, text: each.code } : [],
      )
      .sort((a, b) => (a.path < b.path ? -1 : 1));
  } finally {
    await build.close();
  }
}
