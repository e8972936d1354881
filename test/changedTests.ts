/** Finds the tests that belong to changed files. `test` mirrors the sources, without the prefixes `src` and `tools`. */
import { posix } from "node:path";

/** These tests read the manual and the sources as text, so any change concerns them. */
const PROJECT = "test/project/";

/**
 * Returns the test files of the folders that have a changed file, and those that import one.
 * @param tests the text of each test file by its path
 */
export function selectTests(changed: readonly string[], tests: ReadonlyMap<string, string>): string[] {
  const paths = [...tests.keys()];
  const starts = [PROJECT, ...changed.flatMap((file) => (file.endsWith(".test.ts") ? file : findFolder(file, paths)))];
  const importsChanged = (path: string): boolean =>
    changed.some((file) => tests.get(path)?.includes(`${posix.relative(posix.dirname(path), file)}"`));
  return paths.filter((path) => starts.some((start) => path.startsWith(start)) || importsChanged(path));
}

/** Returns the nearest folder with tests that mirrors the folder of a file, or none. */
function findFolder(file: string, tests: readonly string[]): string[] {
  const folder = posix.dirname(file);
  if ([".", "src", "tools", "test"].includes(folder)) return [];
  const mirror = `test/${folder.replace(/^(?:src|tools|test)\//, "")}/`;
  return tests.some((path) => path.startsWith(mirror)) ? [mirror] : findFolder(folder, tests);
}
