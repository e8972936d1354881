import { describe, expect, it } from "vitest";
import { z } from "zod";
import { application, collection, event, fail } from "../../src/application/index.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";
import { tickets, tickets2 } from "./tickets.ts";

const [ANN, BOB] = [keyOf("ann"), keyOf("bob")];

it("An operation gives its result, its events and what it has changed", () => {
  const chain = testChain(tickets);
  expect(chain.as(ANN).open({ id: "a", title: "It leaks" })).toEqual({
    result: { id: "a" },
    events: [{ opened: { id: "a" } }],
    changes: { tickets: [["a", { title: "It leaks", owner: ANN }]], owned: [[[ANN, "a"], true]] },
  });
  expect(chain.as("ann").close({ id: "a" })).toEqual({
    result: undefined,
    events: [],
    changes: { tickets: [["a", undefined]], owned: [[[ANN, "a"], undefined]] },
  });
  expect(chain.query.list()).toEqual([]);
});

it("A failed operation throws with the code of fail, and changes nothing", () => {
  const chain = testChain(tickets);
  chain.as(ANN).open({ id: "a", title: "t" });
  expect(() => chain.as(BOB).close({ id: "a" })).toThrow(
    expect.objectContaining({ code: "NOT_YOURS", message: `ticket a belongs to ${ANN}` }),
  );
  expect(() => chain.as().open({ id: "b", title: "t" })).toThrow(expect.objectContaining({ code: "NOT_SIGNED" }));
  expect(() => chain.as(ANN).open({ id: 5 as never, title: "t" })).toThrow(
    expect.objectContaining({ code: "INVALID_INPUT" }),
  );
  expect(() => chain.submit([{ open: { id: "c", title: "t" } }, { close: { id: "d" } }], ANN)).toThrow("no ticket d");
  expect([...chain.state.tickets.keys()]).toEqual(["a"]);
});

it("A test chooses the state, the time and the initial state", () => {
  const chain = testChain(tickets, { initialState: { first: "hello" }, time: 5 });
  chain.state.tickets.set("b", { title: "given", owner: BOB });
  expect(chain.query.list()).toEqual([
    ["0", { title: "hello", owner: "" }],
    ["b", { title: "given", owner: BOB }],
  ]);
  chain.as(BOB).close({ id: "b" });
  expect(chain.state.tickets.has("b")).toBe(false);

  const clock = testChain(
    application("clock", { ticks: collection<number>() }).operation("tick", z.object({}), (_, state, { time }) => time),
    { time: 5 },
  );
  expect(clock.as().tick().result).toBe(5);
  clock.time = 7_000;
  expect(clock.as().tick().result).toBe(7_000);
});

it("An upgrade keeps the state and converts it", { tags: ["slow"] }, () => {
  const before = testChain(tickets);
  before.as(ANN).open({ id: "a", title: "t" });
  const chain = before.upgrade(tickets2);
  expect(chain.as(BOB).raise({ id: "a" })).toMatchObject({ result: 1 });
  expect(chain.state.tickets.get("a")).toEqual({ title: "t", owner: ANN, priority: 1 });
});

it("A migration that throws, or differs each time, is reported, and the chain stays as it was", () => {
  const chain = testChain(tickets, { initialState: { first: "hello" } });
  const convert = (title: () => string) =>
    tickets.nextVersion({}, { tickets: (ticket) => ({ ...ticket, title: title() }) });
  const slip = () => fail("NO_TITLE", "it has none");
  expect(() => chain.upgrade(convert(slip))).toThrow("it has none");
  expect(chain.state.tickets.get("0")?.title).toBe("hello");
  let calls = 0;
  expect(() => chain.upgrade(convert(() => `${calls++}`))).toThrow(
    "the migration to version 2 differs from one execution to the next",
  );
  expect(chain.state.tickets.get("0")?.title).toBe("hello");
});

describe("mistakes in an application", () => {
  let calls = 0;
  const odd = application("odd", { things: collection<{ count: number }>(), told: event<number>() })
    .operation("slip", z.object({}), (_, { things }) => things.get("a")!.count)
    .operation("count", z.object({}), () => calls++)
    .operation("much", z.object({}), (_, { things }) => {
      for (let i = 0; i < 200_000; i++) things.has("a");
    })
    .query("refuse", z.object({}), () => fail("NO", "not today"))
    .query("none", z.object({}), (_, { things }) => things.get("a"));

  it("An exception arrives as it was thrown", () => {
    expect(() => testChain(odd).as().slip()).toThrow(TypeError);
  });

  it("A code that failures() does not name is reported", () => {
    const named = odd.nextVersion().failures("NO", "NEVER");
    const chain = testChain(
      named.operation("go", z.boolean(), (isNamed) => fail(isNamed ? "NO" : "ON", "it does not go")),
    );
    expect(() => chain.as().go(true)).toThrow(expect.objectContaining({ code: "NO" }));
    expect(() => chain.as().go(false)).toThrow('fail("ON"): failures() does not name this code');
  });

  it("Results that differ from one execution to the next are reported", () => {
    const chain = testChain(odd);
    expect(() => chain.as().count()).toThrow(/differs from one execution to the next: its receipt is .*0.*, then .*1/);
    expect(chain.query.none()).toBeUndefined();
  });

  it("An operation that does too much fails as on a node", () => {
    expect(() => testChain(odd).as().much()).toThrow(expect.objectContaining({ code: "BUDGET_EXCEEDED" }));
  });

  it("A query throws the code of its refusal", () => {
    expect(() => testChain(odd).query.refuse()).toThrow(expect.objectContaining({ code: "NO" }));
    expect(() => (testChain(odd).query as never as { other(): void }).other()).toThrow("it has refuse, none");
  });

  it("A value that JSON cannot represent is refused", () => {
    expect(() =>
      testChain(tickets)
        .as(ANN)
        .open({ id: "a", title: new Date(0) as never }),
    ).toThrow("is a Date");
  });
});
