/** What a producer reads from its directory to sign a proposal. */
import { join } from "node:path";
import { NODE_FILES } from "../directory/directory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { type NodeKey, readNodeKey } from "../directory/keys.ts";
import { Failure, orFail } from "../system/failure.ts";

export function genesisIn(dir: string): GenesisFile {
  return orFail(readGenesisFile(join(dir, NODE_FILES.genesis)));
}

/** The key of a node's directory. Throws a Failure if the node is of another chain. */
export function keyFor(dir: string, chainId: string): NodeKey {
  const { chainId: own } = genesisIn(dir);
  if (own !== chainId) throw new Failure("invalid", `${dir} is of chain ${own}, the proposal is for chain ${chainId}`);
  return keyIn(dir);
}

export function keyIn(dir: string): NodeKey {
  return orFail(readNodeKey(join(dir, NODE_FILES.key)));
}
