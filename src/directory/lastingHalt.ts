/** The reasons to halt that a node's directory keeps, so that they outlast a restart. */
import { z } from "zod";
import type { HaltReason } from "../../consensus/reasonCodes.ts";
import { parseStrictJson } from "../application/parseJson.ts";
import { readLastRecoveryLogLine } from "./nodeDirectory.ts";
import { readTwoHistories } from "./twoHistoriesFile.ts";

export interface StoredChain {
  readonly chainId: string;
  readonly irreversibleHeight: number;
  readonly isProducer: boolean;
}

const recoverySchema = z.object({ chainId: z.string(), height: z.int(), newChainId: z.string() });

/** Returns why the node of this directory halts at its start; undefined if it does not. Throws StorageError. */
export function findLastingHalt(dir: string, chain: StoredChain): HaltReason | undefined {
  return readTwoHistories(dir) ?? findRecoveryHalt(dir, chain);
}

/**
 * A producer must not vote after a new chain was made from its directory, because the new chain would lack those blocks.
 * If the old chain has gone on since, its operators have chosen it, and it keeps running.
 */
function findRecoveryHalt(dir: string, chain: StoredChain): HaltReason | undefined {
  const recovery = chain.isProducer ? readLastRecovery(dir) : undefined;
  if (recovery?.chainId !== chain.chainId || chain.irreversibleHeight > recovery.height) return undefined;
  return { code: "CHAIN_RECOVERED", height: recovery.height, newChainId: recovery.newChainId };
}

function readLastRecovery(dir: string): z.infer<typeof recoverySchema> | undefined {
  const line = readLastRecoveryLogLine(dir);
  const parsed = line === undefined ? undefined : parseStrictJson(line);
  // The line is on disk before the new genesis is, so a torn line has made no chain.
  return parsed?.ok === true ? recoverySchema.safeParse(parsed.value).data : undefined;
}
