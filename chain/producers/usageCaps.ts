/** Caps: quotas of steps and bytes that limit what a member may submit (docs/design/protocol.md, section 4, "Caps"). */
import { CLAUSE, parseClauses, listClausesByPrefix } from "./clauses.ts";
import type { ProducerSets } from "./producerSets.ts";

/** A member's quota of execution steps and bytes. Null leaves that resource unlimited. */
export interface Cap {
  /** Id of the account that tracks the member's usage. The id stays the same when the member's key or quota changes. */
  readonly account: number;
  readonly stepsPerSecond: number | null;
  readonly bytesPerDay: number | null;
}

/** Quotas, keyed by the producer's node key. */
export type Caps = ReadonlyMap<string, Cap>;

/** Maximum value of a number in a quota, low enough that sums stay safe integers. */
export const CAP_MAX = 10 ** 15;

export function encodeCap({ account, stepsPerSecond, bytesPerDay }: Cap): string {
  return [account, stepsPerSecond, bytesPerDay].join(",");
}

/** Decodes a quota from its text form `ACCOUNT,STEPS,BYTES`; undefined for invalid text. */
export function decodeCap(text: string): Cap | undefined {
  const numbers = text.split(",").map((each) => (each === "" ? null : Number(each)));
  if (numbers.some((each) => each !== null && !(Number.isInteger(each) && each >= 0 && each <= CAP_MAX)))
    return undefined;
  const [account = null, stepsPerSecond = null, bytesPerDay = null] = numbers;
  if (account === null || (stepsPerSecond ?? bytesPerDay) === null) return undefined;
  const cap = { account, stepsPerSecond, bytesPerDay };
  return encodeCap(cap) === text ? cap : undefined;
}

export function readCaps(clauses: string | undefined): Map<string, Cap> {
  const caps = new Map<string, Cap>();
  for (const [key, text] of listClausesByPrefix(parseClauses(clauses), CLAUSE.cap)) {
    const cap = decodeCap(text);
    if (cap !== undefined) caps.set(key, cap);
  }
  return caps;
}

const CAPS_CACHE = new WeakMap<ProducerSets, Caps>();

/**
 * Returns the members' quotas for blocks under these producer sets. During a key rotation, the old and the new key
 * share one quota.
 */
export function getUsageCaps(sets: ProducerSets): Caps {
  const known = CAPS_CACHE.get(sets);
  if (known !== undefined) return known;
  const caps = readCaps(sets.current.clauses);
  const byAccount = new Map([...caps.values()].map((cap) => [cap.account, cap]));
  for (const [key, { account }] of readCaps(sets.next?.configuration.clauses)) {
    const cap = byAccount.get(account);
    if (cap !== undefined && !caps.has(key)) caps.set(key, cap);
  }
  CAPS_CACHE.set(sets, caps);
  return caps;
}

export function describeCap(cap: Omit<Cap, "account"> | null): string {
  if (cap === null) return "none";
  return formatAmounts({ "steps a second": cap.stepsPerSecond, "bytes a day": cap.bytesPerDay });
}

export function describeRemainingQuota({
  stepsLeft,
  bytesLeft,
}: Record<"stepsLeft" | "bytesLeft", number | null>): string {
  return `${formatAmounts({ steps: stepsLeft, bytes: bytesLeft })} are left`;
}

function formatAmounts(byUnit: Readonly<Record<string, number | null>>): string {
  return Object.entries(byUnit)
    .flatMap(([unit, amount]) => (amount === null ? [] : `${amount} ${unit}`))
    .join(" and ");
}
