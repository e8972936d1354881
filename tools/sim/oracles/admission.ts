/**
 * Oracle 9: on a private chain a node sends nothing to a non-member, and nothing to a removed producer once the removal
 * is irreversible in its own chain. The oracle derives membership from the nodes' chains, not from their admission
 * control.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../../chain/producers/producerChange.ts";
import { getTermsInForce } from "../../../chain/producers/chainTerms.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode, SimulationContext } from "../world/simulatedNode.ts";

export class AdmissionOracle {
  readonly #world: Pick<SimulationContext, "nodes" | "genesis" | "network">;
  readonly #everAdmitted: ReadonlySet<string>;
  /** For each key, the greatest height at which any node's chain listed it as a current or pending producer. */
  readonly #memberUpTo = new Map<string, number>();
  /** Greatest height at which any node's chain was not private. */
  #openUpTo = -1;
  readonly #seen = new WeakMap<SimulatedNode, readonly [head: BlockNode, irreversible: BlockNode]>();

  /** @param everAdmitted keys that an operator has admitted as followers at any time */
  constructor(world: Pick<SimulationContext, "nodes" | "genesis" | "network">, everAdmitted: ReadonlySet<string>) {
    this.#world = world;
    this.#everAdmitted = everAdmitted;
  }

  onStep(node: SimulatedNode): void {
    const { ledger } = node.replica;
    const { head, irreversible } = ledger;
    const seen = this.#seen.get(node);
    if (seen?.[0] === head && seen[1] === irreversible) return;
    this.#seen.set(node, [head, irreversible]);
    const { waiting } = readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "irreversible"));
    this.#recordMembers(waiting?.configuration.producers ?? [], irreversible.height);
    for (const { setsAfter, height } of [irreversible, head]) {
      this.#recordMembers(setsAfter.members, height);
      if (!getTermsInForce(setsAfter.current, this.#world.genesis.terms).private)
        this.#openUpTo = Math.max(this.#openUpTo, height);
    }
  }

  onSend({ index, replica, hostile }: SimulatedNode, to: number): void {
    const { nodes, network } = this.#world;
    const { key } = nodes[to] as SimulatedNode;
    if (hostile !== undefined || this.#everAdmitted.has(key) || !network.isLinked(index, to)) return;
    const { height } = replica.ledger.irreversible;
    const memberUpTo = this.#memberUpTo.get(key);
    if (height <= Math.max(this.#openUpTo, memberUpTo ?? -1)) return;
    const who = memberUpTo === undefined ? "which nobody has admitted" : `a member up to block ${memberUpTo}`;
    const detail = `node ${index} has irreversible block ${height}, and sends to node ${to}, ${who}`;
    throw new RuleBroken("admission", "a node that is not admitted receives nothing", detail, [index, to]);
  }

  #recordMembers(keys: readonly string[], height: number): void {
    for (const key of keys) this.#memberUpTo.set(key, Math.max(height, this.#memberUpTo.get(key) ?? 0));
  }
}
