/** Scheduled calls as the author of an application meets them, in `testChain`. test/e2e/applications/deadlines.test.ts has isolated code. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { application } from "../../src/application/index.ts";
import { testChain } from "../../tools/sim/testing.ts";
import { alarms } from "./alarms.ts";

const T = 1_000_000;

describe("trusted code", () => {
  const open = () => {
    const chain = testChain(alarms, { time: T, trusted: true });
    return { chain, ann: chain.as("ann") };
  };

  it("A call runs once, at its time, for nobody, with its result and events", () => {
    const { chain, ann } = open();
    ann.set({ id: "late", at: T + 200 });
    ann.set({ id: "early", at: T + 100 });
    expect(chain.scheduled.map(({ key, at }) => [key, at])).toEqual([
      ["early", T + 100],
      ["late", T + 200],
    ]);
    chain.time = T + 99;
    expect(chain.ran).toEqual([]);
    chain.time = T + 5_000;
    expect([...chain.state.rung.entries()]).toEqual([
      ["early", [T + 100]],
      ["late", [T + 200]],
    ]);
    expect(chain.ran[0]).toMatchObject({ ok: true, result: { isSigned: false }, events: [{ rang: { id: "early" } }] });
    expect(chain.scheduled).toEqual([]);
  });

  it("A key replaces and cancels its call, and a failed transaction schedules nothing", () => {
    const { chain, ann } = open();
    ann.set({ id: "moved", at: T + 100 });
    ann.set({ id: "moved", at: T + 300 });
    ann.set({ id: "é", at: T + 100 });
    expect([ann.unset({ id: "é" }).result, ann.unset({ id: "é" }).result]).toEqual([true, false]);
    expect(() => ann.set({ id: "moved", at: T + 200, fails: true })).toThrow("it fails after scheduling");
    chain.time += 1_000;
    expect([...chain.state.rung.entries()]).toEqual([["moved", [T + 300]]]);
  });

  it("A failing call changes nothing, and is not repeated", () => {
    const { chain, ann } = open();
    ann.set({ id: "a", at: T, call: "jam" });
    chain.time += 10_000;
    expect(chain.ran).toMatchObject([{ ok: false, code: "JAMMED", at: T + 1 }]);
    expect(chain.state.rung.has("a")).toBe(false);
  });

  it("A call that schedules itself at once runs eight times quickly, and then once a second", () => {
    const { chain, ann } = open();
    ann.set({ id: "a", at: 0, call: "repeat" });
    chain.time += 2_500;
    expect(chain.state.rung.get("a")?.map((time) => time - T)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 1_008, 2_008]);
  });

  it("Nobody can submit an operation that is only for the schedule", () => {
    expect(() => open().ann.ring({ id: "a" })).toThrow(expect.objectContaining({ code: "NOT_SCHEDULED" }));
  });

  it.each([
    [{ id: "a", at: T, call: "nothing" }, "there is no operation nothing"],
    [{ id: "a", at: T, call: "count" }, "its input is not what count takes"],
    [{ id: "a", at: 1e15 }, "its time must be milliseconds"],
    [{ id: "", at: T }, "its key must be text of 1 to 256 bytes"],
    [{ id: "é".repeat(129), at: T }, "its key must be text of 1 to 256 bytes"],
  ])("A wrong call fails the transaction that schedules it: %#", (input, words) => {
    const message = expect.stringContaining(words);
    expect(() => open().ann.set(input)).toThrow(expect.objectContaining({ code: "INVALID_SCHEDULE", message }));
  });
});

it("A waiting call runs by the version in force, and fails if that version does not take its input", () => {
  const chain = testChain(alarms, { time: T, trusted: true });
  chain.as("ann").set({ id: "a", at: T + 1 });
  chain.as("ann").set({ id: "too long", at: T + 2 });
  const next = chain.upgrade(alarms.nextVersion().operation("ring", z.object({ id: z.string().max(1) }), () => "new"));
  next.time += 2;
  expect(next.ran).toMatchObject([{ result: "new" }, { ok: false, code: "INVALID_INPUT" }]);
});

it("A guard may still add fields that have the names of the context's newer members", () => {
  const added = { schedule: 1, cancel: 2, isScheduled: 3 };
  const guard = {
    run: (_call: unknown, _state: unknown, _context: unknown, next: (fields: {}) => unknown) => next(added),
  };
  const old = application("old", {}).operation("show", z.object({}), guard, (_, __, context) => ({ ...context }));
  expect(testChain(old).as().show().result).toEqual(added);
});
