/** Scheduled calls as the author of an application meets them, in `testChain`. test/e2e/applications/deadlines.test.ts has isolated code. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { SCHEDULE_LIMITS } from "../../chain/execution/calls/limits.ts";
import { accounts, allow } from "../../src/accounts/v2/index.ts";
import { application } from "../../src/application/index.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";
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

  it("A call that schedules itself at once runs quickly while its period has room, and then once a second", () => {
    const { chain, ann } = open();
    ann.set({ id: "a", at: 0, call: "repeat" });
    chain.time += 2_500;
    expect(chain.state.rung.get("a")?.map((time) => time - T)).toEqual([
      1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 1_011, 2_011,
    ]);
  });

  it("Nobody can submit an operation that is only for the schedule", () => {
    expect(() => open().ann.ring({ id: "a" })).toThrow(expect.objectContaining({ code: "NOT_SCHEDULED" }));
  });

  it.each([
    [{ id: "a", at: T, call: "nothing" }, "there is no operation nothing"],
    [{ id: "a", at: T, call: "count" }, "its input is not what count takes"],
    [{ id: "a", at: 1e15 }, "its time must be milliseconds"],
    [{ id: "a", at: T, steps: 99_999 }, "its steps must be a whole number from 100000 to 10000000"],
    [{ id: "a", at: T, steps: 10_000_001 }, "its steps must be a whole number from 100000 to 10000000"],
    [{ id: "", at: T }, "its key must be text of 1 to 256 bytes"],
    [{ id: "é".repeat(129), at: T }, "its key must be text of 1 to 256 bytes"],
  ])("A wrong call fails the transaction that schedules it: %#", (input, words) => {
    const message = expect.stringContaining(words);
    expect(() => open().ann.set(input)).toThrow(expect.objectContaining({ code: "INVALID_SCHEDULE", message }));
  });
});

describe("the room of five seconds", () => {
  const FULL = expect.objectContaining({ code: "TOO_MANY_SCHEDULED" }) as Error;
  const open = () => testChain(alarms, { time: T, trusted: true });
  /** Schedules calls until one is refused. @returns their number */
  function fill(chain: ReturnType<typeof open>, author: string, at: number): number {
    for (let count = 0; count < 200; count++) {
      try {
        chain.as(author).set({ id: `${author} ${at} ${count}`, at: at + count });
      } catch (error) {
        expect(error).toEqual(FULL);
        return count;
      }
    }
    return Number.POSITIVE_INFINITY;
  }

  it("Each author gets half of what the others have left, and all together get less than a hundred calls", () => {
    const chain = open();
    expect("abcdefgh".split("").map((author) => fill(chain, author, T + 5_000))).toEqual([50, 25, 12, 6, 3, 2, 1, 0]);
    expect([9_000, 10_000].map((ms) => fill(chain, "a", T + ms))).toEqual([0, 50]);
  });

  it("Calls that are no deadlines need no room, and run in order", () => {
    const chain = open();
    const ids = Array.from({ length: 120 }, (_, index) => `${index}`);
    for (const id of ids) chain.as("ann").set({ id, at: T + 5_000, deadline: false });
    chain.time += 6_000;
    expect(chain.ran.map(({ key }) => key)).toEqual(ids);
  });

  const plain = alarms.nextVersion().operation("setMany", z.int(), (count, _, { schedule }) => {
    for (let id = 0; id < count; id++) schedule(`${id}`, T + 5_000, "ring", { id: `${id}` });
  });

  it("Calls without the option are deadlines, and a failure names the option where there is no room", () => {
    const chain = testChain(plain, { time: T, trusted: true });
    expect(() => chain.as("ann").setMany(51)).toThrow("give schedule the option deadline: false");
    chain.as("ann").setMany(50);
    expect(() => chain.as("ann").set({ id: "a", at: T + 5_000 })).toThrow(FULL);
    chain.time += 5_000;
    chain.as("bob").look({ id: "49" });
    expect(chain.state.looked.get("49")).toBe(true);
  });

  it.each([
    ["under rules 8", { rules: 8 }],
    ["within a scheduled call", { rules: 9, isScheduled: true }],
  ])("Without room, a call without the option may run late %s", (_, facts) => {
    const kinds: unknown[] = [];
    const schedule = (_key, _at, _payload, { kind }) =>
      kinds.push(kind) === 1 ? { code: "TOO_MANY_SCHEDULED", message: "" } : undefined;
    const context = { version: 2, time: T, scheduler: { schedule }, ...facts };
    plain.execute(Buffer.from('{"setMany":1}'), { get: () => undefined } as never, context as never);
    expect(kinds).toEqual([undefined, "flexible"]);
  });

  it("Two authors who fill their shares leave room for the heaviest call of a third", () => {
    const chain = open();
    for (const author of "ab") fill(chain, author, T + 5_000);
    chain.as("c").set({ id: "heavy", at: T + 5_000, steps: SCHEDULE_LIMITS.stepsMax });
  });

  it("A call that is cancelled or moved frees its room, and one that has run does not", () => {
    const chain = open();
    const set = (id: string, at: number) => chain.as("ann").set({ id, at, steps: 10_000_000 });
    for (const id of "wxyz") set(id, T + 1_000);
    set("a", T + 1_000);
    set("a", T + 1_001);
    expect(() => set("b", T + 1_002)).toThrow(FULL);
    set("a", T + 5_000);
    set("b", T + 1_002);
    chain.as("ann").unset({ id: "b" });
    set("c", T + 1_003);
    chain.time = T + 1_500;
    expect(() => set("d", 0)).toThrow(FULL);
  });

  it("A call whose successor finds no room succeeds, and the successor has no priority", () => {
    const chain = open();
    chain.as("ann").set({ id: "z", at: T + 2_000, steps: 10_000_000, deadline: false });
    chain.as("ann").set({ id: "a", at: T + 1, call: "repeat", steps: 10_000_000 });
    chain.time += 1;
    expect(chain.ran.at(-1)).toMatchObject({ key: "a", ok: true });
    expect(chain.scheduled).toMatchObject([{ key: "a", at: T + 1_001 }, { key: "z" }]);
  });

  it("All accounts of an organisation have one share", () => {
    const founding = (...names: string[]) => ({
      title: "A",
      admins: Object.fromEntries(names.map((name) => [name, keyOf(name)])),
    });
    const members = application("members", {})
      .use(accounts())
      .operation("set", z.object({ id: z.string() }), allow(), (input, _, { schedule }) =>
        schedule(input.id, T + 1, "set", input, { steps: 10_000_000, deadline: true }),
      );
    const organisations = { north: founding("ann", "bob"), south: founding("sam", "sue") };
    const chain = testChain(members, { time: T, initialState: { organisations } });
    for (const id of "vwxyz") chain.as("ann").set({ id });
    expect(() => chain.as("bob").set({ id: "c" })).toThrow(FULL);
    chain.as("sam").set({ id: "c" });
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
  const added = { schedule: 1, cancel: 2, isScheduled: 3, retry: 4 };
  const guard = {
    run: (_call: unknown, _state: unknown, _context: unknown, next: (fields: {}) => unknown) => next(added),
  };
  const old = application("old", {}).operation("show", z.object({}), guard, (_, __, context) => ({ ...context }));
  expect(testChain(old).as().show().result).toEqual(added);
});
