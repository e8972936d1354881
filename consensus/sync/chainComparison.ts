/**
 * Detects conflicts between chains from their catch-up proofs alone, which list each chain's producer changes and its
 * newest block (docs/design/protocol.md, section 3, "Which chain"). Former producers' keys may be stolen, so blocks
 * that a producer set certifies after it was replaced are rejected.
 */
import { getDedupExtensionMs } from "../../chain/producers/clauses.ts";
import { countEntriesBelowHeight } from "../proofs/signerTransitions.ts";
import type { RangeAnchor, ProducerSetEnd } from "../certificate.ts";
import type { Header } from "../../chain/block/header.ts";
import { listConfigurations, hashJointSets, type ProducerSets } from "../../chain/producers/producerSets.ts";

export interface ChainSummary {
  /**
   * The chain's producer changes, by ascending height. A proof may omit the change in progress on this node, and
   * changes that return to the same set, so two proofs of one chain can differ.
   */
  readonly ends: readonly ProducerSetEnd[];
  readonly newest: RangeAnchor;
}

/**
 * Returns {@link getDedupExtensionMs} of the producer set in force at a block of a peer's chain.
 * @param known the sets from which the chain's proof starts
 */
export function findPeerDedupExtensionMs({ ends }: ChainSummary, known: ProducerSets, block: Header): number {
  const count = countEntriesBelowHeight(ends, block.height);
  const own = listConfigurations(known).map((next) => ({ next, keptLongerMs: getDedupExtensionMs(next) }));
  const sets = [...own, ...ends.slice(Math.max(0, count - 2), count)];
  const [before, last] = [sets.at(-2), sets.at(-1) as (typeof sets)[number]];
  // The old producer set's retention time applies until the change is complete.
  return (before !== undefined && isUnderOldOrJointSet(before.next.hash, last.next.hash, block) ? before : last)
    .keptLongerMs;
}

function isUnderOldOrJointSet(old: string, next: string, { configuration }: Header): boolean {
  return configuration === old || configuration === hashJointSets(old, next);
}

export type Conflict =
  /** One chain continues under a producer set that the other chain has already replaced. */
  | { readonly kind: "outlived"; readonly wrong: "first" | "second"; readonly end: ProducerSetEnd }
  /** One producer set has signed two different final blocks. This does not show which chain is right. */
  | { readonly kind: "changes"; readonly first: ProducerSetEnd; readonly second: ProducerSetEnd };

/** Compares two chains. @returns undefined if both may be the same chain */
export function findChainConflict(first: ChainSummary, second: ChainSummary): Conflict | undefined {
  for (let [i, j] = [0, 0]; ;) {
    const [a, b] = [first.ends[i], second.ends[j]];
    if (a !== undefined && b !== undefined && canBeSameProducerChange(a, b)) [i, j] = [i + 1, j + 1];
    else if (a !== undefined && b !== undefined) {
      const [skipsA, skipsB] = [findSetStartIndex(first, i, b), findSetStartIndex(second, j, a)];
      if (skipsA > i) i = skipsA;
      else if (skipsB > j) j = skipsB;
      else return { kind: "changes", first: a, second: b };
    } else if (a !== undefined)
      return second.newest.height > a.height ? createReplacedSignersConflict("second", a) : undefined;
    else if (b !== undefined)
      return first.newest.height > b.height ? createReplacedSignersConflict("first", b) : undefined;
    else return undefined;
  }
}

/**
 * Returns the index after the chain's last producer change that is below `end` and installs the set which `end`
 * replaces; `from` if there is none.
 */
function findSetStartIndex({ ends }: ChainSummary, from: number, end: ProducerSetEnd): number {
  const below = ends.slice(from, countEntriesBelowHeight(ends, end.height));
  return from + 1 + below.findLastIndex(({ next }) => next.hash === end.of);
}

/**
 * Whether a chain has a producer change above all of `others`. Compares heights, not counts, since proofs may omit
 * changes.
 */
export function hasLaterProducerChange({ ends }: ChainSummary, others: readonly ProducerSetEnd[]): boolean {
  const [last, other] = [ends.at(-1), others.at(-1)];
  if (last === undefined || other === undefined) return last !== undefined;
  return last.height > other.height && !canBeSameProducerChange(last, other);
}

/**
 * Whether a chain contains both of the conflicting producer changes. If so, their producer set was in force twice, and
 * the conflict is only apparent.
 */
export function containsBothHandovers({ ends }: ChainSummary, conflict: Conflict): boolean {
  if (conflict.kind !== "changes") return false;
  const has = (end: ProducerSetEnd): boolean =>
    ends.some((each) => each.of === end.of && canBeSameProducerChange(each, end));
  return has(conflict.first) && has(conflict.second);
}

function createReplacedSignersConflict(wrong: "first" | "second", end: ProducerSetEnd): Conflict {
  return { kind: "outlived", wrong, end };
}

/**
 * Whether two handover blocks can belong to the same producer change. If their heights differ, the higher block must be
 * under joint consensus.
 */
function canBeSameProducerChange(a: ProducerSetEnd, b: ProducerSetEnd): boolean {
  if (a.next.hash !== b.next.hash) return false;
  if (a.height === b.height) return a.id === b.id;
  return (a.height > b.height ? a : b).isJoint;
}
