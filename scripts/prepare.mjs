// The script `prepare`: npm runs it after `npm ci`, and when it installs or packs this package from a folder or a git
// address. It builds the package if the sources are there. An installed copy is built already, and has only this script.

import { spawnSync } from "node:child_process";
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const root = realpathSync(fileURLToPath(new URL("..", import.meta.url)));
const { env } = process;
const isWindows = process.platform === "win32";
const isGlobal = env["npm_config_global"] === "true" || env["npm_config_location"] === "global";
// npm clones a git address, and starts a second npm in the clone to install the tools of the build. Only that one has
// this variable. It inherits `--global`, so it installs nothing, and links the clone into the global folder instead.
const isInClone = "_PACOTE_NO_PREPARE_" in env;

if (existsSync(join(root, "scripts", "build.mjs"))) {
  if (isGlobal && isInClone) removeLinkToClone();
  if (isGlobal && !existsSync(join(root, "node_modules", "typescript"))) installTools();
  await import("./build.mjs");
}

/** Puts back the empty folder. Otherwise the first npm would unpack the package into the clone, which it then deletes. */
function removeLinkToClone() {
  const place = join(env["npm_config_global_prefix"], isWindows ? "" : "lib", "node_modules", env["npm_package_name"]);
  if (!existsSync(place) || !lstatSync(place).isSymbolicLink() || realpathSync(place) !== root) return;
  unlinkSync(place);
  mkdirSync(place);
}

/** Runs `npm ci`, which runs this script again. */
function installTools() {
  const { status, error } = spawnSync(
    process.execPath,
    [env["npm_execpath"], "ci", "--include=dev", "--include=optional", "--no-audit", "--no-fund"],
    { cwd: root, stdio: "inherit", env: { ...env, npm_config_global: "false", npm_config_location: "project" } },
  );
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}
