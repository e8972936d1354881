/** Resolves imports as Vite does, with the bundler's resolver. */
import { existsSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { dirname, join, resolve } from "node:path";
import { unescape } from "node:querystring";
import { pathToFileURL } from "node:url";
import type * as Bundler from "rolldown/experimental";
import { getSystemErrorCode } from "../../system/systemError.ts";
import { leadsToUnfrozenFile } from "./frozenVersions.ts";
import { recordResolution, type Resolution } from "./packInputs.ts";
import { findProjectFolder, getPackageRelease, isInstalledFile, recordLoadedFile } from "./sourceFiles.ts";
import { findTsconfig, listConfigValues, listTsconfigs } from "./tsconfig.ts";

/** The builds that a package can have, in the order in which isolated code prefers them. */
export const BUILDS = ["default", "browser", "node"] as const;
export type Build = (typeof BUILDS)[number];

/** `.js` comes first, because packages with both `x.js` and `x.mjs` expect the choice of `require`. */
const EXTENSIONS = [".js", ".mjs", ".mts", ".ts", ".jsx", ".tsx", ".json", ".node"];
const EXTENSION_ALIASES = { ".js": [".js", ".ts", ".tsx"], ".mjs": [".mjs", ".mts"], ".cjs": [".cjs", ".cts"] };

type Kind = "import" | "require";

/** The tarball runs a node without its dependencies, but whatever reads sources begins here. */
function loadBundler(): typeof Bundler {
  try {
    return createRequire(import.meta.url)("rolldown/experimental") as typeof Bundler;
  } catch (error) {
    if (getSystemErrorCode(error) !== "MODULE_NOT_FOUND") throw error;
    const remedy = "install Cairn with npm install, or use a packed file";
    throw new Error(`source files need the package rolldown, which is missing; ${remedy}`, { cause: error });
  }
}

/** A resolver caches what it has seen of the disk, so it serves for one reading of the sources. */
export class Resolver {
  readonly #bundler = loadBundler();
  readonly #factories = new Map<string, Bundler.ResolverFactory>();
  readonly #build: Build;

  constructor(build: Build) {
    this.#build = build;
  }

  /** Returns the imported file; false if the build for browsers replaces it by nothing; undefined if there is none. */
  find(specifier: string, importer: string, kind: Kind = "import"): string | false | undefined {
    const found = this.#search(specifier, importer, kind);
    recordResolution({ build: this.#build, specifier, importer, kind, found });
    return found;
  }

  #search(specifier: string, importer: string, kind: Kind): string | false | undefined {
    for (const factory of this.#listFactories(specifier, importer, kind)) {
      const { path, error } = factory.resolveFileSync(importer, specifier);
      if (error?.startsWith("Path is ignored") === true && this.#build === "browser") return false;
      // An installed package with the name of a module of Node.js may be there by the chance of hoisting.
      if (isBuiltin(specifier))
        return path && getPackageRelease(path)?.folder === getPackageRelease(importer)?.folder ? path : undefined;
      if (path === undefined || /\.d\.[cm]?ts$/.test(path) || (path === importer && !isPath(specifier))) continue;
      if (!isPath(specifier) && !isInstalledFile(path)) {
        // A later alias, or a new file under `baseUrl`, can take a name by which a frozen version imports a package.
        if (leadsToUnfrozenFile(importer, path)) continue;
        recordConfiguration(specifier, importer);
      }
      return existsSync(path) ? path : path.replace(/[?#][^?#/\\]*$/, "");
    }
    // Node.js reads a path as a URL, in which `%20` is a space.
    const decoded = isPath(specifier) ? unescape(specifier) : specifier;
    return decoded === specifier ? undefined : this.#search(decoded, importer, kind);
  }

  /** Returns the file that an import of types leads to, which may be a declaration file. */
  findTypes(specifier: string, importer: string): string | undefined {
    const stem = specifier.replace(/\.m?[jt]s$/, "");
    let found = this.find(specifier, importer) || undefined;
    for (const factory of this.#listFactories(specifier, importer, "import"))
      for (const each of [specifier, `${stem}.d.ts`, `${stem}/index.d.ts`])
        found ??= factory.resolveFileSync(importer, each).path;
    return found;
  }

  /** Says why an import leads to no file, and records the files that could repair it, which `cairn dev` watches. */
  explainMissing(specifier: string, importer: string): Error {
    const stems = isPath(specifier) ? [resolve(dirname(importer), specifier)] : this.#expandAlias(specifier, importer);
    if (!isPath(specifier)) recordConfiguration(specifier, importer);
    for (const file of stems.flatMap(listSpellings)) if (!existsSync(file)) recordLoadedFile(pathToFileURL(file).href);
    const [factory] = this.#listFactories(specifier, importer, "import");
    const { path, error = "" } = factory?.resolveFileSync(importer, specifier) ?? {};
    if (path !== undefined && leadsToUnfrozenFile(importer, path))
      return new Error(`'${specifier}' in ${importer} leads to ${path}, which is not frozen; let it name its package`);
    const cause = /^(?:$|Cannot find module)/.test(error) ? "" : `: ${error}`;
    const isPackage = stems.length === 0 && cause === "" && /^@?\w/.test(specifier);
    const what = isPackage ? `package '${specifier}'` : `module '${stems[0] ?? specifier}'`;
    return new Error(`Cannot find ${what} imported from ${importer}${cause}`);
  }

  #expandAlias(specifier: string, importer: string): string[] {
    try {
      const folder = findProjectFolder(importer);
      const aliases: unknown = specifier.startsWith("#")
        ? listConfigValues([join(folder, "package.json")], "imports")[0]
        : Reflect.get(this.#bundler.resolveTsconfig(importer)?.tsconfig.compilerOptions ?? {}, "paths");
      return Object.entries(aliases ?? {}).flatMap(([pattern, targets]) => {
        const [prefix = "", suffix] = pattern.split("*");
        if (suffix === undefined ? specifier !== prefix : prefix === "" || !specifier.startsWith(prefix)) return [];
        const middle = specifier.slice(prefix.length, specifier.length - (suffix?.length ?? 0));
        return [targets as string].flat().map((each) => resolve(folder, each.replace("*", middle)));
      });
    } catch {
      return []; // The resolver reports a damaged configuration.
    }
  }

  /**
   * Aliases come from the tsconfig.json that includes the file, or else from the nearest one, which may leave out
   * frozen versions. Packages are found despite a damaged tsconfig.json, and with any build that they have.
   */
  *#listFactories(specifier: string, importer: string, kind: Kind): Generator<Bundler.ResolverFactory> {
    const hasAliases = !isPath(specifier) && !isBuiltin(specifier) && !isInstalledFile(importer);
    const configFile = hasAliases ? findTsconfig(importer) : undefined;
    if (configFile !== undefined) {
      yield this.#getFactory(this.#build, kind, "auto");
      yield this.#getFactory(this.#build, kind, { configFile });
    }
    for (const build of new Set([this.#build, ...BUILDS])) yield this.#getFactory(build, kind);
  }

  #getFactory(build: Build, kind: Kind, tsconfig?: "auto" | { configFile: string }): Bundler.ResolverFactory {
    const key = JSON.stringify([build, kind, tsconfig]);
    const fields = build === "browser" ? ["browser"] : [];
    const factory =
      this.#factories.get(key) ??
      new this.#bundler.ResolverFactory({
        ...(tsconfig && { tsconfig }),
        conditionNames: [build, kind, ...(build === "node" && kind === "import" ? ["module-sync"] : [])],
        mainFields: [...fields, "main", "module"],
        aliasFields: fields,
        extensions: EXTENSIONS,
        extensionAlias: EXTENSION_ALIASES,
        nodePath: false,
      });
    this.#factories.set(key, factory);
    return factory;
  }
}

/** Whether each import still leads where it has led. */
export function areResolutionsUnchanged(resolutions: readonly Resolution[]): boolean {
  const resolvers = new Map<string, Resolver>();
  return resolutions.every(({ build, specifier, importer, kind, found }) => {
    const resolver = resolvers.getOrInsertComputed(build, () => new Resolver(build as Build));
    return resolver.find(specifier, importer, kind as Kind) === found;
  });
}

/** Whether a specifier is a relative or absolute path, and not the name of a package or an alias. */
export function isPath(specifier: string): boolean {
  return /^(?:\.{1,2}$|\.{0,2}\/)/.test(specifier);
}

function listSpellings(path: string): string[] {
  if (/\.(?:m?[jt]s|json)$/.test(path)) return [path, path.replace(/js$/, "ts")];
  return [path, join(path, "index")].flatMap((stem) => EXTENSIONS.map((each) => stem + each));
}

function recordConfiguration(specifier: string, importer: string): void {
  const manifest = specifier.startsWith("#") ? [join(findProjectFolder(importer), "package.json")] : [];
  for (const file of [...manifest, ...listTsconfigs(importer)]) recordLoadedFile(pathToFileURL(file).href);
}
