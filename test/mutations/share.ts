/** The share of the mutations in the release check. */
import { createHash } from "node:crypto";
import type { Mutation } from "./runner.ts";

/** A sweep may need hundreds of seeds to find a fault. So a share has few of these mutations, and tries few seeds. */
const ONE_SWEEP_IN = 6;
export const SHARE_SEEDS = 10;

/** Chooses `count` mutations by a seed. A mutation that is added or removed displaces at most one of them. */
export function shareOf(mutations: readonly Mutation[], seed: string, count: number): Mutation[] {
  const rank = ({ check, name }: Mutation): string =>
    createHash("sha256").update(`${seed} ${check} ${name}`).digest("hex");
  const ranked = mutations.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1));
  const swept = ranked.filter(({ check }) => check === "sweep").slice(0, Math.floor(count / ONE_SWEEP_IN));
  return [...swept, ...ranked.filter(({ check }) => check !== "sweep").slice(0, count - swept.length)];
}
