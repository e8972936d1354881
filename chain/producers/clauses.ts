/**
 * Clauses: the terms of a chain that have no field of their own. They are one text, with a line `NAME=VALUE` for each
 * clause in the order of the names. Configurations, proposals and proofs carry that text without reading it, so a new kind
 * of clause needs only a row in `CLAUSE_KINDS` (`clauseRules.ts`) and a reader.
 */
import type { ChainLimits } from "../genesis.ts";
import type { Terms } from "./terms.ts";

export type Clauses = ReadonlyMap<string, string>;

/** Names of clauses. One that ends with a slash is followed by its subject. */
export const CLAUSE = {
  /** A node key that gets no links on a private chain. The value is empty. */
  barred: "barred/",
  /** The cap of the producer with this node key (`caps.ts`). */
  cap: "cap/",
  /** The governance key of the producer with this node key. */
  governanceKey: "governanceKey/",
  /** See {@link getWindowExtensionMs}. The chain sets this clause itself. */
  keptLongerMs: "keptLongerMs",
  /** A limit that replaces the one of the genesis. */
  limit: "limit/",
  /** Names and addresses are not part of a configuration. This number makes a new one when only they change. */
  revision: "revision",
} as const;

/** Terms of the genesis, which hold until producers decide about others. */
interface GenesisTerms {
  readonly terms?: Terms | undefined;
}

export function formatClauses(clauses: Iterable<readonly [string, string]>): string {
  const sorted = [...new Map(clauses)].sort(([one], [other]) => (one < other ? -1 : 1));
  return sorted.map(([name, value]) => `${name}=${value}\n`).join("");
}

/** Cache of the last parsed clauses, because every block reads the same text. */
let parseCache: { readonly text: string; readonly clauses: Clauses } = { text: "", clauses: new Map() };

export function parseClauses(text = ""): Clauses {
  if (text !== parseCache.text) {
    const lines = text.split("\n").filter((line) => line.includes("="));
    const cut = (line: string, at = line.indexOf("=")): [string, string] => [line.slice(0, at), line.slice(at + 1)];
    parseCache = { text, clauses: new Map(lines.map((line) => cut(line))) };
  }
  return parseCache.clauses;
}

/** The clauses that are in force under a configuration. */
export function getClausesInForce(configuration: Terms, { terms }: GenesisTerms): Clauses {
  return parseClauses(configuration.clauses ?? terms?.clauses);
}

/** Subjects and values of the clauses whose names begin with a prefix. */
export function listClausesByPrefix(clauses: Clauses, prefix: string): [subject: string, value: string][] {
  return [...clauses].flatMap(([name, value]) => (name.startsWith(prefix) ? [[name.slice(prefix.length), value]] : []));
}

export function getGovernanceKey(clauses: Clauses, producer: string): string | undefined {
  return clauses.get(CLAUSE.governanceKey + producer);
}

/** The key that proposes, approves and withdraws for a producer: its governance key, or else its node key. */
export function getApproverKey(clauses: Clauses, producer: string): string {
  return getGovernanceKey(clauses, producer) ?? producer;
}

/** Parses the value of a limit clause as a boolean, a number or text. */
export function parseLimitValue(text: string): boolean | number | string {
  if (text === "true" || text === "false") return text === "true";
  return /^(?:0|[1-9]\d*)$/.test(text) ? Number(text) : text;
}

const LIMITS_CACHE = new WeakMap<Terms, { readonly first: ChainLimits; readonly limits: ChainLimits }>();

/** The limits that are in force under a configuration. A genesis has no clauses about limits. */
export function limitsUnder(configuration: Terms, { limits: first }: { readonly limits: ChainLimits }): ChainLimits {
  if (configuration.clauses === undefined) return first;
  const known = LIMITS_CACHE.get(configuration);
  if (known?.first === first) return known.limits;
  const changed = listClausesByPrefix(parseClauses(configuration.clauses), CLAUSE.limit);
  const limits = { ...first, ...Object.fromEntries(changed.map(([name, value]) => [name, parseLimitValue(value)])) };
  LIMITS_CACHE.set(configuration, { first, limits });
  return limits;
}

/**
 * Time by which the blocks under a configuration stay in the duplicate window longer than the genesis says, ms. It grows with
 * `expiryAheadMs` and never falls, so blocks leave the window in their order, and no node needs a block that it has deleted.
 */
export function getWindowExtensionMs({ clauses }: Terms): number {
  return clauses === undefined ? 0 : Number(parseClauses(clauses).get(CLAUSE.keptLongerMs) ?? 0);
}
