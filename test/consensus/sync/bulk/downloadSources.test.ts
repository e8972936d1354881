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

it.each([
  { answerMs: 100, fill: 1, lostAfterMs: TIMEOUT_MS },
  { answerMs: 100, fill: 0.1, lostAfterMs: 4_000 },
  { answerMs: 5_000, fill: 1, lostAfterMs: LOST_MS },
])(
  "After an answer in $answerMs ms with $fill of the largest size, a request counts as dropped after $lostAfterMs ms",
  ({ answerMs, fill, lostAfterMs }) => {
    sources.recordRequest("a", "answered");
    now += answerMs;
    sources.onResponse("a", "answered");
    sources.onDelivered("a", 1, fill);
    sources.recordRequest("a", "dropped");
    now += lostAfterMs - 1;
    expect(sources.isPeerAvailable("a")).toBe(false);
    now++;
    expect(sources.isPeerAvailable("a")).toBe(true);
  },
);
