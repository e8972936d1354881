/**
 * Clauses: governed settings of a chain that have no field of their own. They are stored as one text, with a line
 * `NAME=VALUE` per clause, sorted by name. Configurations, proposals and proofs treat the text as opaque, so a new kind
 * of clause needs only a row in `CLAUSE_KINDS` (`clauseRules.ts`) and a reader.
 */
import type { ChainLimits } from "../genesis.ts";
import type { Terms } from "./chainTerms.ts";

export type Clauses = ReadonlyMap<string, string>;

/** Names of clauses. A name that ends with a slash is a prefix, followed by a node key or the name of a limit. */
export const CLAUSE = {
  /** Bans a node key from connecting on a private chain. The value is empty. */
  barred: "barred/",
  /** The quota of the producer with this node key (`usageCaps.ts`). */
  cap: "cap/",
  /** The governance key of the producer with this node key. */
  governanceKey: "governanceKey/",
  /** See {@link getDedupExtensionMs}. The chain sets this clause itself. */
  keptLongerMs: "keptLongerMs",
  /** A chain limit that overrides the value in the genesis. */
  limit: "limit/",
  /**
   * A counter that changes the configuration's hash when a proposal changes only names or addresses, which are not
   * hashed.
   */
  revision: "revision",
} as const;

/** The governance settings (terms) in the genesis, which apply until the producers change them. */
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

/** Returns the governed settings (clauses) that apply under a configuration, falling back to those of the genesis. */
export function getClausesInForce(configuration: Terms, { terms }: GenesisTerms): Clauses {
  return parseClauses(configuration.clauses ?? terms?.clauses);
}

/** Lists the settings whose names begin with a prefix, as pairs of the rest of the name and the value. */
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

/**
 * Returns the chain limits under a configuration: the genesis limits, overridden by the configuration's `limit/`
 * settings.
 */
export function getLimitsInForce(
  configuration: Terms,
  { limits: first }: { readonly limits: ChainLimits },
): ChainLimits {
  if (configuration.clauses === undefined) return first;
  const known = LIMITS_CACHE.get(configuration);
  if (known?.first === first) return known.limits;
  const changed = listClausesByPrefix(parseClauses(configuration.clauses), CLAUSE.limit);
  const limits = { ...first, ...Object.fromEntries(changed.map(([name, value]) => [name, parseLimitValue(value)])) };
  LIMITS_CACHE.set(configuration, { first, limits });
  return limits;
}

/**
 * Returns how much longer than the genesis `expiryAheadMs` blocks stay in the duplicate window, ms. It grows with
 * `expiryAheadMs` and never shrinks, so blocks leave the window in order, and no node needs a block that it has pruned.
 */
export function getDedupExtensionMs({ clauses }: Terms): number {
  return clauses === undefined ? 0 : Number(parseClauses(clauses).get(CLAUSE.keptLongerMs) ?? 0);
}
