/** Lets Node.js import the TypeScript that can be packed: for tests, seeds and scripts, and for trusted code. */
import module from "node:module";
import { fileURLToPath, pathToFileURL } from "node:url";
import { readLossyText } from "../../system/textFile.ts";
import { Resolver } from "./resolver.ts";
import { simplifySource, toScript } from "./simplifySource.ts";
import { addSyntaxErrorLocation } from "./sourceErrors.ts";
import { isCairnSource, isInstalledFile } from "./sourceFiles.ts";

/** Resolves an import that Node.js has not found. Rethrows the error of Node.js for a package's JavaScript. */
export function resolveMissedImport(
  specifier: string,
  { parentURL = "", conditions = [] }: Partial<module.ResolveHookContext>,
  error: unknown,
): module.ResolveFnOutput {
  if (!parentURL.startsWith("file:") || isCairnSource(parentURL) || ![...conditions].includes("import")) throw error;
  const importer = fileURLToPath(parentURL);
  if (isInstalledFile(importer) && !importer.endsWith("ts")) throw error;
  const resolver = new Resolver("node");
  const file = resolver.find(specifier, importer);
  if (!file) throw Object.assign(resolver.explainMissing(specifier, importer), { code: "ERR_MODULE_NOT_FOUND" });
  return { url: pathToFileURL(file).href, shortCircuit: true };
}

/** Loads a module in TypeScript, or JSON that is imported without an attribute; undefined for any other URL. */
export function loadTypedModule(
  url: string,
  { conditions = [], importAttributes }: Partial<module.LoadHookContext>,
  simplify: (file: string, text: string) => string = simplifySource,
): module.LoadFnOutput | undefined {
  const file = url.startsWith("file:") && !isCairnSource(url) ? fileURLToPath(url) : "";
  if (file.endsWith(".json") && [...conditions].includes("import") && importAttributes?.type === undefined)
    return { format: "json", source: readLossyText(file), shortCircuit: true };
  const text = /\.m?ts$/.test(file) ? readLossyText(file) : undefined;
  if (text === undefined || (/\brequire\(|\bexports\b/.test(text) && !/^[ \t]*(?:import|export) (?!type )/m.test(text)))
    return undefined;
  try {
    return { format: "module", source: toScript(file, simplify(file, text)), shortCircuit: true };
  } catch (error) {
    throw addSyntaxErrorLocation(file, error);
  }
}

export function enableTypeScriptImports(): void {
  module.registerHooks({
    resolve: (specifier, context, next) => {
      try {
        return next(specifier, context);
      } catch (error) {
        return resolveMissedImport(specifier, context, error);
      }
    },
    load: (url, context, next) => loadTypedModule(url, context) ?? next(url, context),
  });
}
