/** Checks before a chain becomes private: which nodes are too old for it, and which would be disconnected. */
import { TERMS_RULES } from "../../chain/versions.ts";
import type { Peers, Producers } from "../client/responseGuards.ts";
import type { CairnClient } from "../client/index.ts";
import { queryAllNodes } from "./queryNodes.ts";
import type { Concern, UnadmittedNode } from "./safetyConcern.ts";

/** Checks that the chain's rules support private chains. */
export async function* findPrivateChainConcerns(
  { versions }: Producers,
  clients: readonly CairnClient[],
): AsyncGenerator<Concern> {
  const { rules } = versions;
  if (rules >= TERMS_RULES) return;
  const outdated = (await fetchPeersOfAllNodes(clients)).filter(({ understands }) => understands.rules < TERMS_RULES);
  yield { code: "PRIVATE_NEEDS_RULES", rules, outdated };
}

/** Finds the nodes that would be disconnected if the chain became private, among the peers of the queried nodes. */
export async function findUnadmittedNodes(clients: readonly CairnClient[]): Promise<UnadmittedNode[]> {
  return (await fetchPeersOfAllNodes(clients))
    .filter(({ admitted }) => !admitted)
    .map(({ key, name }) => ({ key, name }));
}

async function fetchPeersOfAllNodes(clients: readonly CairnClient[]): Promise<Peers["peers"]> {
  const answers = await queryAllNodes(clients, (client, options) => client.peers(options));
  return [...new Map(answers.flatMap(({ peers }) => peers).map((peer) => [peer.key, peer])).values()];
}
