import { expect, onTestFinished, test, vi } from "vitest";
import { warmUpFor } from "../../tools/bench/warmUp.ts";

/** @returns the length of each window, s */
async function listWindows(seconds: number | undefined, getRate: (window: number) => number): Promise<number[]> {
  const windows: number[] = [];
  await warmUpFor(seconds, async (during) => getRate(windows.push(during) - 1));
  return windows;
}

test("A warm-up outlasts a dip and a slow rise, and ends when the rate is steady", async () => {
  const rates = [50, 80, 70, 100, 102, 104, 106, 108];
  expect(await listWindows(undefined, (at) => rates[at] ?? 108)).toHaveLength(rates.length + 3);
});

test("A warm-up whose rate keeps rising ends with a warning", async () => {
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => stderr.mockRestore());
  await listWindows(undefined, (at) => 2 ** at);
  expect(stderr.mock.calls.join("")).toContain("still rises");
});

test("A warm-up with a given time takes exactly that time", async () => {
  expect([await listWindows(0, () => 1), await listWindows(7, () => 1)]).toEqual([[], [7]]);
});
