// Builds the playground as a folder that any web server can serve, and that opens from the disk as well. It is one page
// with one script. The script is not a module, because browsers load no modules from `file:`.
//
//   node scripts/build-playground.mjs [--quiet] [DIR]      default: dist/playground

import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";
import { recordPackages } from "./bundled-packages.mjs";
import { forBrowsers, withTheme } from "./for-browsers.mjs";
import { switchedRules } from "./switched-rules.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const page = join(root, "tools", "playground", "page");
const args = process.argv.slice(2);
const dir = args.find((arg) => arg !== "--quiet") ?? join(root, "dist", "playground");

const bundle = await rolldown({
  input: join(page, "main.ts"),
  platform: "browser",
  plugins: [forBrowsers, switchedRules, recordPackages],
  treeshake: { moduleSideEffects: false },
  tsconfig: false,
});
await bundle.write({ file: join(dir, "playground.js"), format: "iife", minify: true });
await bundle.close();
mkdirSync(dir, { recursive: true });
copyFileSync(join(page, "index.html"), join(dir, "index.html"));
writeFileSync(join(dir, "page.css"), withTheme(join(page, "page.css")));
copyFileSync(join(root, "src", "explorer", "icon.svg"), join(dir, "icon.svg"));

const files = ["index.html", "page.css", "icon.svg", "playground.js"];
const bytes = files.reduce((sum, name) => sum + gzipSync(readFileSync(join(dir, name))).length, 0);
if (!args.includes("--quiet")) console.log(`${join(dir, "index.html")}: ${bytes} bytes with gzip, all together`);
