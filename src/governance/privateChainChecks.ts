/** Checks before a chain becomes private: whether its rules allow that, and which nodes would be disconnected. */
import { TERMS_RULES } from "../../chain/versions.ts";
import type { Producers } from "../client/responseGuards.ts";
import type { CairnClient } from "../client/index.ts";
import { queryAllNodes } from "./queryNodes.ts";
import type { Concern, UnadmittedNode } from "./safetyConcern.ts";

/** Checks that the chain's rules support private chains. */
export function findPrivateChainConcerns({ versions: { rules } }: Producers): Concern[] {
  return rules < TERMS_RULES ? [{ code: "PRIVATE_NEEDS_RULES", rules }] : [];
}

/** Finds the nodes that would be disconnected if the chain became private, among the peers of the queried nodes. */
export async function findUnadmittedNodes(clients: readonly CairnClient[]): Promise<UnadmittedNode[]> {
  const answers = await queryAllNodes(clients, (client, options) => client.peers(options));
  const peersByKey = new Map(answers.flatMap(({ peers }) => peers).map((peer) => [peer.key, peer]));
  return [...peersByKey.values()].filter(({ admitted }) => !admitted).map(({ key, name }) => ({ key, name }));
}
