/** The warm-up of isolated code finds the declared fields of schemas, although it may not read the clock. */
import { expect, test } from "vitest";
import { z } from "zod";
import { getDeclaration } from "../../../src/application/inputFingerprints.ts";
import { readFixedTime } from "../../../src/application/running/fixedClock.ts";
import { warmUp } from "../../../src/runtime/guest/warmUp.ts";

test("A default that reads the clock hides no optional field from fingerprints, and applies afterwards", () => {
  const clock: { time?: number } = {};
  const at = z.int().default(() => readFixedTime() ?? clock.time ?? expect.unreachable());
  const line = z.lazy(() => z.union([z.object({ at: at.describe("The time."), fee: z.int().optional() }), z.null()]));
  const schema = z.object({ hold: z.int().optional(), lines: z.array(line) }).transform((input) => input);
  warmUp({ operations: [schema], queries: [], jobs: [] }, undefined, []);
  expect([...getDeclaration(schema).optional]).toEqual([".hold", ".lines.at", ".lines.fee"]);
  clock.time = 7;
  expect(schema.parse({ lines: [{}] })).toEqual({ lines: [{ at: 7 }] });
});

test("A default that reads the clock hides no optional field in an application that exceeds the warm-up's budget", () => {
  const clock: { time?: number } = {};
  const at = z.int().default(() => readFixedTime() ?? clock.time ?? expect.unreachable());
  const schema = z.object({ hold: z.int().optional(), at });
  warmUp({ operations: [z.string().describe("x".repeat(1_000_000)), schema], queries: [], jobs: [] }, undefined, []);
  clock.time = 7;
  expect([...getDeclaration(schema).optional]).toEqual([".hold", ".at"]);
});
