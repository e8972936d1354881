/** Checks before a chain becomes private: which nodes are in the way, and which nodes would lose their links. */
import { TERMS_RULES } from "../../chain/versions.ts";
import type { Peers, Producers } from "../client/responseGuards.ts";
import type { CairnClient } from "../client/index.ts";
import { queryAllNodes } from "./queryNodes.ts";
import type { Concern, UnadmittedNode } from "./concern.ts";

/** Checks that the chain's rules support private chains. */
export async function* findPrivateChainConcerns(
  { versions }: Producers,
  clients: readonly CairnClient[],
): AsyncGenerator<Concern> {
  const { rules } = versions;
  if (rules >= TERMS_RULES) return;
  const outdated = (await fetchNeighbours(clients)).filter(({ understands }) => understands.rules < TERMS_RULES);
  yield { code: "PRIVATE_NEEDS_RULES", rules, outdated };
}

/** The nodes that lose their links when the chain becomes private. Only the neighbours of the asked nodes are known. */
export async function findUnadmittedNodes(clients: readonly CairnClient[]): Promise<UnadmittedNode[]> {
  return (await fetchNeighbours(clients)).filter(({ admitted }) => !admitted).map(({ key, name }) => ({ key, name }));
}

async function fetchNeighbours(clients: readonly CairnClient[]): Promise<Peers["peers"]> {
  const answers = await queryAllNodes(clients, (client, options) => client.peers(options));
  return [...new Map(answers.flatMap(({ peers }) => peers).map((peer) => [peer.key, peer])).values()];
}
