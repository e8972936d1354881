// Finds the files that a check reads. A pattern that matches nothing is an error, because it would skip files silently.

import { globSync } from "node:fs";
import { join } from "node:path";

const REPOSITORY = join(import.meta.dirname, "..");

/**
 * Returns the paths that match, from the root of the repository. Throws unless each pattern matches something, and so
 * does each choice in its braces.
 */
export function findFiles(patterns, exclude = []) {
  const find = (pattern) => globSync(pattern, { cwd: REPOSITORY, exclude: ["**/node_modules", ...exclude] });
  const unmatched = [patterns]
    .flat()
    .flatMap(listChoices)
    .filter((pattern) => find(pattern).length === 0);
  if (unmatched.length > 0) throw new Error(`nothing matches ${unmatched.join(" or ")}`);
  return find(patterns).map((path) => path.replaceAll("\\", "/"));
}

/** Returns one pattern for each choice in each pair of braces. The other pairs stay, so `{a,b}.{c,d}` needs no `a.d`. */
function listChoices(pattern) {
  const choices = [...pattern.matchAll(/\{([^{}]*)\}/g)].flatMap(({ 0: all, 1: list, index }) =>
    list.split(",").map((choice) => pattern.slice(0, index) + choice + pattern.slice(index + all.length)),
  );
  return choices.length > 0 ? choices : [pattern];
}
