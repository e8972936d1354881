import { readFileSync } from "node:fs";
import type { Seed } from "cairn-ledger/client";
import type netting from "../src/common.ts";

/** Registers the pair's chain, with the approval of two administrators of each insurer. */
export default (async ({ as }) => {
  const genesis = JSON.parse(readFileSync(process.env.CAIRN_GENESIS_NORTH_SOUTH!, "utf8"));
  const { result } = await as("north-ann").registerChain({
    chain: "north-south",
    genesis,
    members: ["north", "south"],
  });
  for (const admin of ["north-bob", "south-ann", "south-bob"]) await as(admin).approve({ request: result.request });
}) satisfies Seed<typeof netting>;
