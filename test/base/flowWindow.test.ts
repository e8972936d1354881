import { expect, it } from "vitest";
import { FlowWindow } from "../../base/flowWindow.ts";

function open() {
  const flow = new FlowWindow({ min: 10, first: 100, max: 1_000, targetMs: 500, growthMax: 4 });
  let now = 0;
  /** Finishes one piece of work. @returns the size of the window */
  const run = (amount: number, ms: number, baseMs = 0): number => {
    flow.finish(flow.begin(amount, now), (now += ms), baseMs);
    return flow.getSize(now);
  };
  return { flow, run };
}

it("A window grows with prompt completions only while it is used, and up to its maximum", () => {
  const { run } = open();
  expect([run(5, 1), run(100, 250), run(200, 1), run(800, 1)]).toEqual([100, 200, 800, 1_000]);
});

it("A window shrinks to what fits its target, but not for a long round trip or for little work", () => {
  const { run } = open();
  expect([run(100, 1_500, 1_000), run(5, 9_000), run(100, 1_000), run(50, 9_000)]).toEqual([100, 100, 50, 10]);
});

it("A window that has shrunk adopts no other size until a minute without use has passed", () => {
  const { flow, run } = open();
  run(100, 1_000);
  const adoptAt = (now: number): number => (flow.adopt(300, now), flow.getSize(now));
  expect([adoptAt(2_000), adoptAt(62_000)]).toEqual([50, 300]);
});
