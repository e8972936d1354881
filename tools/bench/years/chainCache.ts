/** Cache of generated long chains. Nodes run only on copies, so each measurement begins with the same files. */
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CODE_FOLDER } from "../../../src/directory/codeFiles.ts";
import type { NetworkNode } from "../../../src/directory/testnetDirectories.ts";
import { type AgedChainSize, createAgedChain } from "../../consortium/agedChain.ts";
import { Consortium } from "../../consortium/consortium.ts";
import { copyDatabases } from "../../network/offlineChain.ts";
import { NodeProcess } from "../../network/processes.ts";

/** Name of the file that lists a cached chain's nodes. It is written last, so a chain without it is incomplete. */
const NODES_FILE = "nodes.json";
const PRODUCERS = 4;
const PROGRESS_BLOCKS = 10_000;

/**
 * Generates a chain unless it is already cached in `folder`.
 * @returns the chain's directory
 */
export function ensureAgedChain(
  folder: string,
  age: AgedChainSize,
  founder: { readonly checkout: string; readonly basePort: number },
): Promise<string> {
  const dir = join(folder, `${age.blocks}-blocks-${age.entries}-entries`);
  return ensureCachedChain(dir, () =>
    createAgedChain({ ...founder, dir, producers: PRODUCERS, followers: 1 }, age, (height) => {
      if (height % PROGRESS_BLOCKS === 0) process.stderr.write(`${dir} has ${height} blocks\n`);
    }),
  );
}

/**
 * Calls `found` to create a chain of four producers in `dir`, unless an earlier run has completed it.
 * @returns `dir`
 */
export async function ensureCachedChain(dir: string, found: () => Promise<readonly NetworkNode[]>): Promise<string> {
  if (existsSync(join(dir, NODES_FILE))) return dir;
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, NODES_FILE), JSON.stringify(await found()));
  return dir;
}

/** Copies a cached chain. All producers get its blocks and its code; the follower stays at the genesis block. */
export function copyChain(kept: string, dir: string): Consortium {
  const listed = JSON.parse(readFileSync(join(kept, NODES_FILE), "utf8")) as NetworkNode[];
  for (const { name } of listed)
    cpSync(join(kept, name), join(dir, name), { recursive: true, preserveTimestamps: true });
  const nodes = listed.map((node) => ({ ...node, dir: join(dir, node.name, "node") }));
  const [first] = nodes as [NetworkNode];
  for (const other of nodes.slice(1, PRODUCERS)) {
    copyDatabases(first.dir, other.dir);
    cpSync(join(first.dir, CODE_FOLDER), join(other.dir, CODE_FOLDER), { recursive: true, preserveTimestamps: true });
  }
  return new Consortium(nodes.map((node) => new NodeProcess(node)));
}
