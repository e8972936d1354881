// Parts of the build that all web pages share. The rolldown plugin replaces the files that need Node by the files of the
// same name in src/client/browser. Any other import of a node: module fails the build.

import { readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";

const REPLACED = [
  "/base/hash.ts",
  "/streamPool.ts",
  "/nativeSigning.ts",
  "/directRequest.ts",
  "/queryBatcher.ts",
  "/nodeAccess.ts",
];

export const forBrowsers = {
  name: "for-browsers",
  resolveId(source, importer) {
    if (isBuiltin(source)) throw new Error(`${importer} imports ${source}: a web page has no Node modules`);
    if (!REPLACED.some((end) => source.endsWith(end))) return undefined;
    return fileURLToPath(new URL(`../src/client/browser/${basename(source)}`, import.meta.url));
  },
};

/** Returns a page's style sheet, preceded by the colours and type that all pages share. */
export function withTheme(file) {
  return [new URL("../src/explorer/theme.css", import.meta.url), file]
    .map((each) => readFileSync(each, "utf8"))
    .join("\n");
}
