/**
 * Compares a chain that continues another one with the audit of that one. Operators decide to continue a chain, and the new
 * genesis says so. But the new chain has to contain what was proven of the old one.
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
  /** `dropped`: the new chain begins below that head. `forked`: it begins with another block of that height. */
  readonly verdict: "contained" | "dropped" | "forked";
}

/** Undefined unless the genesis continues the chain of the kept head. @param kept the content of an audit's head.json */
export function earlierChainOf(genesis: unknown, kept: unknown): EarlierChain | undefined {
  const parsed = parseGenesis(genesis);
  const { continues } = parsed.ok ? parsed.value : {};
  if (continues === undefined || !isObject(kept) || kept["chainId"] !== continues.chainId) return undefined;
  const { height, header } = kept as { readonly height: number; readonly header: string };
  const id = sha256Hex(fromBase64Url(header) ?? new Uint8Array(0));
  const isFork = height === continues.height && id !== continues.id;
  return { continues, height, id, verdict: isFork ? "forked" : height > continues.height ? "dropped" : "contained" };
}
