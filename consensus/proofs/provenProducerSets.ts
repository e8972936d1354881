/**
 * Derives producer sets without the chain, from the genesis and from verified producer changes (docs/design/proofs.md).
 *
 * The height at which a change ended is unknown, and not needed. Once the block that began it is irreversible, both
 * sets commit together, and later the new set alone. The old set never commits alone again.
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import type { Header } from "../../chain/block/header.ts";
import { listConfigurations, type FindProducerSets } from "../../chain/producers/producerSets.ts";
import {
  applyProducerHandover,
  countEntriesBelowHeight,
  createSignerSetLookup,
  type KnownSigners,
  createTrustedSigners,
} from "./signerTransitions.ts";

/** A change of the producers that an irreversible block began. */
export interface ProvenChange {
  /** Height and id of the block that began the change. */
  readonly height: number;
  readonly id: string;
  readonly next: Configuration;
}

/** Producer sets that may vote on a block at a height, found by the hash in its header. */
export function createProvenSetLookup(first: Configuration, changes: readonly ProvenChange[]): FindProducerSets {
  return (hash, height) =>
    applyProducerChanges(first, changes, countEntriesBelowHeight(changes, height)).findProducerSets(hash, height);
}

/** Returns the producer sets that may sign after the first `count` changes. */
export function applyProducerChanges(
  first: Configuration,
  changes: readonly ProvenChange[],
  count = changes.length,
): KnownSigners {
  const last = changes[count - 1];
  if (last === undefined) return createTrustedSigners(first, 0);
  return applyProducerHandover({ ...last, old: changes[count - 2]?.next ?? first, isJoint: false });
}

/** Producer set after all changes. */
export function getNewestSet(first: Configuration, changes: readonly ProvenChange[]): Configuration {
  return changes.at(-1)?.next ?? first;
}

/** A chain's producers as known to a verifier: the genesis set with its engine, and the verified changes. */
export interface KnownProducers {
  readonly engine: EngineName;
  readonly configuration: Configuration;
  readonly changes?: readonly ProvenChange[];
}

/**
 * Checks whether a certificate's signers have been replaced. Former producers, or thieves of their keys, can certify
 * any block at their old heights, so such a certificate proves nothing [L1]. A switch to BFT counts as a replacement:
 * the producers may be Byzantine since then, which Raft and VSR certificates do not tolerate.
 * @param certified header of a certificate that the sets of its height have signed
 * @returns height of the block that began the replacement; undefined if no known change replaced the signers
 */
export function findSignersReplacedHeight(
  { engine: first, configuration, changes = [] }: KnownProducers,
  certified: Pick<Header, "configuration" | "height">,
): number | undefined {
  const sets = createProvenSetLookup(configuration, changes)(certified.configuration, certified.height);
  if (sets === undefined) return undefined;
  const mayBeByzantine = ({ engine = first }: Configuration): boolean => engine === "bft";
  // The signers still count if a later change altered only the versions or the order of the producers.
  const isCounted = (now: Configuration): boolean =>
    listConfigurations(sets).some((each) => hasSameKeys(each, now) && (mayBeByzantine(each) || !mayBeByzantine(now)));
  if (isCounted(getNewestSet(configuration, changes))) return undefined;
  return changes.find(({ height, next }) => height >= certified.height && !isCounted(next))?.height;
}

function hasSameKeys({ producers }: Configuration, other: Configuration): boolean {
  const keys = new Set(other.producers);
  return producers.length === keys.size && producers.every((key) => keys.has(key));
}

/**
 * Returns a lookup of the producer sets that may certify the block that begins a change: the sets known before that
 * block, and the old and new set jointly. The new set alone does not count, because nothing proves yet that it may
 * commit.
 */
export function createChangeSignerLookup(
  first: Configuration,
  before: readonly ProvenChange[],
  claimed: Omit<ProvenChange, "id">,
): FindProducerSets {
  const known = applyProducerChanges(first, before);
  return (hash, height) =>
    (height > claimed.height ? createSignerSetLookup(known, claimed.next) : createProvenSetLookup(first, before))(
      hash,
      height,
    );
}
