/** Leaders of real networks that are killed or stopped under load; under BFT in a consortium. `npm run soak` does it for longer. */
import { expect, test } from "vitest";
import { soak } from "../soak/soak.ts";

test.each([
  ["kill-leader", "raft", 3, 2, 500],
  ["kill-any", "bft", 4, 1, 50],
] as const)(
  "%s, %s: all chains have what was acknowledged, once, also after kill -9 of all nodes",
  async (name, engine, producers, times, transactions) => {
    const { figures, faults } = await soak(name, { engine, producers, times, isLight: true });
    expect(faults).toEqual([]);
    expect(figures["strikes"]).toBe(times);
    expect(figures["acknowledged"]).toBeGreaterThan(transactions);
  },
  600_000,
);
