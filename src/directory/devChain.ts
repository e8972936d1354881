/** Recognizes a chain of `cairn dev` by its genesis. */
import type { GenesisFile } from "./genesisFile.ts";

export const DEV_CHAIN_NAME = "dev";

/**
 * Whether `cairn dev` created the chain. Only such a chain may use the dev clock, because chain time never goes back.
 */
export function isDevChain({ name, engine, producers, terms, continues }: GenesisFile): boolean {
  const isCopy = continues !== undefined && producers.length === 1;
  return (
    name === DEV_CHAIN_NAME && producers.length <= (engine === "bft" ? 2 : 1) && (isCopy || terms.code === undefined)
  );
}
