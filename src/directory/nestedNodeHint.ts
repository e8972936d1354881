/** Gives advice when a user names the directory of a whole network where one node is meant. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

/** @returns the end of an error message; undefined if there is no node's directory in this one */
export function describeNestedNode(dir: string): string | undefined {
  try {
    const node = readdirSync(dir)
      .toSorted()
      .find((name) => existsSync(join(dir, name, "genesis.json")));
    return node && `; it has the directories of several nodes: name one, such as ${join(dir, node)}`;
  } catch {
    return undefined;
  }
}
