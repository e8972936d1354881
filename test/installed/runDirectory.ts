/** The global setup of the tier `built`: a directory that all test files of a run share. */
import { mkdtempSync, realpathSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestProject } from "vitest/node";

declare module "vitest" {
  interface ProvidedContext {
    runDirectory: string;
  }
}

export default function setup(project: TestProject): () => Promise<void> {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), "cairn-run-")));
  project.provide("runDirectory", dir);
  return () => rm(dir, { recursive: true, force: true });
}
