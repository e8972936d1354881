/** Computes a proposal's per-member quotas (caps) from `--cap-rate` and `--cap-bytes`. */
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import { type Cap, CAP_MAX, readCaps } from "../../chain/producers/usageCaps.ts";
import { CAP_RULES } from "../../chain/versions.ts";
import type { Producers } from "../client/responseGuards.ts";
import { Failure } from "../system/failure.ts";
import { parseAssignment, resolveProducer, type ProposedEntry } from "./proposedProducerSet.ts";

export interface CapChanges {
  /** Quotas to set, each as `PRODUCER=AMOUNT` or `PRODUCER=none`. */
  readonly capRate?: readonly string[];
  readonly capBytes?: readonly string[];
  readonly private?: boolean;
  readonly open?: boolean;
}

const CAP_FLAGS = [
  { flag: "--cap-rate", field: "capRate", limit: "stepsPerSecond", what: "steps a second" },
  { flag: "--cap-bytes", field: "capBytes", limit: "bytesPerDay", what: "bytes a day" },
] as const;

const UNIT_FACTORS: Readonly<Record<string, number>> = { k: 1e3, M: 1e6, G: 1e9 };

/**
 * Computes the quota of each proposed producer, by key. A replacement key inherits the old key's quota and usage.
 * Throws a Failure.
 */
export function computeProposedCaps(
  now: Producers,
  set: readonly ProposedEntry[],
  changes: CapChanges,
): Map<string, Cap> {
  const before = readCaps(now.terms.clauses);
  const caps = new Map<string, Cap>();
  for (const { key, name, replaces } of set) {
    const leaver = now.producers.find(
      (each) => name !== "" && each.name === name && !set.some((p) => p.key === each.key),
    );
    const cap = before.get(key) ?? before.get((replaces ?? leaver)?.key ?? key);
    if (cap !== undefined) caps.set(key, cap);
  }
  for (const { flag, field, limit, what } of CAP_FLAGS) {
    for (const text of changes[field] ?? []) {
      const [producer, given] = parseAssignment(text, flag, "PRODUCER=AMOUNT or PRODUCER=none");
      const { key } = resolveProducer(set, producer, flag);
      const amount = given === "none" ? null : parseNumberWithSiSuffix(given);
      if (amount !== null && !(amount <= CAP_MAX))
        throw new Failure(
          "invalid",
          `${flag} ${text}: give the ${what} as a whole number such as 500k, 20M or 1G, or none`,
        );
      const former = { stepsPerSecond: null, bytesPerDay: null, ...caps.get(key) };
      if (former[limit] === amount)
        throw new Failure("refused", `${flag} ${text}: the producer has this value already`);
      // Scheduled calls refer to a quota by its account number, so a changed quota retains its number, and a new quota
      // gets an unused number.
      const account = former.account ?? now.changes * PRODUCERS_MAX + set.findIndex((each) => each.key === key);
      caps.set(key, { ...former, account, [limit]: amount });
    }
  }
  for (const [key, cap] of caps) if ((cap.stepsPerSecond ?? cap.bytesPerDay) === null) caps.delete(key);
  if (caps.size > 0) assertCapsSupported(now, changes);
  return caps;
}

function parseNumberWithSiSuffix(text: string): number {
  const [, digits, prefix = ""] = /^(\d{1,16})([kMG]?)$/.exec(text) ?? [];
  return Number(digits) * (UNIT_FACTORS[prefix] ?? 1);
}

function assertCapsSupported({ versions, terms }: Producers, changes: CapChanges): void {
  if (versions.rules < CAP_RULES) {
    const remedy = "When all nodes run this release, upgrade the chain first: cairn producers propose DIR --upgrade";
    throw new Failure("refused", `caps need version ${CAP_RULES} of the rules\n${remedy}`);
  }
  const why = "on an open chain a capped member submits through a new follower";
  if (changes.open === true)
    throw new Failure("refused", `--open: ${why}; end each cap with --cap-rate NAME=none and --cap-bytes NAME=none`);
  if (terms.private !== true && changes.private !== true) throw new Failure("refused", `${why}; add --private`);
}
