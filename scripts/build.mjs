// Builds the package into dist/, unless dist/ was built from the same sources.
//
//   node scripts/build.mjs [--clean]     --clean removes the old dist/ first
//
// `npm ci` runs it, and so does each npm script that needs the build. It says nothing when nothing has changed.

import "../bin/checkNodeRelease.js";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { digestOfSources } from "./source-digest.mjs";

/** Digits of the sources' digest in the version. */
const BUILD_DIGITS = 12;

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
const stamp = join(dist, ".built-from");

linkCommand();
const sources = digestOfSources(root);
// A dist/ without tsc's build information was built in another way, and may have files that nothing loads.
const isOld = !existsSync(join(dist, ".tsbuildinfo"));
if (isOld || process.argv.includes("--clean")) rmSync(dist, { recursive: true, force: true });
if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== sources) build();

/** Links the command, so that `npx --no cairn` finds it. Without the link npm would pack and install the checkout first. */
function linkCommand() {
  const folder = join(root, "node_modules", ".bin");
  const link = join(folder, "cairn");
  if (existsSync(folder) && !existsSync(link) && process.platform !== "win32") {
    rmSync(link, { force: true });
    symlinkSync("../../bin/cairn.js", link);
  }
}

function build() {
  console.error("building cairn: some seconds, after a change only");
  mkdirSync(dist, { recursive: true });
  rmSync(stamp, { force: true });
  run("node_modules/typescript/bin/tsc", "-p", "tsconfig.build.json");
  writeRelease();
  const bundled = (process.env["CAIRN_BUNDLED_PACKAGES"] = join(dist, ".bundled"));
  writeFileSync(bundled, "");
  run("scripts/build-runtime.mjs");
  run("scripts/build-browser.mjs", "--quiet");
  run("scripts/build-client.mjs");
  run("scripts/build-playground.mjs", "--quiet");
  run("scripts/build-command.mjs");
  run("scripts/build-notices.mjs", bundled);
  writeFileSync(stamp, sources);
}

/** Replaces the compiled src/node/release.ts. The bundle of the command takes this file, too. */
function writeRelease() {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const constants = { RELEASE: version, VERSION: `${version}+${sources.slice(0, BUILD_DIGITS)}` };
  const lines = Object.entries(constants).map(([name, value]) => `export const ${name} = ${JSON.stringify(value)};\n`);
  writeFileSync(join(dist, "src", "node", "release.js"), lines.join(""));
}

function run(script, ...args) {
  const { status, error } = spawnSync(process.execPath, [join(root, script), ...args], { cwd: root, stdio: "inherit" });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}
