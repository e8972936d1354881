/**
 * Checks a chain whose genesis declares that it continues an earlier chain. The new chain must include every block that
 * the audit of the earlier chain has verified.
 */
import { fromBase64Url } from "../../base/base64url.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { ContinuedChain } from "../../chain/genesis.ts";
import { isObject } from "../../base/jsonGuards.ts";
import { parseGenesis } from "../directory/genesisFile.ts";

export interface EarlierChain {
  readonly continues: Pick<ContinuedChain, "chainId" | "height">;
  /** Height and id of the last block that the audit verified on the earlier chain. */
  readonly height: number;
  readonly id: string;
  /**
   * `dropped`: the new chain continues from a height below the audited block. `forked`: it continues from a different
   * block at the same height.
   */
  readonly verdict: "contained" | "dropped" | "forked";
}

/**
 * Checks whether a new chain's genesis includes the last audited block; undefined unless it continues the audited
 * chain.
 * @param kept the content of head.json
 */
export function compareWithPredecessorChain(genesis: unknown, kept: unknown): EarlierChain | undefined {
  const parsed = parseGenesis(genesis);
  const { continues } = parsed.ok ? parsed.value : {};
  if (continues === undefined || !isObject(kept) || kept["chainId"] !== continues.chainId) return undefined;
  const { height, header } = kept as { readonly height: number; readonly header: string };
  const id = sha256Hex(fromBase64Url(header) ?? new Uint8Array(0));
  const isFork = height === continues.height && id !== continues.id;
  return { continues, height, id, verdict: isFork ? "forked" : height > continues.height ? "dropped" : "contained" };
}
