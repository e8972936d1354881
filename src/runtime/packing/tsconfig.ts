/** Reads what the resolver does not tell of a tsconfig.json: the files that it consists of, and its options. */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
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
