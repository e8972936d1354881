/** Short runs of what `npm run soak` does for longer, and `.ci/nightly` with all engines. */
// @module-tag release
import { expect, test } from "vitest";
import { soak } from "../soak/soak.ts";

test.each(["raft"] as const)(
  "%s: a network grows, replaces a dead producer and shrinks, and all chains have what was acknowledged, once",
  async (engine) => {
    const { figures, faults } = await soak("grow-shrink", { engine, producers: 5, times: 0, isLight: true });
    expect(faults).toEqual([]);
    expect(Object.keys(figures).filter((name) => name.endsWith("longest pause ms"))).toHaveLength(3);
    expect(figures["acknowledged"]).toBeGreaterThanOrEqual(500);
  },
  600_000,
);

test("a client tells every outcome truly, and streams are gapless, while leaders are killed", async () => {
  const size = { producers: 3, times: 2, transactions: 300, isLight: true };
  const { figures, faults } = await soak("client", { engine: "raft", ...size });
  expect(faults).toEqual([]);
  expect(figures["irreversible"]).toBeGreaterThan(500);
}, 600_000);

test("Two producers that only dial out lead through a proxy, also after its restart", async ({ skip }) => {
  const { faults, skipped } = await soak("proxy", { seconds: 0 });
  if (skipped !== undefined) skip(skipped);
  expect(faults).toEqual([]);
}, 600_000);

test("A busy node that makes snapshots logs at most a line a minute, and cairn follow logs none", async () => {
  const { figures, faults } = await soak("quiet-logs", { producers: 1, followers: 0, seconds: 12 });
  expect(faults).toEqual([]);
  expect(figures["snapshot"]).toBeGreaterThan(0);
}, 600_000);
