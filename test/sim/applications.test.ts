import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { z } from "zod";
import { application, collection } from "../../src/application/index.ts";
import { simulate } from "../../tools/sim/testing.ts";
import { tickets } from "../application/tickets.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();

it("simulate runs networks with faults, and a correct application passes", { tags: ["release"] }, () => {
  const report = simulate(tickets, {
    seeds: 2,
    durationMs: 5_000,
    next: (random) =>
      random.chance(0.7) ? { open: { id: random.text(1), title: "t" } } : { close: { id: random.text(1) } },
    invariant: ({ tickets: all, owned }) => {
      expect([...owned.keys()].map(([, id]) => id).sort()).toEqual([...all.keys()]);
    },
  });
  expect(report).toMatchObject({ runs: 2 });
  expect(report.transactions).toBeGreaterThan(50);
  expect(report.failed).toBeGreaterThan(10);
  const { open, close } = report.operations;
  expect(open!.succeeded + close!.succeeded).toBe(report.transactions - report.failed);
  expect(open!.failed + close!.failed).toBe(report.failed);
  expect(report.neverSucceeded).toEqual([]);
});

const counter = application("counter", { counts: collection<number>() }).operation(
  "add",
  z.object({ by: z.number() }),
  ({ by }, { counts }) => counts.set("all", (counts.get("all") ?? 0) + by),
);

it("A broken invariant is reported with its seed and block, and with a diagram of a smaller run", () => {
  const diagram = join(dir, "failure.svg");
  const run = () =>
    simulate(counter, {
      seeds: 3,
      durationMs: 4_000,
      diagram,
      next: (random) => ({ add: { by: random.below(3) } }),
      invariant: ({ counts }) => {
        if ((counts.get("all") ?? 0) > 5) throw new Error("more than 5");
      },
    });
  expect(run).toThrow(/^seed 1: the invariant holds after every block\nafter block \d+: more than 5\n {2}\{"add"/);
  expect(readFileSync(diagram, "utf8")).toContain("<svg");
});

it("An operation with a different second result is reported with the differing key", () => {
  let calls = 0;
  const odd = application("odd", { things: collection<number>() }).operation("note", z.object({}), (_, { things }) =>
    things.set("a", calls++),
  );
  const run = () => simulate(odd, { seeds: 1, durationMs: 2_000, diagram: null, next: () => ({ note: {} }) });
  expect(run).toThrow(
    /a transaction has the same result each time it is executed\ntransaction 0 of block \d+ .* things "a" in the state is \d+, then \d+/,
  );
  expect(existsSync("cairn-failure.svg")).toBe(false);
});

it.each([
  ["ad", "counter has no such operation, it has add"],
  ["add", "add: by: Invalid input"],
])("simulate refuses a run whose operations are all invalid: %s", (name, words) => {
  const run = () =>
    simulate(counter, { seeds: 1, durationMs: 500, diagram: null, next: () => ({ [name]: {} }) as never });
  expect(run).toThrow(`next returns an operation that nodes accept\n${name === "ad" ? "ad: " : ""}${words}`);
});

it("next sees the state and chooses the author, so that every operation can succeed", () => {
  const report = simulate(tickets, {
    seeds: 1,
    durationMs: 2_000,
    diagram: null,
    next: (random, [ann], state) => {
      const [last = ["0", { owner: ann! }] as const] = state.tickets.entries({ limit: 1 });
      const [id, { owner }] = last;
      return random.chance(0.5) && state.tickets.has(id)
        ? { author: owner, close: { id } }
        : { author: ann!, operations: [{ open: { id: random.text(8), title: "t" } }] };
    },
  });
  expect(report.transactions).toBeGreaterThan(10);
  expect(report.failed).toBeLessThan(report.transactions / 5);
  const unknown = () =>
    simulate(counter, { seeds: 1, durationMs: 500, diagram: null, next: () => ({ author: "me", add: { by: 1 } }) });
  expect(unknown).toThrow("next chooses one of the authors\nme");
});

it.each([
  ["a value", { first: "hello" }],
  ["a function of the authors", ([ann]: readonly string[]) => ({ first: `of ${ann}` })],
])("The initial state of simulated networks can be %s", (_, initialState) => {
  const titles = new Set<string | undefined>();
  simulate(tickets, {
    seeds: 1,
    durationMs: 500,
    initialState,
    next: (random) => ({ open: { id: random.text(8), title: "t" } }),
    invariant: (state) => titles.add(state.tickets.get("0")?.title),
  });
  expect([...titles]).toEqual([typeof initialState === "function" ? expect.stringMatching(/^of \w{64}$/) : "hello"]);
});

it("A TypeError in an operation fails the run, with its place", () => {
  const odd = application("odd", { things: collection<{ count: number }>() })
    .operation("slip", z.object({}), (_, { things }) => things.get("a")!.count)
    .operation("refuse", z.object({}), () => {
      throw new Error("no");
    });
  const run = (name: string) =>
    simulate(odd, { seeds: 1, durationMs: 2_000, diagram: null, next: () => ({ [name]: {} }) as never });
  expect(() => run("slip")).toThrow(
    /transaction 0 of block \d+ threw TypeError: .*'count'.* at .*applications\.test\.ts/,
  );
  const warn = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const { transactions, ...report } = run("refuse");
  expect(report).toMatchObject({ failed: transactions, neverSucceeded: ["refuse"] });
  expect(warn.mock.calls).toEqual([[expect.stringMatching(`refuse NEVER SUCCEEDED.*failed ${transactions} times`)]]);
});

it("The template payments neither loses nor creates money", { tags: ["release"] }, async () => {
  const { default: accounts } = await import("../../templates/payments/src/application.ts");
  const report = simulate(accounts as never, {
    seeds: 2,
    durationMs: 2_000,
    diagram: null,
    initialState: ([issuer]) => ({ issuer }),
    next: (random, authors) =>
      random.chance(0.5)
        ? { issue: { amount: 100 } }
        : { send: { to: random.pick(authors), amount: 1 + random.below(50), sequence: random.below(3) } },
    invariant: (state) => {
      const { accounts: all, issuers } = state as never as Record<
        string,
        { values(): Iterable<Record<string, number>> }
      >;
      const issued = [...issuers!.values()].reduce((sum, each) => sum + each["issued"]!, 0);
      const held = [...all!.values()].reduce((sum, each) => sum + each["balance"]!, 0);
      expect(held).toBe(issued);
    },
  });
  expect(report.transactions).toBeGreaterThan(20);
});
