/**
 * Starts the longest test files first. In a clean checkout vitest orders files by their size, so a short file with a long
 * test would start last, and run alone while the other cores are idle.
 */
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The beginnings of paths below `test`, longest first. */
export const LONG_FILES = [
  "e2e/answers",
  "installed/commands",
  "installed/benchmarks",
  "e2e/migrationSoak",
  "e2e/guides/operator",
  "e2e/guides/consortium",
  "stored/",
  "e2e/upgrade",
  "e2e/soaks",
  // By then the shared installation has filled npm's cache, so that two do not ask the registry for the same packages.
  "installed/clonedProject",
  "e2e/crashes",
  "e2e/extremeData",
  "e2e/nodeReleases",
  "e2e/client/consumer",
  "e2e/applications/invoices",
  "e2e/applications/claims",
  "e2e/guides/",
  "e2e/documents/",
  "readers/",
  "sim/scenarios/engines/bft",
  "sim/attack/worst",
  "sim/scenarios/guarantees/floods",
  "playground/",
  "model/model",
  "sweeps/",
];

export default class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const long = LONG_FILES.flatMap((start) => sorted.filter(({ moduleId }) => moduleId.includes(`/test/${start}`)));
    return [...new Set([...long, ...sorted])];
  }
}
