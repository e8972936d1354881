/**
 * Compares a continued chain with the audit of its predecessor. Operators decide to continue a chain, and the new
 * genesis says so. But the new chain has to contain the blocks that the audit has proven.
 */
import { fromBase64Url } from "../../base/base64url.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { ContinuedChain } from "../../chain/genesis.ts";
import { isObject } from "../client/shape.ts";
import { parseGenesis } from "../directory/genesisFile.ts";

export interface EarlierChain {
  readonly continues: Pick<ContinuedChain, "chainId" | "height">;
  /** The head that the audit has proven. */
  readonly height: number;
  readonly id: string;
  /**
   * `dropped`: the new chain begins below the audited head. `forked`: it begins with another block of the same height.
   */
  readonly verdict: "contained" | "dropped" | "forked";
}

/**
 * Compares a genesis with an audited head; undefined unless it continues that chain.
 * @param kept the content of head.json
 */
export function compareEarlierChain(genesis: unknown, kept: unknown): EarlierChain | undefined {
  const parsed = parseGenesis(genesis);
  const { continues } = parsed.ok ? parsed.value : {};
  if (continues === undefined || !isObject(kept) || kept["chainId"] !== continues.chainId) return undefined;
  const { height, header } = kept as { readonly height: number; readonly header: string };
  const id = sha256Hex(fromBase64Url(header) ?? new Uint8Array(0));
  const isFork = height === continues.height && id !== continues.id;
  return { continues, height, id, verdict: isFork ? "forked" : height > continues.height ? "dropped" : "contained" };
}
