import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { FileWatcher } from "../../src/devnet/fileWatcher.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

function watchFile() {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  const [file, changes] = [join(scratchDirectory(), "application.ts"), new FileWatcher(() => undefined)];
  onTestFinished(() => {
    changes.close();
    vi.useRealTimers();
  });
  writeFileSync(file, "first");
  changes.add(file);
  const waitFor = (ms: number) =>
    Promise.race([changes.awaitChange(), vi.advanceTimersByTimeAsync(ms).then(() => "same")]);
  return { file, waitFor };
}

const HALVES = [
  ["empty", (file: string) => writeFileSync(file, "")],
  ["missing", (file: string) => rmSync(file)],
] as const;

test.each(HALVES)("A file that is %s while an editor saves it changes only once", async (_, beginSaving) => {
  const { file, waitFor } = watchFile();
  beginSaving(file);
  expect(await waitFor(600)).toBe("same");
  writeFileSync(file, "second");
  expect(await waitFor(300)).toBe("changed");
  expect(await waitFor(3_000)).toBe("same");
});

test.each(HALVES)("A file that stays %s has changed", async (_, clear) => {
  const { file, waitFor } = watchFile();
  clear(file);
  expect(await waitFor(1_800)).toBe("changed");
});
