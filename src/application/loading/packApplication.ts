/** Packs an application: its own files as they are, and its packages through a bundler (see packedFile.ts). */
import { readFileSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { posix, relative, sep } from "node:path";
import { stripVTControlCharacters, types } from "node:util";
import type { Plugin } from "rolldown";
import { err, type Result } from "../../../base/result.ts";
import { isolate } from "./guestLibrary.ts";
import { filesFrom } from "./importGraph.ts";
import { isOfNode, isOwnFile } from "./loadApplication.ts";
import { encodePacked, type Packed, type PackedModule, plainText, type Source } from "./packedFile.ts";
import { placeless } from "./placeless.ts";
import { messageOf } from "../../system/systemError.ts";

const PACKAGES = "node_modules";

export interface PackedApplication {
  readonly packed: Packed;
  /** Names and versions of the packages in the file. */
  readonly packages: readonly string[];
  /** Files outside the project that its own files import by path. They are bundled like packages, so no sandbox holds them. */
  readonly outside: readonly string[];
}

/** @param place source files that this process has loaded */
export async function packApplication(place: Source, isIsolated: boolean): Promise<Result<PackedApplication, string>> {
  const pathOf = (file: string): string => relative(place.folder, file).split(sep).join("/");
  const isOwn = (file: string): boolean => file.startsWith(place.folder) && isOwnFile(file);
  /** Names of the bundler's entries, by the files of packages that the application imports. */
  const entries = new Map<string, string>();
  const entryOf = (specifier: string, file: string): string => {
    const name = posix.basename(specifier).replaceAll(/[^\w-]/g, "_");
    if (!entries.has(file)) entries.set(file, `${entries.size + 1}-${name}`);
    return `${PACKAGES}/${entries.get(file)}.js`;
  };
  const files = filesFrom(place.file, isOwn);
  const outside = files.flatMap(({ imports }) =>
    imports.flatMap(([specifier, to]) => (/^\.{0,2}\//.test(specifier) && !isOwn(to) ? pathOf(to) : [])),
  );
  const own = files.map(({ file, imports }): PackedModule => {
    const path = pathOf(file);
    const targets = imports
      .map(([specifier, to]) => [specifier, isOwn(to) ? pathOf(to) : entryOf(specifier, to)] as const)
      .filter(([specifier, to]) => !/^\.\.?\//.test(specifier) || posix.join(posix.dirname(path), specifier) !== to);
    return { path, imports: Object.fromEntries(targets), text: plainText(readFileSync(file, "utf8")) };
  });
  const commonJs = own.find(({ path }) => !/\.(?:m?[jt]s|json)$/.test(path));
  if (commonJs !== undefined) return err(`${commonJs.path}: an application's own files are ES modules or JSON`);
  try {
    const { modules, packages } = await bundle(entries, place.folder, isOwn, isIsolated);
    const { name, version, exported } = place;
    const trusted = { name, version, isIsolated: false, entry: pathOf(place.file), modules: [...own, ...modules] };
    const packed = encodePacked(isIsolated ? await isolate(trusted, exported) : trusted);
    return packed.ok ? { ok: true, value: { packed: packed.value, packages, outside: [...new Set(outside)] } } : packed;
  } catch (error) {
    return err(`its packages cannot be bundled: ${stripVTControlCharacters(messageOf(error))}`);
  }
}

async function bundle(
  entries: ReadonlyMap<string, string>,
  folder: string,
  isOwn: (file: string) => boolean,
  isIsolated: boolean,
): Promise<{ readonly modules: PackedModule[]; readonly packages: string[] }> {
  if (entries.size === 0) return { modules: [], packages: [] };
  const { rolldown } = await import("rolldown");
  const packages = new Set<string>();
  const stubs = new Map<string, string>();
  const inputOf = (file: string, name: string): string => {
    const stub = stubOf(file);
    if (stub === undefined) return file;
    stubs.set(`${name}.mjs`, stub);
    return `${name}.mjs`;
  };
  const ofStubs: Plugin = {
    name: "stubs",
    resolveId: (id) => (stubs.has(id) ? id : null),
    load: (id) => stubs.get(id),
  };
  const build = await rolldown({
    input: Object.fromEntries([...entries].map(([file, name]) => [name, inputOf(file, name)])),
    cwd: folder,
    platform: "node",
    // Imports lead to the files that Node would load, and these files stay as they are.
    resolve: { mainFields: ["main"] },
    treeshake: false,
    optimization: { inlineConst: false },
    // Many packages look for a variable that turns on their checks for development.
    ...(isIsolated && { transform: { define: { "process.env": "({})" } } }),
    tsconfig: false,
    external: (specifier) => isBuiltin(specifier) || isOfNode(specifier),
    plugins: [ofStubs, placeless(folder, isOwn, packages)],
    onLog: (_, { code, message }) => {
      if (code === "UNRESOLVED_IMPORT") throw new Error(message);
    },
  });
  try {
    const { output } = await build.generate({
      format: "esm",
      minify: false,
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
    const modules = output.flatMap((each) =>
      each.type === "chunk" ? { path: `${PACKAGES}/${each.fileName}`, imports: {}, text: each.code } : [],
    );
    return { modules: modules.sort((a, b) => (a.path < b.path ? -1 : 1)), packages: [...packages].sort() };
  } finally {
    await build.close();
  }
}

/** An ES module that exports the members of a CommonJS file by name, as Node does; undefined for an ES module. */
function stubOf(file: string): string | undefined {
  const exported: unknown = createRequire(file)(file);
  if (types.isModuleNamespaceObject(exported)) return undefined;
  const names = new Set([
    "default",
    ...Object.keys(Object(exported) as object).filter((name) => /^[A-Za-z_$][\w$]*$/.test(name)),
  ]);
  return `export { ${[...names].join(", ")} } from ${JSON.stringify(file)};`;
}
