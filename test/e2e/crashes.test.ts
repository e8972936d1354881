/** Real nodes are killed under load, under BFT in a consortium. `npm run soak` does it for longer. */
import { expect, test } from "vitest";
import { soak } from "../soak/soak.ts";

test("All chains have what was acknowledged, once, after kill -9 of the leader and then of all nodes", async () => {
  const { figures, faults } = await soak("kill-any", { engine: "bft", producers: 4, times: 1, isLight: true });
  expect(faults).toEqual([]);
  expect(figures["strikes"]).toBe(1);
  expect(figures["acknowledged"]).toBeGreaterThan(50);
}, 600_000);

test.each([
  ["kill-leader", "raft", 3, 2],
  ["kill-any", "bft", 4, 1],
] as const)(
  "%s, %s: all chains have what was acknowledged under full load, once, also after kill -9 of all nodes",
  { tags: ["release"], timeout: 1_200_000 },
  async (name, engine, producers, times) => {
    const { figures, faults } = await soak(name, { engine, producers, times });
    expect(faults).toEqual([]);
    expect(figures["strikes"]).toBe(times);
    expect(figures["acknowledged"]).toBeGreaterThan(500);
  },
);
