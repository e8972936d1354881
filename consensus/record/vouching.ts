/**
 * Says where the other producers vouch for a producer that has lost its vote record, because they cannot open a view
 * without it [S18] (docs/design/protocol.md, section 4, "Lost and old records").
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import {
  changesEngine,
  computeQuorumSize,
  listConfigurations,
  type ProducerSets,
} from "../../chain/producers/producerSets.ts";
import type { EngineHost } from "../engine.ts";

type Host = Pick<EngineHost, "isSelf" | "ledger">;

/** Whether there are other producers, but one of the sets has no quorum without this one. */
export function isNeededForQuorum(engine: EngineName, sets: ProducerSets, { isSelf }: Pick<Host, "isSelf">): boolean {
  const isNeededIn = (set: Configuration): boolean =>
    set.producers.some(isSelf) && computeQuorumSize(engine, set) === set.producers.length;
  return sets.members.length > 1 && listConfigurations(sets).some(isNeededIn);
}

/**
 * Whether the other members of the sets have to vouch for this producer, and can. They cannot for blocks that it may
 * have committed alone, or under another engine.
 */
export function canOthersVouch(engine: EngineName, sets: ProducerSets, host: Host): boolean {
  const { next } = sets;
  // Once the change is committed, the old set commits nothing more by itself.
  const isCommitted = next !== undefined && next.height <= host.ledger.committed.height;
  const deciding = isCommitted ? [next.configuration] : listConfigurations(sets);
  const hasWitnesses = deciding.every(({ producers }) => !producers.every(host.isSelf));
  return hasWitnesses && !changesEngine(sets) && isNeededForQuorum(engine, sets, host);
}
