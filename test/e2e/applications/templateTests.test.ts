/** The tests that `cairn new` gives to users. A template imports this package by its name, and therefore needs the build. */
// @module-tag release
import { join } from "node:path";
import { expect, test } from "vitest";
import { findFiles } from "../../../scripts/find-files.mjs";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { runProgram } from "../../../tools/network/processes.ts";

test.each(findFiles("templates/*/test"))("The tests in %s pass", async (folder) => {
  const printed = await runProgram(process.execPath, ["--test"], { cwd: join(PACKAGE, folder), withinMs: 240_000 });
  expect(printed).toMatch(/pass [1-9]\d*\n.*fail 0\n/);
});
