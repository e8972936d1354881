/** Durations on the command line. */
import { expect, test } from "vitest";
import { parseDurationFlag } from "../../src/cli/input.ts";
import { parseFreshnessFlags } from "../../src/cli/proofs/verifyProof.ts";
import { duration } from "../../tools/bench/flags.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reserveAddress, scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

test.each([
  ["500ms", 500],
  ["30s", 30_000],
  ["5m", 300_000],
  ["12h", 43_200_000],
  ["7d", 604_800_000],
])("The duration %s is %d ms, whatever the unit of bare numbers", (text, ms) => {
  expect([parseDurationFlag("--a", text, { bare: "s" }), parseDurationFlag("--a", text, { bare: "ms" })]).toEqual([
    ms,
    ms,
  ]);
});

test.each(["", "s", "-1s", "1.5s", "1 s", "1m30s", "1w"])("%j is not a duration", (text) => {
  expect(() => parseDurationFlag("--a", text, { bare: "s" })).toThrow(`--a ${text}: must be a duration such as`);
});

test.each([
  ["kv put a b --timeout 86400001", "from 0s to 1d"],
  ["kv put a b --timeout 25h", "from 0s to 1d"],
  ["audit URL --interval 0", "from 1ms to 1h"],
  ["producers propose --expires 91d", "from 1s to 90d"],
  ["producers propose --expires 3600", "from 1s to 90d"],
])("cairn %s is refused with the bounds of the flag", async (line, bounds) => {
  const { status, err } = await answerOf(line.split(" "), root, { CAIRN_URL: `http://${await reserveAddress()}` });
  expect([status, err]).toEqual([2, expect.stringContaining(bounds)]);
});

test("A bare number is seconds for wait --timeout and for --max-age", async () => {
  const { status, err } = await answerOf(["wait", "--timeout", "1", "--url", `http://${await reserveAddress()}`], root);
  expect([status, err]).toEqual([1, expect.stringContaining("timed out after 1 s")]);
  expect(parseFreshnessFlags({ maxAge: "60" }).maxAgeMs).toBe(60_000);
});

test.each([
  ["s", "90", 90],
  ["s", "2m", 120],
  ["s", "3000ms", 3],
  ["ms", "90", 90],
  ["ms", "30s", 30_000],
] as const)("A flag of a benchmark that counts in %s reads %s as %d", (unit, text, value) => {
  expect(duration(unit, 1)(text)).toBe(value);
});

test.each(["0", "1500ms", "11m", "soon"])("A benchmark refuses --seconds %s with the bounds of the flag", (text) => {
  expect(() => duration("s", 1, 600)(text)).toThrow("in whole seconds, from 1s to 600s");
});
