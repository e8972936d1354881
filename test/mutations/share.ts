/** The share of the mutations in the release check. */
import { createHash } from "node:crypto";
import type { Mutation } from "./runner.ts";

/**
 * Chooses `count` mutations by a seed. A mutation that is added or removed displaces at most one of them. Those that
 * a sweep has to find are left to the nightly run, because a verdict can take hundreds of seeds.
 */
export function shareOf(mutations: readonly Mutation[], seed: string, count: number): Mutation[] {
  const rank = ({ check, name }: Mutation): string =>
    createHash("sha256").update(`${seed} ${check} ${name}`).digest("hex");
  const ranked = mutations.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1));
  return ranked.filter(({ check }) => check !== "sweep").slice(0, count);
}
