/** Builds a hint for a user who passes a whole network's directory where one node's directory is expected. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

/** @returns a hint to append to an error message; undefined if `dir` contains no node directory */
export function formatNodeSubdirectoryHint(dir: string): string | undefined {
  try {
    const node = readdirSync(dir)
      .toSorted()
      .find((name) => existsSync(join(dir, name, "genesis.json")));
    return node && `; it has the directories of several nodes: name one, such as ${join(dir, node)}`;
  } catch {
    return undefined;
  }
}
