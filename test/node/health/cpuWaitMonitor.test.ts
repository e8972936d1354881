/** A node learns from the scheduler's statistics how long it waits for a CPU. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CpuWaitMonitor } from "../../../src/node/health/cpuWaitMonitor.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

test("The wait is averaged over the last half minute, and unknown before that time has passed", () => {
  const file = join(scratchDirectory(), "schedstat");
  const monitor = new CpuWaitMonitor(file);
  const shares = [100, 112, 124, 124, 124].map((waitedSeconds, index) => {
    writeFileSync(file, `7 ${waitedSeconds * 1e9} 9\n`);
    monitor.sample(index * 15_000);
    return monitor.waitShare;
  });
  expect(shares).toEqual([undefined, undefined, 0.8, 0.4, 0]);
});

test("The wait is known only on a system that keeps the statistics", () => {
  const isKnown = (monitor: CpuWaitMonitor): boolean => {
    for (const at of [0, 30_000]) monitor.sample(at);
    return monitor.waitShare !== undefined;
  };
  expect(isKnown(new CpuWaitMonitor())).toBe(existsSync("/proc/self/schedstat"));
  expect(isKnown(new CpuWaitMonitor(join(scratchDirectory(), "missing")))).toBe(false);
});
