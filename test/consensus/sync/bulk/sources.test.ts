/** How a node judges the peers that it asks for ranges and snapshots. */
import { beforeEach, expect, it } from "vitest";
import { Sources } from "../../../../consensus/sync/bulk/sources.ts";

const [TIMEOUT_MS, LOST_MS] = [2_000, 16_000];
let now;
let sources;
beforeEach(() => {
  now = 0;
  sources = new Sources(() => now, TIMEOUT_MS, LOST_MS);
});

it("A peer that has dropped a request long ago counts as idle", () => {
  sources.asked("a", "dropped");
  now = LOST_MS - 1;
  expect(sources.isFree("a")).toBe(false);
  now++;
  expect(sources.isFree("a")).toBe(true);
});

it.each([
  [TIMEOUT_MS, true],
  [TIMEOUT_MS + 1, false],
])("A peer is judged by the %i ms of each answer, without the wait for earlier ones", (eachMs, isFast) => {
  const names = ["first", "second", "third"];
  for (const name of names) sources.asked("a", name);
  for (const name of names) {
    now += eachMs;
    sources.answered("a", name);
    sources.delivered("a");
  }
  expect(sources.isFast("a")).toBe(isFast);
});
