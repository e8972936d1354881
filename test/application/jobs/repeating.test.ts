/** Repeating calls and retries, in `testChain`. A first time in the past stands for an outage. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { repeating } from "../../../src/application/index.ts";
import { testChain } from "../../../tools/sim/testing.ts";
import { ledger } from "./ledger.ts";

const T = Date.UTC(2028, 0);

describe.each([false, true])("trusted: %s", (trusted) => {
  function open(name: string, at: number, id = "a") {
    const chain = testChain(ledger, { time: T, trusted });
    chain.as("ann").plan({ id, at: T + at, name });
    return { chain, listRuns: () => chain.state.runs.get(id)?.map((time) => time - T) };
  }

  it("Late runs are made up for in order, without drift, until the key is cancelled", () => {
    const { chain, listRuns } = open("tick", -30_500);
    chain.time += 20_000;
    expect(chain.as().cancel().result).toBe(true);
    chain.time += 20_000;
    expect(listRuns()).toEqual(Array.from({ length: 26 }, (_, run) => 2_000 * run - 30_500));
  });

  it("With skipMissed, one late run stands for all missed ones", () => {
    const { chain, listRuns } = open("poll", -30_500);
    chain.time += 4_000;
    expect(listRuns()).toEqual([-30_500, 1_500, 3_500]);
  });

  it("A function gives the first of each month, and a run can end the others", () => {
    const { chain, listRuns } = open("bill", 0, "thrice");
    chain.time = Date.UTC(2029, 0);
    expect(listRuns()).toEqual([0, 31, 60].map((days) => days * 86_400_000));
  });

  it.each([
    ["blocked", "BLOCKED"],
    ["endless", "TOO_MANY_STEPS"],
  ])("Runs go on after %s ones, each of which can be retried once for its own time", (cause, code) => {
    const { chain, listRuns } = open("tick", 1_000);
    chain.state.sums.set(cause, []);
    chain.time += 4_000;
    const id = `a@${T + 1_000}`;
    expect(chain.failed).toMatchObject([`a@${T + 3_000}`, id].map((key) => ({ key, code })));
    chain.as().retry({ id });
    chain.time += 1;
    chain.state.sums.delete(cause);
    expect([chain.as().retry({ id }).result, chain.as().retry({ id }).result]).toEqual([true, false]);
    chain.time += 4_000;
    expect(listRuns()).toEqual([1_000, 5_000, 7_000]);
    expect(chain.scheduled).toMatchObject([{ key: "a", at: T + 9_000 }]);
  });

  it("Nobody can submit a run", () => {
    expect(() => open("tick", 0).chain.as().tick()).toThrow(expect.objectContaining({ code: "NOT_SCHEDULED" }));
  });
});

it("A function that gives no later time stops the runs, until a repaired version retries them", () => {
  const input = z.object({ id: z.string() });
  const broken = ledger.nextVersion().operation(
    "tick",
    input,
    repeating((after) => after),
    () => 0,
  );
  const twice = repeating((after) => (after === T ? T + 5 : null));
  const repaired = broken.nextVersion().operation("tick", input, twice, (_, __, context) => context.scheduledFor - T);
  const chain = testChain(broken, { time: T, trusted: true });
  chain.as().plan({ at: T, name: "tick" });
  chain.time += 9_000;
  expect(chain.failed).toMatchObject([{ key: "a", code: "INVALID_SCHEDULE" }]);
  const next = chain.upgrade(repaired);
  next.as().retry();
  next.time += 9_000;
  expect(next.ran).toMatchObject([{ result: 0 }, { result: 5 }]);
});
