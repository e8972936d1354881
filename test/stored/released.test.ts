/**
 * Files that 0.6.0 has packed keep their results under rules 8 (`vectors/makeRules8.ts`). If a test here fails, do not change
 * the expected results. Put the new behaviour under a new version of the rules.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { getResultsFile, KINDS, replaySample, SAMPLE_FILE } from "../vectors/rules8.ts";

const sample = JSON.parse(gunzipSync(readFileSync(SAMPLE_FILE)).toString());

test.each(KINDS)("Packed %s code has the receipts, steps and states of 0.6.0", (kind) => {
  expect(replaySample(sample, kind)).toBe(readFileSync(getResultsFile(kind), "utf8"));
});
