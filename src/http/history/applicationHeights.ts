/**
 * Translates between the two ways to count blocks. A recovered chain counts its blocks from 1, while operations and the
 * versions that they write count on from the earlier chain.
 */
import { describeTimeInSeconds, isTimeInSeconds } from "../../../base/epochTime.ts";
import { findRecoveryPoint } from "../../../chain/genesis.ts";
import { findPastHeight, type StoredRange } from "../../application/history/entryVersions.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";

type Chain = Pick<HttpContext["api"], "chainId" | "genesis">;

interface MomentParams {
  readonly height?: number | undefined;
  readonly chainId?: string | undefined;
  readonly applicationHeight?: number | undefined;
  readonly time?: number | undefined;
}

/** Checks the moment of a request, and returns it with a height as operations see it. Throws HttpError. */
export function resolveMoment(
  chain: Chain,
  collection: string,
  moment: MomentParams,
): Omit<StoredRange, "before" | "limit"> {
  const { time } = moment;
  if (isTimeInSeconds(time, chain.genesis))
    throw createHttpError("INVALID_REQUEST", describeTimeInSeconds(collection, time));
  const pastHeight = findPastHeight(time, findRecoveryPoint(chain.genesis));
  return { time, pastHeight, height: toApplicationHeight(chain, moment) };
}

function toApplicationHeight(chain: Chain, { height, chainId, applicationHeight }: MomentParams): number | undefined {
  if (height === undefined) {
    if (chainId !== undefined) throw createHttpError("INVALID_REQUEST", "chainId: give it only with height");
    return applicationHeight;
  }
  if (applicationHeight !== undefined)
    throw createHttpError("INVALID_REQUEST", "give either height or applicationHeight");
  const { continues } = chain.genesis;
  // Programs may mean either count by a plain height, and no number tells which.
  if (chainId === undefined && continues !== undefined)
    throw createHttpError(
      "AMBIGUOUS_HEIGHT",
      `height: this chain was recovered. For one of its blocks, add chainId ${chain.chainId}. ` +
        "Give the height of a version, or one that includes continues.applicationHeight, as applicationHeight",
    );
  if ((chainId ?? chain.chainId) === chain.chainId) return (continues?.applicationHeight ?? 0) + height;
  if (continues === undefined || chainId !== continues.chainId || height > continues.height)
    throw createHttpError(
      "OTHER_CHAIN",
      `block ${height} of chain ${chainId} is not known to precede this chain: give a time or an applicationHeight`,
      { chainId: chain.chainId },
    );
  return continues.applicationHeight - continues.height + height;
}

/** Finds the block at a height that operations see. A genesis tells only of the chain just before its own. */
export function findBlock(
  { chainId, genesis: { continues } }: Chain,
  applicationHeight: number,
): { readonly chainId: string; readonly height: number } | undefined {
  const height = applicationHeight - (continues?.applicationHeight ?? 0);
  if (continues === undefined || height > 0) return { chainId, height };
  const earlier = continues.height + height;
  const isOfFirstChain = continues.height === continues.applicationHeight;
  return earlier > 0 || isOfFirstChain ? { chainId: continues.chainId, height: earlier } : undefined;
}
