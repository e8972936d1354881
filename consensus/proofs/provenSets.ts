/**
 * Producer sets that somebody without the chain can know: the one of the genesis, and those of proven changes
 * (docs/proofs.md).
 *
 * It is not known where a change ended, and this is not needed. When the block that began it is irreversible, both sets
 * commit together, and later the new set alone. The old set never commits alone again.
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import type { Header } from "../../chain/block/header.ts";
import {
  configurationsOf,
  type FindProducerSets,
  jointSets,
  type ProducerSets,
  singleSet,
} from "../../chain/producers/producerSets.ts";

/** A change of the producers that an irreversible block began. */
export interface ProvenChange {
  /** Height and id of the block that began the change. */
  readonly height: number;
  readonly id: string;
  readonly next: Configuration;
}

/** Producer sets that may vote on a block at a height, found by the hash in its header. */
export function provenSets(first: Configuration, changes: readonly ProvenChange[]): FindProducerSets {
  const known: { readonly sets: ProducerSets; readonly from: number; readonly to: number }[] = [];
  let current = first;
  let from = 0;
  changes.forEach(({ height, next }, index) => {
    const to = changes[index + 1]?.height ?? Number.POSITIVE_INFINITY;
    known.push({ sets: singleSet(current), from, to: height });
    known.push({ sets: jointSets(current, next, height), from: height + 1, to });
    current = next;
    // Both sets vote on the block that ends the change, so the new set alone begins above it.
    from = height + 2;
  });
  known.push({ sets: singleSet(current), from, to: Number.POSITIVE_INFINITY });
  return (hash, height) =>
    known.find((each) => each.sets.hash === hash && height >= each.from && height <= each.to)?.sets;
}

/** Producer set after all changes. */
export function newestSet(first: Configuration, changes: readonly ProvenChange[]): Configuration {
  return changes.at(-1)?.next ?? first;
}

/** The producers of a chain as far as a proof shows them: those of the genesis with their engine, and proven changes. */
export interface KnownProducers {
  readonly engine: EngineName;
  readonly configuration: Configuration;
  readonly changes?: readonly ProvenChange[];
}

/**
 * Finds out whether the signers of a certificate have been replaced. Former producers, or thieves of their keys, can
 * certify any block at their old heights. This proves nothing to somebody who knows the change [L1]. Producers who have
 * changed to BFT may be Byzantine since then. So what they signed before, by an engine that trusts them, does not count
 * either.
 * @param certified header of a certificate that the sets of its height have signed
 * @returns height of the block that began to replace them; undefined if they are still producers, as far as known
 */
export function replacedAt(
  { engine: first, configuration, changes = [] }: KnownProducers,
  certified: Pick<Header, "configuration" | "height">,
): number | undefined {
  const sets = provenSets(configuration, changes)(certified.configuration, certified.height);
  if (sets === undefined) return undefined;
  const mayBeByzantine = ({ engine = first }: Configuration): boolean => engine === "bft";
  // A change of only the versions or the order replaces nobody.
  const isCounted = (now: Configuration): boolean =>
    configurationsOf(sets).some((each) => hasSameKeys(each, now) && (mayBeByzantine(each) || !mayBeByzantine(now)));
  if (isCounted(newestSet(configuration, changes))) return undefined;
  return changes.find(({ height, next }) => height >= certified.height && !isCounted(next))?.height;
}

function hasSameKeys({ producers }: Configuration, other: Configuration): boolean {
  const keys = new Set(other.producers);
  return producers.length === keys.size && producers.every((key) => keys.has(key));
}

/**
 * Producer sets that may sign the certificate of the block that begins a change: those known before it, and the old and
 * the new set together. The new set alone does not count, because nothing proves yet that it may commit.
 */
export function setsProving(
  first: Configuration,
  before: readonly ProvenChange[],
  claimed: Omit<ProvenChange, "id">,
): FindProducerSets {
  const known = provenSets(first, before);
  const joint = jointSets(newestSet(first, before), claimed.next, claimed.height);
  return (hash, height) => (hash === joint.hash && height > claimed.height ? joint : known(hash, height));
}
