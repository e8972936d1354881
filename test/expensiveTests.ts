/** Names the files and tests that took the most CPU time in a run, as `setup.ts` has recorded it. */
import type { Reporter, TestCase, TestModule } from "vitest/node";

const SHOWN = 8;

export default class ExpensiveTests implements Reporter {
  onTestRunEnd(files: readonly TestModule[]): void {
    // A run of a few files needs no ranking.
    if (files.length <= SHOWN) return;
    const tests = files.flatMap((file) => [...file.children.allTests()]);
    process.stdout.write(`Most expensive files, in CPU time:\n${rank(files)}Most expensive tests:\n${rank(tests)}`);
  }
}

function rank(tasks: readonly (TestModule | TestCase)[]): string {
  return tasks
    .map((task) => ({
      name: task.type === "module" ? task.relativeModuleId : `${task.module.relativeModuleId}: ${task.name}`,
      seconds: task.meta().cpuSeconds ?? 0,
    }))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, SHOWN)
    .map(({ name, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${name}\n`)
    .join("");
}
