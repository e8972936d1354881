/**
 * Tracks the usage of each cap (quota) as two leaky buckets, for steps and for bytes, that drain with block time [M2].
 */
import { decodeUsageBill } from "../block/usageBill.ts";
import type { Block } from "../block/block.ts";
import { type Cap, type Caps, encodeCap, getUsageCaps } from "../producers/usageCaps.ts";
import type { ProducerSets } from "../producers/producerSets.ts";
import { computeAccruedCapacity } from "./duplicateWindowCapacity.ts";

export interface Cost {
  readonly steps: number;
  readonly bytes: number;
}

/** The two leaky buckets of a quota. The size of each bucket is the allowance for one period. */
const BUCKETS = [
  { unit: "steps", limit: "stepsPerSecond", periodMs: 1_000 },
  { unit: "bytes", limit: "bytesPerDay", periodMs: 86_400_000 },
] as const;

export const NO_COST: Cost = { steps: 0, bytes: 0 };

export class CapAccount {
  readonly cap: Cap;
  readonly used = { ...NO_COST };

  constructor(cap: Cap) {
    this.cap = cap;
  }

  charge(cost: Cost): void {
    for (const { unit, limit } of BUCKETS) if (this.cap[limit] !== null) this.used[unit] += cost[unit];
  }

  /** Returns the time until the quota allows another transaction, ms; Infinity for a quota of zero. */
  computeWaitMs(): number {
    let waitMs = 0;
    for (const { unit, limit, periodMs } of BUCKETS) {
      const size = this.cap[limit];
      if (size === null) continue;
      waitMs = Math.max(waitMs, Math.ceil(((this.used[unit] + 1 - size) * periodMs) / size));
    }
    return waitMs;
  }
}

/**
 * Restores the quota usage that a block records, and drains the leaky buckets up to `time` (ms). `sets` are that
 * block's producer sets.
 */
export function restoreCapAccounts(
  caps: Caps,
  { block: { header, bill }, sets }: { readonly block: Block; readonly sets: ProducerSets },
  time: number,
): Map<number, CapAccount> {
  const accounts = new Map([...caps.values()].map((cap) => [cap.account, new CapAccount(cap)]));
  const before = new Set([...getUsageCaps(sets).values()].map(encodeCap));
  for (const use of decodeUsageBill(bill).uses) {
    const account = accounts.get(use.account);
    // Reset the usage when a quota changes. Under a lowered quota, the earlier usage could take years to drain.
    if (account === undefined || !before.has(encodeCap(account.cap))) continue;
    for (const { unit, limit, periodMs } of BUCKETS) {
      const drained = computeAccruedCapacity(
        account.cap[limit] ?? 0,
        periodMs,
        header.time,
        Math.max(header.time, time),
      );
      account.used[unit] = Math.max(0, use[unit] - drained);
    }
  }
  return accounts;
}
