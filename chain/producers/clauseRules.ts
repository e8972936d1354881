/**
 * Validates the governed settings (clauses) of a proposal, and derives the setting `keptLongerMs`, which extends the
 * duplicate window.
 */
import { countDelimitedBytes } from "../block/protobufScan.ts";
import { LIMIT_RANGES } from "../constants.ts";
import { type ChainLimits, PRODUCER_APPROVALS } from "../genesis.ts";
import { decodeCap, readCaps } from "./usageCaps.ts";
import {
  CLAUSE,
  parseClauses,
  formatClauses,
  getApproverKey,
  getDedupExtensionMs,
  getLimitsInForce,
  parseLimitValue,
  listClausesByPrefix,
} from "./clauses.ts";
import { CLAUSES_MAX_BYTES } from "./configuration.ts";
import type { Terms } from "./chainTerms.ts";

/**
 * Smallest values to which a proposal can lower a limit. Lower values could block the proposal that raises the limit
 * again.
 */
const LIMIT_MINIMUMS: Readonly<Record<string, number>> = {
  // At least 2, because scheduled calls may use only half of a block, and that half must fit one transaction.
  blockTransactions: 2,
  // The duplicate window must stay large, because a full window refuses all transactions, including proposals.
  duplicateWindowCount: 100_000,
  // Must exceed the 30 s expiry that clients and commands set, with a margin for clock skew.
  expiryAheadMs: 40_000,
  transactionBytes: 128 * 1024,
};

/**
 * Maximum size of the proposed settings (clauses). Leaves space for the setting `keptLongerMs`, which the chain adds.
 */
const PROPOSED_CLAUSES_MAX_BYTES = CLAUSES_MAX_BYTES - 32;

const isKey = (text: string): boolean => /^[0-9a-f]{64}$/.test(text);
const isIntegerText = (text: string): boolean => Number.isSafeInteger(parseLimitValue(text));

/**
 * Validators for each kind of governed setting (clause). Each returns an error text, or a falsy value if the setting is
 * valid.
 */
const CLAUSE_KINDS: Readonly<
  Record<string, (subject: string, value: string, first: ChainLimits) => string | false | undefined>
> = {
  [CLAUSE.barred]: (key, value) => !(isKey(key) && value === "") && "must name a key",
  [CLAUSE.cap]: (_, value) => decodeCap(value) === undefined && "must have a cap ACCOUNT,STEPS,BYTES",
  [CLAUSE.governanceKey]: (key, value) => !(isKey(key) && isKey(value)) && "must name two keys",
  [CLAUSE.keptLongerMs]: (_, value) => !isIntegerText(value) && "must be a number",
  [CLAUSE.limit]: findLimitError,
  [CLAUSE.revision]: (_, value) => !isIntegerText(value) && "must be a number",
};

/** Returns the lowest and highest value that a proposal can set for a limit. `first` is the limit's genesis value. */
export function getProposableLimitRange(name: keyof typeof LIMIT_RANGES, first: number): [min: number, max: number] {
  const [lowest, max] = LIMIT_RANGES[name];
  return [Math.min(LIMIT_MINIMUMS[name] ?? lowest, first), max];
}

function findLimitError(name: string, text: string, first: ChainLimits): string | undefined {
  const value = parseLimitValue(text);
  if (name === "signaturesRequired") return typeof value === "boolean" ? undefined : "must be true or false";
  if (name === "producerApproval")
    return PRODUCER_APPROVALS.some((each) => each === value) ? undefined : `must be ${PRODUCER_APPROVALS.join(" or ")}`;
  if (!Object.hasOwn(LIMIT_RANGES, name)) return `is no limit; the limits are ${Object.keys(first).join(", ")}`;
  const limit = name as keyof typeof LIMIT_RANGES;
  const [min, max] = getProposableLimitRange(limit, first[limit]);
  return typeof value === "number" && value >= min && value <= max ? undefined : `must be from ${min} to ${max}`;
}

/**
 * Validates the governed settings (clauses) for a producer set. Returns an error text, or undefined if they are valid.
 * @param first limits of the genesis
 */
export function findClausesError(text: string, producers: readonly string[], first: ChainLimits): string | undefined {
  const added = parseClauses(text).get(CLAUSE.keptLongerMs);
  const addedBytes = added === undefined ? 0 : formatClauses([[CLAUSE.keptLongerMs, added]]).length;
  if (text.length - addedBytes > PROPOSED_CLAUSES_MAX_BYTES)
    return `the clauses have more than ${PROPOSED_CLAUSES_MAX_BYTES} bytes`;
  const clauses = parseClauses(text);
  if (formatClauses(clauses) !== text) return "the clauses are not lines NAME=VALUE in the order of their names";
  for (const [name, value] of clauses) {
    const kind = name.slice(0, name.indexOf("/") + 1) || name;
    const subject = name.slice(kind.length);
    const fault = Object.hasOwn(CLAUSE_KINDS, kind) ? CLAUSE_KINDS[kind]?.(subject, value, first) : "is unknown";
    if (fault) return `${subject || name} ${fault}`;
  }
  const barred = producers.find((key) => clauses.has(CLAUSE.barred + key));
  if (barred !== undefined) return `the producer ${barred} would be barred`;
  const caps = readCaps(text);
  // Reject a quota for a non-producer, so that a proposal that replaces a producer's key must move or remove its quota
  // explicitly.
  const outsider = [...caps.keys()].find((key) => !producers.includes(key));
  if (outsider !== undefined) return `${outsider} would have a cap without being a producer`;
  if (new Set([...caps.values()].map(({ account }) => account)).size < caps.size) return "two caps have one account";
  const governanceKeys = listClausesByPrefix(clauses, CLAUSE.governanceKey).map(([, key]) => key);
  const deciders = producers.map((key) => getApproverKey(clauses, key));
  const shared =
    governanceKeys.find((key) => producers.includes(key)) ??
    deciders.find((key, index) => deciders.indexOf(key) < index);
  if (shared !== undefined) return `the governance key ${shared} is also another key of a producer`;
  const { transactionBytes, blockBytes } = getLimitsInForce({ clauses: text }, { limits: first });
  if (countDelimitedBytes(transactionBytes) <= blockBytes) return undefined;
  return `a transaction of ${transactionBytes} bytes would not fit a block of ${blockBytes} bytes`;
}

/**
 * Whether the clauses set a governance key for a non-producer. Approvers would not see that key, and it would apply if
 * the node joined.
 */
export function hasNonProducerGovernanceKey(text: string, producers: readonly string[]): boolean {
  return listClausesByPrefix(parseClauses(text), CLAUSE.governanceKey).some(([key]) => !producers.includes(key));
}

/** Sets `keptLongerMs` (see {@link getDedupExtensionMs}) in the approved settings, replacing any proposed value. */
export function withDedupExtensionClause(decided: string, before: Terms, first: ChainLimits): string {
  const { expiryAheadMs } = getLimitsInForce({ clauses: decided }, { limits: first });
  const longerMs = Math.max(getDedupExtensionMs(before), expiryAheadMs - first.expiryAheadMs);
  const others = [...parseClauses(decided)].filter(([name]) => name !== CLAUSE.keptLongerMs);
  return formatClauses(longerMs === 0 ? others : [...others, [CLAUSE.keptLongerMs, String(longerMs)]]);
}
