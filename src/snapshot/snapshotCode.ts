/** The application code that a snapshot's chain has named since its genesis. A snapshot holds only the hashes. */
import { decodeConfiguration } from "../../chain/producers/configuration.ts";
import { decodeProducerSets } from "../../chain/producers/producerSets.ts";
import { snapshotOfferMessage } from "../../consensus/sync/bulk/snapshotMessages.ts";
import type { SnapshotRecord } from "./snapshotFile.ts";

/** @param first the first record, unchecked */
export function laterCodeIn(first: SnapshotRecord): Set<string> {
  const offer = first.kind === "offer" ? snapshotOfferMessage.decode(first.offer.offer) : undefined;
  const steps = first.kind === "offer" && offer?.ok === true ? (first.offer.steps ?? offer.value.steps) : [];
  const stored = first.kind === "head" ? first.head.producerSets : [];
  const configurations = [
    ...steps.map(({ producers }) => producers && decodeConfiguration(producers)),
    ...stored.map(({ sets }) => decodeProducerSets(sets)?.current),
  ];
  return new Set(configurations.flatMap((each) => each?.code ?? []));
}
