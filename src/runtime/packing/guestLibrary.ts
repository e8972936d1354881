/**
 * Adds this package's library and the Node.js polyfills to an isolated application's modules. Step counts depend on
 * every byte of the code, so the packed file includes them all, and no node release can change them.
 */
import { extname, posix } from "node:path";
import { fileURLToPath } from "node:url";
import type { InputOptions, Plugin } from "rolldown";
import { NEWEST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { type GuestProgram as Program, toPackagePath } from "../isolation/guestModules.ts";
import { getPackageRelease } from "./sourceFiles.ts";
import { normalizeText, type PackedContent, type PackedModule } from "../loading/packedFile.ts";
import { addCodeNumber, BLANK_CODE_NUMBER } from "../isolation/codeNumber.ts";
import { createStableIdPlugin } from "./stableModuleIds.ts";
import { toScript } from "./simplifySource.ts";

/** Resolves a path relative to `src`, without extension, to a file of this package. */
function resolveLibraryFile(path: string): string {
  return fileURLToPath(new URL(`../../${path}${extname(import.meta.url)}`, import.meta.url));
}

/** Modules that `guest/standIns.ts` replaces. */
const REPLACED_MODULES = [
  "../base/bytes",
  "../base/byteAllocators",
  "application/callSites",
  "application/legacy/checkedInheritance",
  "application/parseJson",
  "application/saltedHash",
];

/** The modules that files of `guest/proofs` replace in the verifier's bundle. */
const VERIFIER_STAND_INS = {
  "../base/base64url": "bytes",
  "../base/bytes": "bytes",
  "../base/hash": "hash",
  "accounts/chains/signature": "signature",
};

interface LibraryModule {
  /** The import specifier of the library module. */
  readonly name: string;
  readonly path: string;
  /** The module is packed only if the application's source matches this pattern. Without one, it is always packed. */
  readonly usedBy?: RegExp;
  /** Whether the module defines global names, so that it has to run before the application. */
  readonly isGlobal?: true;
}

const definePolyfillModule = (name: string, file: string, usedBy?: RegExp): LibraryModule => ({
  name,
  path: `runtime/guest/builtIns/${file}`,
  ...(usedBy && { usedBy }),
  isGlobal: true,
});

const SERVE_MODULE: LibraryModule = { name: "cairn-ledger/serve", path: "runtime/guest/serve" };
const CHAINS_MODULE: LibraryModule = {
  name: "cairn-ledger/chains/v1",
  path: "accounts/chains/index",
  usedBy: /["']cairn-ledger\/chains\/v1["']/,
};
/** The verifier of proofs needs real bytes, so it shares no module with the rest of the library. */
const VERIFIER_MODULE: LibraryModule = { name: "cairn-ledger/verifier", path: "accounts/chains/verifier" };
const LIBRARY_MODULES: readonly LibraryModule[] = [
  definePolyfillModule("cairn-ledger/console", "console"),
  definePolyfillModule("cairn-ledger/corrections", "corrections"),
  definePolyfillModule("cairn-ledger/text", "text", /\bText(?:En|De)coder\b|["']cairn-ledger\/chains\/v1["']/),
  definePolyfillModule("cairn-ledger/structuredClone", "structuredClone", /\bstructuredClone\b/),
  definePolyfillModule("cairn-ledger/lastMatch", "lastMatch", /\bRegExp\.\$\d/),
  definePolyfillModule("cairn-ledger/collation", "collation", /\blocaleCompare\b/),
  definePolyfillModule("cairn-ledger/dateTimeFormat", "dateTimeFormat", /\bnew Intl\.DateTimeFormat\b/),
  definePolyfillModule("buffer", "buffer", /\bBuffer\b|["'](?:node:)?buffer["']/),
  definePolyfillModule("url", "url", /\bURL(?:SearchParams)?\b|["'](?:node:)?url["']/),
  { name: "module", path: "runtime/guest/builtIns/module", usedBy: /["'](?:node:)?module["']/ },
  { name: "cairn-ledger/application", path: "application/index" },
  { name: "cairn-ledger/accounts/v1", path: "accounts/v1/index", usedBy: /["']cairn-ledger\/accounts\/v1["']/ },
  { name: "cairn-ledger/accounts/v2", path: "accounts/v2/index", usedBy: /["']cairn-ledger\/accounts\/v2["']/ },
  {
    name: "cairn-ledger/documents/v1",
    path: "accounts/documents/index",
    usedBy: /["']cairn-ledger\/documents\/v1["']/,
  },
  CHAINS_MODULE,
];

/** The library's entry file and its packed path. An import by file path must not bundle a second copy. */
export const LIBRARY = {
  file: resolveLibraryFile("application/index"),
  path: toPackagePath("cairn-ledger/application"),
};
const MAIN_MODULE_PATH = toPackagePath("cairn-ledger/main");
const EXAMINE_MODULE: LibraryModule = { name: "cairn-ledger/examine", path: "runtime/guest/examine" };

/** The bundles of the library, by the names of their parts. They do not depend on the application's files. */
const libraries = new Map<string, readonly PackedModule[]>();

/**
 * Adds the library and the main module that isolated code needs.
 * @param exported name under which the entry exports the application
 */
export async function buildIsolatedContent(
  content: Omit<PackedContent, "isIsolated">,
  exported: string,
): Promise<PackedContent> {
  const zods = findZodModules(content.modules);
  const program = await addGuestLibrary(content, SERVE_MODULE, [
    `import { serve } from "${SERVE_MODULE.name}";`,
    `import { ${JSON.stringify(exported)} as application } from "application";`,
    ...zods.map((path, index) => `import * as zod${index} from ${JSON.stringify(`../../${path}`)};`),
    `serve(application, [${zods.map((_, index) => `zod${index}`).join(", ")}], ${BLANK_CODE_NUMBER});`,
  ]);
  const changesProducers = content.modules.some(({ text }) => text.includes("proposeProducers")) || undefined;
  const modules = program.modules.map((each) => ({ ...each, text: normalizeText(each.text) }));
  return { ...content, ...addCodeNumber({ ...program, modules }), isIsolated: true, changesProducers };
}

/** Finds the paths of the modules that the code imports as Zod, whose compiler the library uses. */
function findZodModules(modules: readonly PackedModule[]): string[] {
  const specifiers = ["zod", "zod/v4", "zod/mini"];
  return [...new Set(modules.flatMap(({ imports }) => specifiers.flatMap((each) => imports[each] ?? [])))];
}

/**
 * Builds a program that reports the exports of an application and of the given packages. Used only for packing, never
 * on a chain.
 */
export function buildExaminationProgram(program: Program, packages: readonly string[], time: number): Promise<Program> {
  const loaders = packages.map((path) => `() => import(${JSON.stringify(`../../${path}`)})`);
  return addGuestLibrary(program, EXAMINE_MODULE, [
    `import { examine } from "${EXAMINE_MODULE.name}";`,
    `await examine(() => import("application"), [${loaders.join(", ")}], ${time});`,
  ]);
}

/**
 * Adds the library modules that the code uses and a generated main module, and chooses the newest runtime.
 * @param server the module that serves the host's calls
 * @param start the lines of the main module that start `server`
 */
async function addGuestLibrary(
  { entry, modules }: Program,
  server: LibraryModule,
  start: readonly string[],
): Promise<Program> {
  const parts = [
    ...LIBRARY_MODULES.filter(({ usedBy }) => modules.some(({ text }) => usedBy?.test(text) ?? true)),
    server,
  ];
  const lines = [...parts.flatMap(({ name, isGlobal }) => (isGlobal ? `import "${name}";` : [])), ...start];
  const main = { path: MAIN_MODULE_PATH, imports: { application: entry }, text: lines.join("\n") };
  const own = modules.map(toJavaScript);
  const key = parts.map(({ name }) => name).join();
  const library = libraries.get(key) ?? (await bundleLibrary(parts));
  libraries.set(key, library);
  return { runtime: NEWEST_RUNTIME.hash, entry: MAIN_MODULE_PATH, modules: [...own, main, ...library] };
}

/** Converts TypeScript or JSON to JavaScript. Types become spaces, so errors keep their line numbers. */
export function toJavaScript(module: PackedModule): PackedModule {
  const { path, text } = module;
  if (!path.endsWith(".json")) return { ...module, text: toScript(path, text) };
  // Use `JSON.parse` if the text may contain the key `__proto__`, which in an object literal would set the prototype.
  return {
    ...module,
    text: `export default ${/__proto__|\\u00[5-7]/.test(text) ? `JSON.parse(${JSON.stringify(text)})` : text}`,
  };
}

async function bundleLibrary(parts: readonly LibraryModule[]): Promise<PackedModule[]> {
  const replaced = new Set(REPLACED_MODULES.map(resolveLibraryFile));
  const replacement = (file: string): string => {
    if (parts.includes(EXAMINE_MODULE) && file === resolveLibraryFile("application/callSites"))
      return resolveLibraryFile("runtime/guest/definitionStacks");
    if (file === resolveLibraryFile("application/shortcuts")) return resolveLibraryFile("runtime/guest/shortcuts");
    if (file === resolveLibraryFile("application/libraryEntries"))
      return resolveLibraryFile("runtime/guest/libraryEntries");
    if (replaced.has(file)) return resolveLibraryFile("runtime/guest/standIns");
    const release = getPackageRelease(file)?.release ?? "";
    if (release.startsWith("tr46@")) return resolveLibraryFile("runtime/guest/builtIns/hostNames");
    if (release.startsWith("@exodus/bytes@")) return resolveLibraryFile("runtime/guest/builtIns/percentEncoding");
    return file;
  };
  if (!parts.includes(CHAINS_MODULE)) return bundleModules(parts, replacement);
  const linkVerifier: Plugin = {
    name: "verifier",
    resolveId: (specifier, importer = "") =>
      posix.join(importer, "..", specifier).includes(`/${VERIFIER_MODULE.path}.`)
        ? { id: VERIFIER_MODULE.name, external: true }
        : undefined,
  };
  return [...(await bundleModules(parts, replacement, { plugins: [linkVerifier] })), ...(await bundleVerifier())];
}

function bundleVerifier(): Promise<PackedModule[]> {
  const standIns = new Map(
    Object.entries(VERIFIER_STAND_INS).map(([path, name]) => [
      resolveLibraryFile(path),
      resolveLibraryFile(`runtime/guest/proofs/${name}`),
    ]),
  );
  return bundleModules(
    [VERIFIER_MODULE],
    // A stand-in can import the module that it replaces.
    (file, importer) => (standIns.get(file) === importer ? file : (standIns.get(file) ?? file)),
    // The verifier takes the same path whether or not the application has the polyfill of Buffer.
    { transform: { define: { Buffer: "undefined" } }, treeshake: { moduleSideEffects: false } },
  );
}

async function bundleModules(
  parts: readonly LibraryModule[],
  replacement: (file: string, importer: string | undefined) => string,
  options: InputOptions = {},
): Promise<PackedModule[]> {
  const { rolldown } = await import("rolldown");
  await using build = await rolldown({
    ...options,
    input: Object.fromEntries(parts.map(({ name, path }) => [name, resolveLibraryFile(path)])),
    platform: "neutral",
    resolve: { mainFields: ["main"] },
    tsconfig: false,
    plugins: [options.plugins, createStableIdPlugin("", () => false, new Set(), { replacement })],
    onLog: (_, { code, message }) => {
      if (code === "UNRESOLVED_IMPORT") throw new Error(message);
    },
  });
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
}
