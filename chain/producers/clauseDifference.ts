/** Compares two versions of a chain's clauses (its governed settings), and returns the changes as structured data. */
import { type Cap, encodeCap, readCaps } from "./usageCaps.ts";
import { CLAUSE, type Clauses, parseClauses, getGovernanceKey, listClausesByPrefix } from "./clauses.ts";
import type { ProducerEntry } from "./producerChange.ts";
import type { Terms } from "./chainTerms.ts";

/** The changes between two versions of the governed settings (clauses). A field is absent if it does not change. */
export interface ClauseDifference {
  /** Changed governance keys. Null means that the producer has none. */
  readonly governanceKeys?: readonly (ValueChange & { readonly producer: ProducerEntry })[];
  /** Changed chain limits, as text. Null stands for the genesis value if the caller did not supply the limits. */
  readonly limits?: readonly (ValueChange & { readonly name: string })[];
  /** Changed quotas. Null means that the producer has no quota. */
  readonly caps?: readonly (ValueChange<Cap> & { readonly producer: ProducerEntry })[];
  readonly barred?: readonly string[];
  readonly unbarred?: readonly string[];
}

interface ValueChange<T = string> {
  readonly from: T | null;
  readonly to: T | null;
}

interface ComparedClauses {
  readonly producers: readonly ProducerEntry[];
  readonly terms: Terms;
  /** The limits in force, if they are known. */
  readonly limits?: object | undefined;
}

/**
 * Lists the changes between two versions of the governed settings (clauses).
 * @param newKeys producers that rotate their node key, and are expected to retain their governance key and quota
 */
export function diffClauses(
  before: ComparedClauses,
  after: ComparedClauses,
  newKeys: readonly Record<"from" | "to", ProducerEntry>[],
): ClauseDifference {
  const [was, is] = [parseClauses(before.terms.clauses), parseClauses(after.terms.clauses)];
  const findFormer = (producer: ProducerEntry): ProducerEntry =>
    newKeys.find(({ to }) => to.key === producer.key)?.from ?? producer;
  const [capsBefore, capsAfter] = [readCaps(before.terms.clauses), readCaps(after.terms.clauses)];
  const caps = after.producers.flatMap((producer) => {
    const [from, to] = [capsBefore.get(findFormer(producer).key) ?? null, capsAfter.get(producer.key) ?? null];
    return (from && encodeCap(from)) === (to && encodeCap(to)) ? [] : { producer, from, to };
  });
  const governanceKeys = after.producers.flatMap((producer) => {
    const former = findFormer(producer);
    const isKnown = before.producers.some(({ key }) => key === former.key);
    const from = (isKnown ? getGovernanceKey(was, former.key) : undefined) ?? null;
    const to = getGovernanceKey(is, producer.key) ?? null;
    return from === to ? [] : { producer, from, to };
  });
  const getEffectiveLimit = ({ limits = {} }: ComparedClauses, clauses: Clauses, name: string): string | null =>
    clauses.get(CLAUSE.limit + name) ?? (Object.hasOwn(limits, name) ? String(Reflect.get(limits, name)) : null);
  const names = new Set([was, is].flatMap((each) => listClausesByPrefix(each, CLAUSE.limit).map(([name]) => name)));
  const limits = [...names]
    .map((name) => ({ name, from: getEffectiveLimit(before, was, name), to: getEffectiveLimit(after, is, name) }))
    .filter(({ from, to }) => from !== to);
  const barredOnlyIn = (one: Clauses, other: Clauses): string[] =>
    listClausesByPrefix(one, CLAUSE.barred).flatMap(([key]) => (other.has(CLAUSE.barred + key) ? [] : key));
  const all = { governanceKeys, limits, caps, barred: barredOnlyIn(is, was), unbarred: barredOnlyIn(was, is) };
  return Object.fromEntries(Object.entries(all).filter(([, list]) => list.length > 0));
}
