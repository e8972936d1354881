import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { streamToNewFile } from "../../src/system/streamedFile.ts";

test("A file can have the longest name that the file system allows", async () => {
  const folder = mkdtempSync(join(tmpdir(), "cairn-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const name = "語".repeat(85);
  await streamToNewFile(join(folder, name), (sink) => sink(Uint8Array.of(1)));
  expect(readdirSync(folder)).toEqual([name]);
});
