/**
 * Lists the files that a package requires by a computed name, as moment does with `./locale/de`. The bundler cannot
 * include them, and a package that misses one may silently fall back to a default.
 */
import { existsSync, readdirSync } from "node:fs";
import { dirname, join, posix, sep } from "node:path";
import type { Plugin } from "rolldown";
import { recordInput } from "./packInputs.ts";

/** Matches `require("./locale/" + name)`, also with a template or an alias of `require`, and captures the folder. */
const COMPUTED_REQUIRE = /[rR]equire\(["'`](\.[\w./-]{0,100}\/)(?:["'`] ?\+|\$\{)/g;

export const unpackedFilesPlugin: Plugin = {
  name: "unpacked-files",
  intro({ moduleIds }) {
    const calls = moduleIds.flatMap((id) => {
      const { code, meta } = this.getModuleInfo(id) ?? {};
      const folders = new Set([...(code ?? "").matchAll(COMPUTED_REQUIRE)].map(([, folder = ""]) => folder));
      return [...folders].map((folder) => {
        const importPath = posix.join(id.replace(/(?<=.)@[^/]+/, ""), "..", folder);
        const files = listScripts(join(dirname(String(meta?.["file"])), folder));
        return `__noteUnpackedFiles(...${JSON.stringify([folder, importPath, files])});`;
      });
    });
    if (calls.length === 0) return "";
    return ['import { noteUnpackedFiles as __noteUnpackedFiles } from "node:module";', ...calls].join("\n");
  },
};

function listScripts(folder: string): string[] {
  recordInput(join(folder, sep));
  return existsSync(folder)
    ? readdirSync(folder)
        .filter((name) => /\.(?:js|json)$/.test(name))
        .sort()
    : [];
}
