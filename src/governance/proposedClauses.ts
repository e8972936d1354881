/**
 * Computes a proposal's clauses (on-chain governance settings) from the requested changes to limits, quotas, governance
 * keys and banned nodes.
 */
import { isUsableKey } from "../../chain/block/ed25519.ts";
import { encodeCap } from "../../chain/producers/usageCaps.ts";
import { findClausesError } from "../../chain/producers/clauseRules.ts";
import {
  CLAUSE,
  type Clauses,
  parseClauses,
  formatClauses,
  getGovernanceKey,
  listClausesByPrefix,
} from "../../chain/producers/clauses.ts";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import { CLAUSE_RULES } from "../../chain/versions.ts";
import type { Producers } from "../client/responseGuards.ts";
import { resolvePublicKey } from "../directory/signing/publicKey.ts";
import { parseDuration } from "../system/duration.ts";
import { Failure } from "../system/failure.ts";
import { normalizeHex, toPrintable } from "../system/displayText.ts";
import { type CapChanges, computeProposedCaps } from "./proposedCaps.ts";
import { parseAssignment, resolveProducer, type ProposedEntry } from "./proposedProducerSet.ts";

export interface ClauseChanges extends CapChanges {
  /** Chain limits to change, each as `NAME=VALUE`. */
  readonly limit?: readonly string[];
  /** Governance keys to set, each as `PRODUCER=KEY` with a public key or a key file, or as `PRODUCER=none`. */
  readonly governanceKey?: readonly string[];
  /** Public keys of the nodes to ban (`bar`), and to allow again (`unbar`). */
  readonly bar?: readonly string[];
  readonly unbar?: readonly string[];
}

/**
 * Builds a proposal's `clauses` field (limits, quotas, governance keys, banned nodes); empty if none of them changes.
 * Throws a Failure.
 * @param set the proposed producers
 * @param first the limits in the genesis; a limit can always be reset to its genesis value
 */
export function buildProposedClauses(
  now: Producers,
  set: readonly ProposedEntry[],
  changes: ClauseChanges,
  first = now.limits,
): Pick<ProducerProposal, "clauses"> {
  const before = now.terms.clauses ?? "";
  const clauses = new Map(parseClauses(before));
  const governed = withGovernanceKeys(set, parseClauses(before), changes.governanceKey ?? []);
  for (const [producer] of listClausesByPrefix(clauses, CLAUSE.governanceKey))
    clauses.delete(CLAUSE.governanceKey + producer);
  for (const { key, governanceKey } of governed)
    if (governanceKey !== undefined) clauses.set(CLAUSE.governanceKey + key, governanceKey);
  for (const [producer] of listClausesByPrefix(clauses, CLAUSE.cap)) clauses.delete(CLAUSE.cap + producer);
  for (const [producer, cap] of computeProposedCaps(now, set, changes))
    clauses.set(CLAUSE.cap + producer, encodeCap(cap));
  for (const text of changes.limit ?? []) {
    const [name, given] = parseAssignment(text, "--limit", "NAME=VALUE, such as signaturesRequired=true");
    const value = parseLimitValue(name, given);
    if (String(Reflect.get(now.limits, name)) === value)
      throw new Failure("refused", `--limit ${text}: the chain has this value already`);
    clauses.set(CLAUSE.limit + name, value);
  }
  for (const key of changes.unbar ?? [])
    if (!clauses.delete(CLAUSE.barred + parseKeyFlag(key, "--unbar")))
      throw new Failure("refused", `--unbar ${key}: this key is not barred`);
  for (const key of changes.bar ?? []) {
    if (now.terms.private !== true && changes.private !== true)
      throw new Failure("refused", "--bar: on an open chain a barred node returns with a new key; add --private");
    clauses.set(CLAUSE.barred + parseKeyFlag(key, "--bar"), "");
  }
  if (isOnlyRenameOrMove(now, set)) clauses.set(CLAUSE.revision, String(now.changes + 1));
  const text = formatClauses(clauses);
  if (text !== before && now.versions.rules < CLAUSE_RULES) {
    const what = "limits, governance keys, barred nodes, names and addresses";
    const remedy = "When all nodes run this release, upgrade the chain first: cairn producers propose DIR --upgrade";
    throw new Failure("refused", `${what} can be changed from version ${CLAUSE_RULES} of the rules on\n${remedy}`);
  }
  const keys = set.map(({ key }) => key);
  const fault = first && findClausesError(text, keys, first);
  if (fault !== undefined) throw new Failure("invalid", fault);
  return text === before ? {} : { clauses: text };
}

/** Converts the value of `--limit NAME=VALUE` to its on-chain form: a duration such as `5m` becomes milliseconds. */
export function parseLimitValue(name: string, given: string): string {
  const ms = name.endsWith("Ms") ? parseDuration(given) : Number.NaN;
  return Number.isNaN(ms) ? given : String(ms);
}

/**
 * Assigns governance keys to the proposed producers. A replacement inherits the replaced producer's governance key. If
 * its name differs, it may belong to another organisation, so the key must be given explicitly. Throws a Failure.
 * @param given values of `--governance-key`
 */
export function withGovernanceKeys(
  set: readonly ProposedEntry[],
  before: Clauses,
  given: readonly string[],
): ProposedEntry[] {
  const named = new Map(
    given.map((text) => {
      const [producer, key] = parseAssignment(text, "--governance-key", "PRODUCER=KEY or PRODUCER=none");
      return [
        resolveProducer(set, producer, "--governance-key").key,
        key === "none" ? undefined : resolvePublicKey(key),
      ];
    }),
  );
  return set.map((entry) => {
    const { key, name, governanceKey, replaces = entry } = entry;
    if (named.has(key)) return { ...entry, governanceKey: named.get(key) };
    if (governanceKey !== undefined) return entry;
    const inherited = getGovernanceKey(before, replaces.key);
    if (inherited === undefined || replaces.key === key || name === "" || name === replaces.name)
      return { ...entry, governanceKey: inherited };
    const why = `${name} replaces ${replaces.name}, whose governance key is ${inherited}`;
    const remedy = `Say who decides for ${name}: --governance-key ${name}=KEY, or ${name}=none`;
    throw new Failure("invalid", `${toPrintable(why)}\n${remedy}`);
  });
}

/** Whether the keys and their order are unchanged, and at least one producer's name or address changes. */
function isOnlyRenameOrMove({ producers }: Producers, set: readonly ProposedEntry[]): boolean {
  if (set.length !== producers.length || set.some(({ key }, index) => key !== producers[index]?.key)) return false;
  return set.some(
    ({ name, address }, index) => name !== producers[index]?.name || address !== producers[index].address,
  );
}

function parseKeyFlag(text: string, flag: string): string {
  const key = normalizeHex(text);
  if (/^[0-9a-f]{64}$/.test(key) && isUsableKey(key)) return key;
  throw new Failure("invalid", `${flag} ${text}: a public key is 64 hex digits; cairn keys show prints it`);
}
