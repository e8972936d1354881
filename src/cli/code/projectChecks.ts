/** Checks the manifest and the types of a project with frozen versions, for `cairn pack` and `cairn freeze`. */
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, resolve } from "node:path";
import { type FrozenVersion, MANIFEST_FILE } from "../../runtime/packing/frozenVersions.ts";
import { findProjectFolder, isInProject } from "../../runtime/packing/sourceFiles.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { toPrintable } from "../../system/displayText.ts";
import { isSamePath } from "../../system/realPath.ts";
import { Failure } from "../../system/failure.ts";
import { printError } from "../terminal.ts";

const OUTPUT_MAX_BYTES = 64 << 20;

/** Throws a usage error if the newest frozen version does not say which files are the project's entries. */
export function assertManifestIntact(frozen: readonly FrozenVersion[]): void {
  const last = frozen.at(-1);
  if (last === undefined || last.manifest !== undefined) return;
  const file = toPrintable(relative("", join(last.dir, MANIFEST_FILE)));
  throw new Failure("invalid", `${file} is missing or damaged; restore it, as with git restore ${file}`);
}

/** Runs `tsc` on the project of a module. Throws a usage error if the module or one of its imports has an error. */
export function assertTypesFit(file: string): void {
  const folder = findProjectFolder(file);
  const isInstalled =
    findPackage("typescript", file) && (findPackage("cairn-ledger", file) ?? findPackage("cairn-ledger-client", file));
  if (!file.endsWith("ts") || !existsSync(join(folder, "tsconfig.json")) || !isInstalled)
    return printError(
      "warning: types are not checked, so a missing conversion shows only in the trial, and only in a collection with a schema. " +
        "The check takes TypeScript files, a tsconfig.json, and the packages cairn-ledger and typescript in the project",
    );
  // Only the compiler beside this command runs, because packing somebody's project must not run that project's
  // packages.
  const compiler = findPackage("typescript", import.meta.url);
  if (compiler === undefined)
    return printError(
      "warning: types are not checked, because this installation has no TypeScript. The packed file is the same either way. " +
        "To check them, install typescript beside cairn, as with npm install -g typescript",
    );
  const project = runCompiler(compiler, join(folder, "tsconfig.json"));
  // Other files may need generated types that a fresh clone lacks, as the pages of Next.js do.
  const declarations = project.files.filter((each) => each.endsWith(".d.ts") && isInProject(resolve(each), folder));
  if (!project.isClean && !compilesAlone(compiler, folder, [file, ...declarations])) {
    const remedy =
      "Fix these errors of tsc. A property that upgradeFrom misses is a collection or job that needs a conversion";
    throw new Failure("invalid", [...project.messages, remedy].join("\n"));
  }
  if (!project.files.some((each) => isSamePath(each, file)))
    throw new Failure("invalid", `tsc does not check ${relative("", file)}; add it to "include" in tsconfig.json`);
}

/** Whether some files and their imports pass `tsc` with the options of their project; false if that cannot be tried. */
function compilesAlone(compiler: string, folder: string, files: readonly string[]): boolean {
  // The compiler looks for packages of types beside this file, so it has to be in the project.
  const config = join(folder, `.tsconfig-${randomUUID()}.json`);
  const compilerOptions = { composite: false, incremental: false, tsBuildInfoFile: null };
  try {
    writeAtomically(config, JSON.stringify({ extends: "./tsconfig.json", compilerOptions, files, include: [] }));
    return runCompiler(compiler, config).isClean;
  } catch {
    return false;
  } finally {
    rmSync(config, { force: true });
  }
}

function runCompiler(compiler: string, config: string): { isClean: boolean; files: string[]; messages: string[] } {
  const flags = ["--project", config, "--noEmit", "--noCheck", "false", "--listFiles", "--pretty", "false"];
  const { status, stdout, stderr, error } = spawnSync(process.execPath, [join(compiler, "bin", "tsc"), ...flags], {
    cwd: dirname(config),
    encoding: "utf8",
    maxBuffer: OUTPUT_MAX_BYTES,
  });
  if (error !== undefined) throw new Failure("unavailable", `tsc cannot be run: ${error.message}`);
  const lines = `${stdout}${stderr}`.trim().split(/\r?\n/);
  const messages = lines.filter((line) => !existsSync(line)).map((line) => toPrintable(line));
  return { isClean: status === 0, files: lines.filter((line) => existsSync(line)), messages };
}

function findPackage(name: string, from: string): string | undefined {
  try {
    return dirname(createRequire(from).resolve(`${name}/package.json`));
  } catch {
    return undefined;
  }
}
