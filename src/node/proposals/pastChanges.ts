/** The irreversible changes of a chain's producers, each with the difference that it made. */
import type { Configuration } from "../../../chain/producers/configuration.ts";
import { acceptedIn, governedUnder } from "../../../chain/producers/governed.ts";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import { differenceOf, type Governed, type ProducerDifference } from "../../../chain/producers/producerDifference.ts";
import type { SetsFrom } from "../../../chain/producers/producerSets.ts";
import { firstVersions, type GenesisFile } from "../../directory/genesisFile.ts";
import type { BlockView } from "../api.ts";

/** Maximum number of past changes that are described. Each requires reading a block. */
const CHANGES_TOLD = 100;

/** The settings that are in force under a configuration. */
export function governedBy(
  configuration: Configuration,
  genesis: GenesisFile,
  entryOf: (key: string) => ProducerEntry,
): Governed {
  return governedUnder(configuration, { ...genesis, versions: firstVersions(genesis) }, entryOf);
}

/**
 * Differences that the newest changes have made, by the `from` of their joint sets. Names and addresses are those of the
 * proposal in the block that began a change. Without that proposal they are those from before the change.
 * @param known name and address of a producer that no such proposal has named yet
 * @param blockAt undefined for a block that is not kept
 */
export function pastDifferences(
  history: readonly SetsFrom[],
  genesis: GenesisFile,
  known: (key: string) => ProducerEntry,
  blockAt: (height: number) => BlockView | undefined,
): ReadonlyMap<number, ProducerDifference> {
  const entries = new Map<string, ProducerEntry>(genesis.producers.map((each) => [each.key, each]));
  const entryOf = (key: string): ProducerEntry => entries.get(key) ?? known(key);
  const differences = new Map<number, ProducerDifference>();
  for (const { from, sets } of history.slice(-2 * CHANGES_TOLD)) {
    if (sets.next === undefined) continue;
    const before = governedBy(sets.current, genesis, entryOf);
    const view = blockAt(from - 1);
    const accepted = view && acceptedIn(view.block.transactions, view.receipts ?? []).at(-1);
    for (const entry of accepted?.proposal.producers ?? []) entries.set(entry.key, entry);
    differences.set(from, differenceOf(before, governedBy(sets.next.configuration, genesis, entryOf)));
  }
  return differences;
}
