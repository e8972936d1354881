/** Repeating calls and retries, in `testChain`. */
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { z } from "zod";
import { repeating } from "../../../src/application/index.ts";
import { testChain } from "../../../tools/sim/testing.ts";
import { ledger } from "./ledger.ts";

const T = Date.UTC(2028, 0);

function collectWarnings(): () => string[] {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([text]) => String(text)).filter((text) => /1970|waiting run/.test(text));
}

for (const trusted of [false, true])
  describe(`trusted: ${trusted}`, { tags: trusted ? [] : ["slow"] }, () => {
    function open(name: string, at: number, id = "a") {
      const chain = testChain(ledger, { time: T, trusted });
      chain.as("ann").plan({ id, at: T + at, name });
      return { chain, listRuns: () => chain.state.runs.get(id)?.map((time) => time - T) };
    }

    it("A first time in the past gets one run, and the others keep its rhythm until the key is cancelled", () => {
      const { chain, listRuns } = open("tick", -30_500);
      chain.time += 20_000;
      expect(chain.as().cancel().result).toBe(true);
      chain.time += 20_000;
      expect(listRuns()).toEqual([-30_500, ...Array.from({ length: 10 }, (_, run) => 2_000 * run + 1_500)]);
    });

    it("With skipMissed, one late run stands for all missed ones", () => {
      const { chain, listRuns } = open("poll", -30_500);
      chain.time += 4_000;
      expect(listRuns()).toEqual([-30_500, 1_500, 3_500]);
    });

    it.each([
      ["daily", Date.UTC(2028, 0, 1, 6)],
      ["rent", Date.UTC(2028, 0, 21, 6)],
    ])(
      "The function of %s, which adds to a time, keeps its day and hour since 1978 within the steps of a call",
      (name, at) => {
        const { chain } = open(name, Date.UTC(1978, 0, 21, 6) - T);
        chain.time += 1_000;
        expect([chain.failed, chain.scheduled]).toMatchObject([[], [{ at }]]);
      },
    );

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

    it.each([T / 1000, 60_000])("The time %i is refused, because it looks like seconds", (at) => {
      const message = `the scheduled call "a": time ${at} is in 1970. Give it in milliseconds since the epoch, not in seconds`;
      expect(() => open("tick", at - T)).toThrow(expect.objectContaining({ code: "INVALID_SCHEDULE", message }));
    });

    it("The end of the year 9999 in seconds is refused, too", () => {
      expect(() => open("tick", Date.UTC(9999, 11, 31) / 1000 - T)).toThrow("is in 1978. Give it in milliseconds");
    });

    it.each([0, T - 60_000])("The time %i, which has passed, means at once", (at) => {
      const { chain, listRuns } = open("tick", at - T);
      chain.time += 1;
      expect(listRuns()?.[0]).toBe(at - T);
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

const withTick = (every) =>
  ledger.nextVersion().operation("tick", z.object({ id: z.string() }), repeating(every), () => 0);

it("A time function that cannot run fails the transaction that schedules the call", () => {
  const chain = testChain(
    withTick((after) => after + 1_000 + Math.random()),
    { trusted: true },
  );
  expect(() => chain.as().plan({ at: T, name: "tick" })).toThrow(/Math.random/);
  expect(chain.scheduled).toEqual([]);
});

it.each([
  [1_000, 1],
  [(after) => after + 1_000, 1],
  [2_000, 0],
  [3_000, 0],
])("An upgrade of the interval from 2000 to %s gives %i warnings about the waiting run", (every, count) => {
  const listWarnings = collectWarnings();
  const chain = testChain(ledger, { time: T, trusted: true });
  chain.as().plan({ at: T + 9_000, name: "tick" });
  chain.upgrade(withTick(every));
  expect(listWarnings()).toEqual(Array(count).fill(expect.stringContaining("stays at 2028-01-01T00:00:09")));
});

it("A clock that is set in seconds gets a warning", () => {
  const listWarnings = collectWarnings();
  testChain(ledger, { time: T / 1000, trusted: true }).time += 1;
  testChain(ledger, { trusted: true }).time = T / 1000;
  expect(listWarnings()).toEqual([expect.stringMatching(/^testChain/), expect.stringMatching(/^chain.time/)]);
});
