/** Checks before a chain becomes private: which nodes are in the way, and which nodes would lose their links. */
import { TERMS_RULES } from "../../chain/versions.ts";
import type { Peers, Producers } from "../client/answers.ts";
import type { CairnClient } from "../client/index.ts";
import { answersOf } from "./answering.ts";
import type { Concern, CutOff } from "./concern.ts";

/** Checks that the chain's rules support private chains. */
export async function* closingConcerns(
  { versions }: Producers,
  clients: readonly CairnClient[],
): AsyncGenerator<Concern> {
  const { rules } = versions;
  if (rules >= TERMS_RULES) return;
  const outdated = (await neighboursOf(clients)).filter(({ understands }) => understands.rules < TERMS_RULES);
  yield { code: "PRIVATE_NEEDS_RULES", rules, outdated };
}

/** The nodes that lose their links when the chain becomes private. Only the neighbours of the asked nodes are known. */
export async function cutOffNodes(clients: readonly CairnClient[]): Promise<CutOff[]> {
  return (await neighboursOf(clients)).filter(({ admitted }) => !admitted).map(({ key, name }) => ({ key, name }));
}

async function neighboursOf(clients: readonly CairnClient[]): Promise<Peers["peers"]> {
  const answers = await answersOf(clients, (client, options) => client.peers(options));
  return [...new Map(answers.flatMap(({ peers }) => peers).map((peer) => [peer.key, peer])).values()];
}
