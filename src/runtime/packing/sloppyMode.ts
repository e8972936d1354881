/**
 * Preserves sloppy (non-strict) mode for CommonJS files without "use strict". A bundle is an ES module, in which only
 * code evaluated from a string can be non-strict. So this plug-in turns each such file's wrapper function into a string
 * passed to `eval`.
 */
import { tokenizer, tokTypes } from "acorn";
import type { Plugin } from "rolldown";

/** Matches the code that the bundler emits before the wrapper function of a CommonJS file. */
const COMMONJS_WRAPPER = /^var require_[\w$]+ = (?:\/\* @__PURE__ \*\/ )?__commonJS(?:Min)?\(/m;
/** Matches the identifiers that the bundler generates for other modules and for its helpers. */
const GENERATED_NAMES = /^(?:require_|init_|__)|_exports(?:\$\d+)?$/;

export const sloppyModePlugin: Plugin = {
  name: "sloppy-mode",
  renderChunk(code, { modules }) {
    let changed = code;
    let generated: readonly string[] | undefined;
    for (const [id, module] of Object.entries(modules)) {
      const text = module.code ?? "";
      const wrapper = COMMONJS_WRAPPER.exec(text);
      if (wrapper === null || id.endsWith(".json") || hasUseStrictDirective(this.getModuleInfo(id)?.code ?? ""))
        continue;
      const [start, end] = [wrapper.index + wrapper[0].length, text.lastIndexOf(");")];
      const sloppy = generateSloppyWrapper(text.slice(start, end), (generated ??= listBundlerIdentifiers(code)));
      changed = changed.replace(text.slice(wrapper.index, end), () => wrapper[0] + sloppy);
    }
    return changed === code ? null : changed;
  },
};

function hasUseStrictDirective(source: string): boolean {
  for (const { type, start, end } of tokenizer(source, { ecmaVersion: "latest" })) {
    if (type !== tokTypes.string && type !== tokTypes.semi) break;
    if (source.slice(start + 1, end - 1) === "use strict") return true;
  }
  return false;
}

function listBundlerIdentifiers(chunk: string): string[] {
  const declarations = chunk.match(/^(?:(?:var|function) [\w$]+|import \{[^}\n]*\})/gm) ?? [];
  return [...new Set(declarations.join(" ").match(/[\w$]+/g))].filter((name) => GENERATED_NAMES.test(name));
}

function generateSloppyWrapper(closure: string, generated: readonly string[]): string {
  const words = new Set(closure.match(/[\w$]+/g));
  const names = generated.filter((name) => words.has(name)).join(", ");
  const literal = `\`(${names}) => ${closure.replaceAll(/\\|`|\$\{/g, "\\$&")}\``;
  return `(...given) => globalThis.eval(${literal})(${names})(...given)`;
}
