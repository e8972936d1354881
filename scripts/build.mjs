// Builds the package into dist/, unless dist/ was built from the same sources.
//
//   node scripts/build.mjs [--clean]     --clean removes the old dist/ first
//
// `npm ci` runs it, and so does each npm script that needs the build. It says nothing when nothing has changed.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** Folders whose files are part of the build, and tools that are not. */
const SOURCES = ["base", "chain", "consensus", "net", "src", "tools", "scripts"];
const NOT_BUILT = /^tools\/proofs\//;
const SETTINGS = ["package.json", "package-lock.json", "tsconfig.json", "tsconfig.build.json"];

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
const stamp = join(dist, ".built-from");

linkCommand();
const sources = fingerprint();
// A dist/ without tsc's build information was built in another way, and may have files that nothing loads.
const isOld = !existsSync(join(dist, ".tsbuildinfo"));
if (isOld || process.argv.includes("--clean")) rmSync(dist, { recursive: true, force: true });
if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== sources) build();

/** Links the command, so that `npx cairn` finds it. Without the link npm would pack and install the checkout first. */
function linkCommand() {
  const folder = join(root, "node_modules", ".bin");
  const link = join(folder, "cairn");
  if (existsSync(folder) && !existsSync(link) && process.platform !== "win32") {
    rmSync(link, { force: true });
    symlinkSync("../../bin/cairn.js", link);
  }
}

function fingerprint() {
  const hash = createHash("sha256");
  const files = SOURCES.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true })
      .map((name) => join(folder, String(name)).replaceAll("\\", "/"))
      .filter((file) => !NOT_BUILT.test(file))
      .filter((file) => statSync(join(root, file)).isFile()),
  );
  for (const file of [...SETTINGS, ...files]) {
    const content = readFileSync(join(root, file));
    hash.update(`${file} ${content.length}\n`).update(content);
  }
  return hash.digest("hex");
}

function build() {
  console.error("building cairn: some seconds, after a change only");
  mkdirSync(dist, { recursive: true });
  rmSync(stamp, { force: true });
  run("node_modules/typescript/bin/tsc", "-p", "tsconfig.build.json");
  run("scripts/build-browser.mjs", "--quiet");
  run("scripts/build-playground.mjs", "--quiet");
  run("scripts/build-command.mjs");
  writeFileSync(stamp, sources);
}

function run(script, ...args) {
  const { status, error } = spawnSync(process.execPath, [join(root, script), ...args], { cwd: root, stdio: "inherit" });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}
