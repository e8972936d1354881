/**
 * Builds the modules of a packed file: the application's own files one by one, and its npm packages through a bundler.
 * The bundler runs no package code, and ignores the project's own options and plug-ins.
 */
import { posix, relative, sep } from "node:path";
import { stripVTControlCharacters } from "node:util";
import type { Plugin } from "rolldown";
import { getErrorMessage } from "../../system/systemError.ts";
import { type Packed, type PackedModule, normalizeText } from "../loading/packedFile.ts";
import type { InheritanceReport } from "../../application/inheritance/removedFields.ts";
import { LIBRARY } from "./guestLibrary.ts";
import { createStableIdPlugin } from "./stableModuleIds.ts";
import { memoizeResult } from "./packCache.ts";
import { type Build, Resolver } from "./resolver.ts";
import { sloppyModePlugin } from "./sloppyMode.ts";
import { unpackedFilesPlugin } from "./unpackedFiles.ts";
import {
  findProjectFolder,
  type ImportingFile,
  isInProject,
  isCairnSpecifier,
  readModuleType,
  toCairnSpecifier,
} from "./sourceFiles.ts";
import { readLossyText, readText, SOURCE_MAX_BYTES } from "../../system/textFile.ts";

const PACKAGES = "node_modules";

export interface Bundle {
  readonly entry: string;
  readonly modules: readonly PackedModule[];
  /** Maps each package file that the application imports to its module path in the packed file. */
  readonly paths: ReadonlyMap<string, string>;
  /** Names and versions of the packages. */
  readonly packages: readonly string[];
  /**
   * Files outside the project that its own files import by path. They are bundled like packages, and so are not
   * sandboxed.
   */
  readonly outside: readonly string[];
}

export interface PackedApplication extends Pick<Bundle, "packages" | "outside"> {
  readonly packed: Packed;
  /**
   * Uses of removed fields and indexes by operations inherited from earlier versions; undefined if the search did not
   * finish.
   */
  readonly oldForm: InheritanceReport | undefined;
}

interface BundleOptions {
  readonly isIsolated: boolean;
  readonly build: Build;
  /** Returns the text that is packed for a file of the application. */
  readonly simplify: (file: string, text: string) => string;
  /** Returns the export names of a CommonJS or JSON file; undefined for an ES module. */
  readonly listMembers: (file: string) => readonly string[] | undefined;
}

/** Thrown if files cannot be packed, although Node.js may be able to load them. */
export class BundleError extends Error {}

/**
 * Collects an application's files, and bundles its packages. Throws BundleError.
 * @param files the application's own files
 */
export async function bundleApplication(
  entry: string,
  files: readonly ImportingFile[],
  options: BundleOptions,
): Promise<Bundle> {
  const folder = findProjectFolder(entry);
  const pathOf = (file: string): string => relative(folder, file).split(sep).join("/");
  const isOwn = (file: string): boolean => isInProject(file, folder);
  /** Maps each package file that the application imports to the name of its bundler entry point. */
  const entries = new Map<string, string>();
  const entryOf = (specifier: string, file: string): string => {
    if (options.isIsolated && file === LIBRARY.file) return LIBRARY.path;
    const name = posix.basename(specifier).replaceAll(/[^\w-]/g, "_");
    if (!entries.has(file)) entries.set(file, `${entries.size + 1}-${name}`);
    return `${PACKAGES}/${entries.get(file)}.js`;
  };
  const outside = files.flatMap(({ imports }) =>
    imports.flatMap(([specifier, to]) => (/^\.{0,2}\//.test(specifier) && !isOwn(to) ? pathOf(to) : [])),
  );
  const own = files.map(({ file, imports }): PackedModule => {
    const path = pathOf(file);
    const targets = imports
      .map(([specifier, to]) => [specifier, isOwn(to) ? pathOf(to) : entryOf(specifier, to)] as const)
      .filter(([specifier, to]) => !/^\.\.?\//.test(specifier) || posix.join(posix.dirname(path), specifier) !== to);
    return {
      path,
      imports: Object.fromEntries(targets),
      text: options.simplify(file, readOwnSource(file)),
    };
  });
  const commonJs = own.find(({ path }) => !/\.(?:m?[jt]s|json)$/.test(path));
  if (commonJs !== undefined)
    throw new BundleError(`${commonJs.path}: an application's own files are ES modules or JSON`);
  try {
    const inputs = ["packages", folder, [...entries], [...entries.keys()].map(options.listMembers), options];
    const { modules, packages } = await memoizeResult(inputs, () => bundlePackages(entries, folder, isOwn, options));
    const paths = new Map([...entries.keys()].map((file) => [file, entryOf("", file)]));
    return {
      entry: pathOf(entry),
      modules: [...own, ...modules].map(renameLibrary),
      paths,
      packages,
      outside: [...new Set(outside)],
    };
  } catch (error) {
    throw new BundleError(`its packages cannot be bundled: ${stripVTControlCharacters(getErrorMessage(error))}`, {
      cause: error,
    });
  }
}

function renameLibrary(module: PackedModule): PackedModule {
  const text = module.text.replaceAll(/(?<=\b(?:from|import)\s{0,80}["'])cairn-ledger-client[\w/]+/g, toCairnSpecifier);
  return { ...module, text };
}

async function bundlePackages(
  entries: ReadonlyMap<string, string>,
  folder: string,
  isOwn: (file: string) => boolean,
  { isIsolated, build, listMembers }: BundleOptions,
): Promise<{ readonly modules: PackedModule[]; readonly packages: string[] }> {
  if (entries.size === 0) return { modules: [], packages: [] };
  const { rolldown } = await import("rolldown");
  const packages = new Set<string>();
  const stubs = new Map<string, string>();
  const inputOf = (file: string, name: string): string => {
    const members = listMembers(file);
    if (members === undefined) return file;
    stubs.set(`${name}.mjs`, generateEsmWrapper(file, members));
    return `${name}.mjs`;
  };
  const ofStubs: Plugin = {
    name: "stubs",
    resolveId: (id) => (stubs.has(id) ? id : null),
    load: (id) => stubs.get(id),
  };
  const unresolved: string[] = [];
  await using bundler = await rolldown({
    input: Object.fromEntries([...entries].map(([file, name]) => [name, inputOf(file, name)])),
    cwd: folder,
    platform: "node",
    treeshake: false,
    optimization: { inlineConst: false },
    // Define an empty `process.env`, because many packages read it to enable development checks.
    ...(isIsolated && { transform: { define: { "process.env": "({})" } } }),
    tsconfig: false,
    external: isCairnSpecifier,
    plugins: [
      ofStubs,
      createStableIdPlugin(folder, isOwn, packages, { resolver: new Resolver(build) }),
      isIsolated && [sloppyModePlugin, unpackedFilesPlugin],
    ],
    onLog: (_, { code, message }) => {
      if (code === "UNRESOLVED_IMPORT") unresolved.push(message);
    },
  });
  const { output } = await bundler.generate({
    format: "esm",
    minify: false,
    // Preserve the execution order; otherwise modules that several entry points share would run before all others.
    strictExecutionOrder: entries.size > 1,
    keepNames: true, // a receipt may contain the name of an error's class
    comments: { legal: true, annotation: false, jsdoc: false },
    banner: ({ moduleIds }) =>
      `// Bundled from ${
        [...packages]
          .filter((each) => moduleIds.some((id) => id.startsWith(`${each}/`)))
          .sort()
          .join(", ") || "the bundler's helpers"
      }`,
    entryFileNames: "[name].js",
    chunkFileNames: "shared-[hash].js",
  });
  if (unresolved.length > 0) throw new Error(unresolved.sort().join("\n"));
  const modules = output.flatMap((each) =>
    each.type === "chunk" ? { path: `${PACKAGES}/${each.fileName}`, imports: {}, text: each.code } : [],
  );
  return { modules: modules.sort((a, b) => (a.path < b.path ? -1 : 1)), packages: [...packages].sort() };
}

/** Writes an ES module that exports the members of a CommonJS file by name, as Node does. */
function generateEsmWrapper(file: string, members: readonly string[]): string {
  // The bundler finds no default export in a script that only has side effects, such as a polyfill.
  const isUntyped = file.endsWith(".js") && readModuleType(file) !== "commonjs";
  if (members.length === 0 && isUntyped && !/\b(?:exports|module)\b/.test(readLossyText(file)))
    return `import ${JSON.stringify(file)}; export default {};`;
  const names = new Set(["default", ...members.filter((name) => /^[A-Za-z_$][\w$]*$/.test(name))]);
  return `export { ${[...names].join(", ")} } from ${JSON.stringify(file)};`;
}

/** Refuses invalid bytes, which would change the strings of the application without notice. */
function readOwnSource(file: string): string {
  try {
    return normalizeText(readText(file, SOURCE_MAX_BYTES));
  } catch (error) {
    throw new BundleError(`${file}: ${getErrorMessage(error)}`);
  }
}
