/** The nodes of a consortium are killed under load. `npm run soak` does it for longer. */
import { expect, test } from "vitest";
import { soak } from "../soak/soak.ts";

test("All chains have what was acknowledged, once, after kill -9 of the leader and then of all nodes", async () => {
  const { figures, faults } = await soak("kill-any", { engine: "bft", producers: 4, times: 1, isLight: true });
  expect(faults).toEqual([]);
  expect(figures["strikes"]).toBe(1);
  expect(figures["acknowledged"]).toBeGreaterThan(50);
}, 600_000);
