/** Determines how much of a damaged chain.db is still readable. */
import { ChainReader } from "../storage/chain/chainReader.ts";
import { StorageError } from "../storage/types.ts";

/** Height up to which all irreversible blocks of a directory can be read; undefined if not even the first can. */
export function findLastGoodBlock(dir: string): number | undefined {
  let good: number | undefined;
  readInSalvageMode(dir, (chain) => {
    for (let height = chain.readFirstHeight() ?? 1; chain.readBlockAt(height) !== undefined; height++) good = height;
  });
  return good;
}

/** Reads the height of the first block; 1 if there is none, or it cannot be read. */
export function readFirstHeight(dir: string): number {
  return readInSalvageMode(dir, (chain) => chain.readFirstHeight()) ?? 1;
}

function readInSalvageMode<T>(dir: string, read: (chain: ChainReader) => T): T | undefined {
  try {
    using chain = ChainReader.open(dir, undefined, "salvage");
    return read(chain);
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}

/** Returns an error's message. For a damaged chain.db, it adds how to export the blocks that are still readable. */
export function describeWithSalvageHint({ code, file, message }: StorageError, dir: string): string {
  const isDamage = (code === "DAMAGED" || code === "TRUNCATED") && file.endsWith("chain.db");
  const good = isDamage ? findLastGoodBlock(dir) : undefined;
  if (good === undefined) return message;
  const save = `cairn inspect ${dir} export --format protobuf --to ${good} --out FILE`;
  return `${message}\nThe last good block is ${good}. To save the blocks up to it: ${save}`;
}
