/**
 * Compares chains that are proven without their blocks: by the blocks at which producer sets handed over to the next
 * ones, and by the newest block (docs/design/protocol.md, section 3, "Which chain"). Keys of former producers may have been
 * stolen, but a set that has signed its own end commits nothing above it.
 */
import { getWindowExtensionMs } from "../../chain/producers/clauses.ts";
import { countBelow } from "../proofs/nextSigners.ts";
import type { Anchor } from "./bulk/range.ts";
import type { Header } from "../../chain/block/header.ts";
import { listConfigurations, hashJointSets, type ProducerSets } from "../../chain/producers/producerSets.ts";

/** End of a producer set: a block that a quorum of the set has certified. Above it the next set must sign, too. */
export interface ProducerSetEnd {
  readonly height: number;
  readonly id: string;
  /** Hash of the set that ends. */
  readonly of: string;
  /** The next producer set. A long proof drops its keys and the signers, to save memory. */
  readonly next: { readonly hash: string; readonly producers?: readonly string[] };
  /** Time for which the next set's terms keep transactions longer than the genesis does, ms. */
  readonly keptLongerMs: number;
  /** Whether both sets vote on the block itself. Then the change began below it. */
  readonly isJoint: boolean;
  /** Public keys of the signers. */
  readonly signers?: readonly string[];
}

export interface ChainSummary {
  /**
   * Ends of the producer sets, ascending. A proof is valid without the change that is under way here, and without changes
   * that lead back to the same set, so two proofs of one chain may differ by these.
   */
  readonly ends: readonly ProducerSetEnd[];
  readonly newest: Anchor;
}

/**
 * Finds {@link getWindowExtensionMs} for a block of a shown chain.
 * @param known the sets from which the chain's proof starts
 */
export function findExtraRetentionMs({ ends }: ChainSummary, known: ProducerSets, block: Header): number {
  const count = countBelow(ends, block.height);
  const own = listConfigurations(known).map((next) => ({ next, keptLongerMs: getWindowExtensionMs(next) }));
  const sets = [...own, ...ends.slice(Math.max(0, count - 2), count)];
  const [before, last] = [sets.at(-2), sets.at(-1) as (typeof sets)[number]];
  // The terms of the old set hold until the change has ended.
  return (before !== undefined && isVotedBy(before.next.hash, last.next.hash, block) ? before : last).keptLongerMs;
}

function isVotedBy(old: string, next: string, { configuration }: Header): boolean {
  return configuration === old || configuration === hashJointSets(old, next);
}

export type Conflict =
  /** One chain continues with a producer set that has signed its own end in the other chain. */
  | { readonly kind: "outlived"; readonly wrong: "first" | "second"; readonly end: ProducerSetEnd }
  /** One producer set has signed two different ends. This does not show which chain is right. */
  | { readonly kind: "changes"; readonly first: ProducerSetEnd; readonly second: ProducerSetEnd };

/** Compares two chains. @returns undefined if both may be the same chain */
export function findChainConflict(first: ChainSummary, second: ChainSummary): Conflict | undefined {
  for (let [i, j] = [0, 0]; ;) {
    const [a, b] = [first.ends[i], second.ends[j]];
    if (a !== undefined && b !== undefined && canBeSameChange(a, b)) [i, j] = [i + 1, j + 1];
    else if (a !== undefined && b !== undefined) {
      const [skipsA, skipsB] = [findSetStartIndex(first, i, b), findSetStartIndex(second, j, a)];
      if (skipsA > i) i = skipsA;
      else if (skipsB > j) j = skipsB;
      else return { kind: "changes", first: a, second: b };
    } else if (a !== undefined)
      return second.newest.height > a.height ? createOutlivedConflict("second", a) : undefined;
    else if (b !== undefined) return first.newest.height > b.height ? createOutlivedConflict("first", b) : undefined;
    else return undefined;
  }
}

/**
 * Returns the index after the last handover below `end` that installs the set which `end` replaces; at least `from`.
 */
function findSetStartIndex({ ends }: ChainSummary, from: number, end: ProducerSetEnd): number {
  const below = ends.slice(from, countBelow(ends, end.height));
  return from + 1 + below.findLastIndex(({ next }) => next.hash === end.of);
}

/** Whether a chain has a change above all changes of another one. Their numbers do not tell, since a proof may omit some. */
export function hasLaterChange({ ends }: ChainSummary, others: readonly ProducerSetEnd[]): boolean {
  const [last, other] = [ends.at(-1), others.at(-1)];
  if (last === undefined || other === undefined) return last !== undefined;
  return last.height > other.height && !canBeSameChange(last, other);
}

/** Whether a chain contains both conflicting handovers, which shows that their producer set has served twice. */
export function explainsConflict({ ends }: ChainSummary, conflict: Conflict): boolean {
  if (conflict.kind !== "changes") return false;
  const has = (end: ProducerSetEnd): boolean => ends.some((each) => each.of === end.of && canBeSameChange(each, end));
  return has(conflict.first) && has(conflict.second);
}

function createOutlivedConflict(wrong: "first" | "second", end: ProducerSetEnd): Conflict {
  return { kind: "outlived", wrong, end };
}

/** Whether two blocks can belong to the same change. If they differ, both sets must vote on the higher one. */
function canBeSameChange(a: ProducerSetEnd, b: ProducerSetEnd): boolean {
  if (a.next.hash !== b.next.hash) return false;
  if (a.height === b.height) return a.id === b.id;
  return (a.height > b.height ? a : b).isJoint;
}
