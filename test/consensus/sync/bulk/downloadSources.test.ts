/** How a node judges the peers that it asks for ranges and snapshots. */
import { beforeEach, expect, it } from "vitest";
import { DownloadSources } from "../../../../consensus/sync/bulk/downloadSources.ts";

const [TIMEOUT_MS, LOST_MS] = [2_000, 16_000];
let now;
let sources;
beforeEach(() => {
  now = 0;
  sources = new DownloadSources(() => now, TIMEOUT_MS, LOST_MS);
});

it("A peer that has dropped a request long ago counts as idle", () => {
  sources.recordRequest("a", "dropped");
  now = LOST_MS - 1;
  expect(sources.isPeerAvailable("a")).toBe(false);
  now++;
  expect(sources.isPeerAvailable("a")).toBe(true);
});

it.each([
  [TIMEOUT_MS, true],
  [TIMEOUT_MS + 1, false],
])("A peer is judged by the %i ms of each answer, without the wait for earlier ones", (eachMs, isFast) => {
  const names = ["first", "second", "third"];
  for (const name of names) sources.recordRequest("a", name);
  for (const name of names) {
    now += eachMs;
    sources.onResponse("a", name);
    sources.onDelivered("a");
  }
  expect(sources.isFast("a")).toBe(isFast);
});
