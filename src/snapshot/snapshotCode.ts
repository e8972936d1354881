/** Lists the application code that a chain references. A snapshot contains only the hashes, not the code. */
import type { Genesis } from "../../chain/genesis.ts";
import { type Configuration, decodeConfiguration } from "../../chain/producers/configuration.ts";
import { decodeProducerSets } from "../../chain/producers/producerSets.ts";
import { snapshotOfferMessage } from "../../consensus/sync/snapshotMessages.ts";
import { findCode } from "../directory/codeFiles.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import type { SnapshotRecord } from "./snapshotFile.ts";

/** Lists the code hashes that a snapshot references after the genesis. @param first its first record, unverified */
export function listUpgradeCodeHashes(first: SnapshotRecord): Set<string> {
  return new Set(listConfigurations(first).flatMap((each) => each?.code ?? []));
}

/** Lists the configurations that a snapshot's first record has, unverified. */
function listConfigurations(first: SnapshotRecord): (Configuration | undefined)[] {
  const offer = first.kind === "offer" ? snapshotOfferMessage.decode(first.offer.offer) : undefined;
  const steps = first.kind === "offer" && offer?.ok === true ? (first.offer.steps ?? offer.value.steps) : [];
  const stored = first.kind === "head" ? first.head.producerSets : [];
  return [
    ...steps.map(({ producers }) => producers && decodeConfiguration(producers)),
    ...stored.map(({ sets }) => decodeProducerSets(sets)?.current),
  ];
}

/**
 * Lists the code hashes that the chain in a directory references. Reads chain.db, because a manifest's list is
 * unsigned.
 */
export function listReferencedCodeHashes(dir: string, { terms }: Pick<Genesis, "terms">): Set<string> {
  using chain = ChainReader.open(dir);
  const later = chain.readProducerSets().map(({ sets }) => decodeProducerSets(sets)?.current.code);
  return new Set([terms?.code, ...later].filter((hash) => hash !== undefined));
}

/** Lists the code hashes that the chain references but for which the node's directory has no intact file. */
export function listMissingCode(dir: string, genesis: Pick<Genesis, "terms">): string[] {
  return [...listReferencedCodeHashes(dir, genesis)].filter((hash) => findCode(dir, hash) === undefined);
}
