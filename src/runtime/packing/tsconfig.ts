/** Reads what the resolver does not tell of a tsconfig.json: the files that it consists of, and its options. */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { type AnyNode, parseExpressionAt } from "acorn";
import { readLossyText } from "../../system/textFile.ts";
import { readModuleType } from "./sourceFiles.ts";
import { listNodes } from "./syntax.ts";

export function findTsconfig(file: string): string | undefined {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder))
    if (existsSync(join(folder, "tsconfig.json"))) return join(folder, "tsconfig.json");
  return undefined;
}

/** Lists the nearest tsconfig.json of a file, and then those that it extends or references. */
export function listTsconfigs(file: string): string[] {
  const configs = new Set([findTsconfig(file) ?? []].flat());
  for (const config of configs) {
    const names = [...listConfigValues([config], "extends").flat().reverse(), ...listConfigValues([config], "path")];
    for (const name of names.map(String).flatMap((each) => [each, `${each}/tsconfig.json`])) {
      try {
        const found = createRequire(config).resolve(name);
        if (found.endsWith(".json")) configs.add(found);
      } catch {
        // The next spelling may lead to a file.
      }
    }
  }
  return [...configs];
}

/** Lists the folders above a file, the nearest first. */
export function listFoldersAbove(file: string): string[] {
  return dirname(file) === file ? [] : [dirname(file), ...listFoldersAbove(dirname(file))];
}

/**
 * Lists the paths to which `paths` or `baseUrl` could lead a name. The list has more than the resolver tries, because it
 * combines the options of all given files.
 */
export function listAliasTargets(specifier: string, configs: readonly string[]): string[] {
  const aliases = listConfigValues(configs, "paths").flatMap((paths) => matchAliases(specifier, paths));
  const baseUrls = listConfigValues(configs, "baseUrl").map(String);
  const toRelative = (path: string): string => path.replace("${configDir}", ".");
  return configs.flatMap((config) =>
    [".", ...baseUrls].flatMap((base) =>
      [specifier, ...aliases].map((target) => resolve(dirname(config), toRelative(base), toRelative(target))),
    ),
  );
}

/** Applies the patterns of `paths` in a tsconfig.json, or of `imports` in a package.json, to a name. */
export function matchAliases(specifier: string, aliases: unknown): string[] {
  return Object.entries(aliases ?? {}).flatMap(([pattern, targets]) => {
    const [prefix = "", suffix] = pattern.split("*");
    if (suffix === undefined ? specifier !== prefix : !specifier.startsWith(prefix)) return [];
    const middle = specifier.slice(prefix.length, specifier.length - (suffix?.length ?? 0));
    return [targets as unknown].flat().flatMap((each) => (typeof each === "string" ? each.replace("*", middle) : []));
  });
}

/** Lists the values of a name, at any depth, in JSON files that may have comments. A damaged file has none. */
export function listConfigValues(files: readonly string[], name: string): unknown[] {
  return files.flatMap((file) => {
    try {
      return listNodes([parseExpressionAt(readLossyText(file), 0, { ecmaVersion: "latest" })]).flatMap((node) =>
        node.type === "Property" && toValue(node.key) === name ? [toValue(node.value)] : [],
      );
    } catch {
      return [];
    }
  });
}

function toValue(node: AnyNode | null): unknown {
  if (node?.type === "ArrayExpression") return node.elements.map(toValue);
  if (node?.type === "ObjectExpression") return Object.fromEntries(node.properties.map(toValue) as [string, unknown][]);
  if (node?.type === "Property") return [toValue(node.key), toValue(node.value)];
  return node?.type === "Literal" ? node.value : undefined;
}

/** Gives a relative import the extension that `tsc` accepts in the project of the importing file. */
export function spellImport(path: string, importer: string): string {
  const configs = listTsconfigs(importer);
  const read = (name: string): unknown => listConfigValues(configs, name)[0];
  const allowsTs = ["allowImportingTsExtensions", "rewriteRelativeImportExtensions"].map(read).includes(true);
  if ((configs.length === 0 || allowsTs) && !path.endsWith(".d.ts")) return path;
  const isModule = readModuleType(importer) === "module" || importer.endsWith(".mts");
  const extension = isModule && /^node/i.test(String(read("module"))) ? ".js" : "";
  return path.replace(/(?:\.d)?\.tsx?$/, extension).replace(/\.mts$/, ".mjs");
}
