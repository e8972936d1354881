/** Computes what each irreversible producer change altered in the chain's settings. */
import type { Configuration } from "../../../chain/producers/configuration.ts";
import { listAcceptedChanges, getGovernedSettings } from "../../../chain/producers/governedSettings.ts";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import {
  diffGovernedSettings,
  type GovernedSettings,
  type ProducerDifference,
} from "../../../chain/producers/producerDifference.ts";
import type { SetsFrom } from "../../../chain/producers/producerSets.ts";
import { getInitialVersions, type GenesisFile } from "../../directory/genesisFile.ts";
import type { BlockView } from "../reads/types.ts";

/** Maximum number of past changes that are described. Each requires reading a block. */
const DESCRIBED_CHANGES_MAX = 100;

/** The settings that are in force under a configuration. */
export function getSettingsInForce(
  configuration: Configuration,
  genesis: GenesisFile,
  entryOf: (key: string) => ProducerEntry,
): GovernedSettings {
  return getGovernedSettings(configuration, { ...genesis, versions: getInitialVersions(genesis) }, entryOf);
}

/**
 * Computes what the newest producer changes altered, keyed by the height from which the old and new sets vote jointly.
 * Names and addresses come from the proposal in the block that began a change or, if it is unavailable, from before the
 * change.
 * @param known returns the name and address of a producer that appears in no proposal read so far
 * @param blockAt returns undefined for a pruned block
 */
export function computePastSettingChanges(
  history: readonly SetsFrom[],
  genesis: GenesisFile,
  known: (key: string) => ProducerEntry,
  blockAt: (height: number) => BlockView | undefined,
): ReadonlyMap<number, ProducerDifference> {
  const entries = new Map<string, ProducerEntry>(genesis.producers.map((each) => [each.key, each]));
  const getProducerEntry = (key: string): ProducerEntry => entries.get(key) ?? known(key);
  const differences = new Map<number, ProducerDifference>();
  for (const { from, sets } of history.slice(-2 * DESCRIBED_CHANGES_MAX)) {
    if (sets.next === undefined) continue;
    const before = getSettingsInForce(sets.current, genesis, getProducerEntry);
    const view = blockAt(from - 1);
    const accepted = view && listAcceptedChanges(view.block.transactions, view.receipts ?? []).at(-1);
    for (const entry of accepted?.proposal.producers ?? []) entries.set(entry.key, entry);
    differences.set(
      from,
      diffGovernedSettings(before, getSettingsInForce(sets.next.configuration, genesis, getProducerEntry)),
    );
  }
  return differences;
}
