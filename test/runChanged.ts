/** `npm run test:changed`: runs the tests of the folders that a change touches. */
import { spawnSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { Command } from "commander";
import { selectTests } from "./changedTests.ts";

const command = new Command("npm run test:changed --")
  .description("Runs the tests of the folders with changed files, and the tests that import such a file.")
  .argument("[commit]", "the commit or branch from which the change began", "HEAD")
  .option("--list", "print the test files instead of running them")
  .addHelpText("after", "\nExamples:\n  npm run test:changed\n  npm run test:changed -- main")
  .parse();
const [commit] = command.processedArgs as [string];

function listFiles(...args: string[]): string[] {
  const { status, stdout, stderr, error } = spawnSync("git", args, { encoding: "utf8" });
  if (status !== 0) command.error(`git cannot list the changes: ${error?.message ?? stderr.trim()}`, { exitCode: 2 });
  return stdout.split("\0").slice(0, -1);
}

function runScript(...args: string[]): void {
  const { status } = spawnSync(process.execPath, args, { stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

const changed = [
  ...listFiles("diff", "-z", "--name-only", "--no-renames", "--merge-base", commit, "--"),
  ...listFiles("ls-files", "-z", "--others", "--exclude-standard"),
];
if (changed.length === 0) command.error(`no file differs from ${commit}: name an earlier commit`, { exitCode: 2 });

const all = globSync("test/**/*.test.ts", { exclude: ["**/node_modules"] }).map((path) => path.replaceAll("\\", "/"));
const tests = selectTests(changed, new Map(all.sort().map((path) => [path, readFileSync(path, "utf8")])));
if (command.opts<{ list?: true }>().list) console.log(tests.join("\n"));
else {
  console.log(`Running ${tests.length} of ${all.length} test files.`);
  runScript("scripts/build.mjs");
  runScript("node_modules/vitest/vitest.mjs", "run", ...tests);
}
