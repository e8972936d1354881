/** Tells a pruned receipt from one that a node could not give yet. The client takes the word of the nodes that answer. */
import { isObject } from "../../base/jsonGuards.ts";
import { IDEMPOTENCY_KEY } from "../application/idempotency/keyedCalls.ts";
import type { CairnClient, ClientError, Placed } from "../client/index.ts";
import type { OwnedKey } from "../client/submit/idempotencyKeys.ts";
import { parseInclusion } from "../client/submit/outcome.ts";
import { Problem, STATUS } from "./answers.ts";
import type { GatewayChain } from "./chain.ts";

/**
 * Asks every node for the receipt of the transaction that has used a key. Throws a Problem if a node may have it later.
 * @returns undefined if every node lacks it for good
 */
export async function findReceipt(
  { nodes }: GatewayChain,
  id: string,
  owned: OwnedKey,
  deadline: number,
): Promise<Placed | undefined> {
  const answers = await Promise.all(nodes.map((node) => askNode(node, id, owned, deadline)));
  const found = answers.find((answer) => typeof answer === "object");
  if (found !== undefined || !answers.includes("not yet")) return found;
  throw new Problem(STATUS.repeat, "OUTCOME_UNKNOWN", `a node that may have the result of ${id} has not given it`);
}

async function askNode(
  node: CairnClient,
  id: string,
  owned: OwnedKey,
  deadline: number,
): Promise<Placed | "never" | "not yet"> {
  const get = async (path: string) =>
    (await node.get(path, { timeoutMs: Math.max(1, deadline - Date.now()) })) as Readonly<Record<string, unknown>>;
  try {
    // A node that does not know the key is behind, and may still get the block.
    const { result } = await get(`/v1/query/${IDEMPOTENCY_KEY}?input=${encodeURIComponent(JSON.stringify(owned))}`);
    if (!isObject(result)) return "not yet";
    const placed = parseInclusion(await get(`/v1/transactions/${id}`), id, "irreversible");
    return placed?.receipt === undefined ? "never" : placed;
  } catch (error) {
    const { nodeCode, nodeDetails } = (error as ClientError).details;
    const isCopying = isObject(nodeDetails) && nodeDetails["backfilling"] === true;
    return (nodeCode === "BLOCKS_GONE" || nodeCode === "TRANSACTION_NOT_FOUND") && !isCopying ? "never" : "not yet";
  }
}
