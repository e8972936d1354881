/** Vitest runs this before each test file. */
import * as fc from "fast-check";
import { afterAll, beforeEach } from "vitest";
import "./fixtures/bundledThreads.ts";
import "./fixtures/byteEquality.ts";
import { startCpuTimer } from "./fixtures/cpuTime.ts";
import { releaseResources } from "./fixtures/resources.ts";
import { TEST_SEED } from "./fixtures/seed.ts";

fc.configureGlobal({ seed: TEST_SEED });

beforeEach(({ task, onTestFinished }) => {
  const recordTest = startCpuTimer();
  onTestFinished(() => recordTest(task));
});

const recordFile = startCpuTimer();

// The hook that is registered first runs last, when the file has stopped its nodes.
// oxlint-disable-next-line no-empty-pattern -- Vitest demands a pattern, from which it reads the names of fixtures.
afterAll(({}, file) => {
  releaseResources();
  recordFile(file);
});
