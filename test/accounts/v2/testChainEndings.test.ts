/** The test chain ends requests without further steps, and its calls for that disturb no test of an application. */
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { keyOf, simulate, testChain } from "../../../tools/sim/testing.ts";

const WEEK_MS = 7 * 86_400_000;
const order = z.object({ id: z.string() });
const define = (withinMs = WEEK_MS) =>
  application("desk", { held: collection<boolean>(), closed: collection<boolean>() })
    .use(accounts({ inbox: true }))
    .job("tidy", z.object({}), { over: (_, { closed }) => closed, each: ([id], { closed }) => closed.delete(id) })
    .operation("tidyUp", z.object({}), allow(), (_, { tidy }) => tidy.start("all", {}))
    .operation("close", order, allow(), ({ id }, { closed }) => closed.set(id, true))
    .operation(
      "place",
      order,
      approvedBy(({ id }, { closed }) => (closed.has(id) ? fail("CUT_OFF", "too late") : { count: 2 }), {
        withinMs,
        reserve: ({ id }, { held }) => (held.set(id, true), id),
        release: (id, { held }) => {
          if (id === "frozen") fail("FROZEN", "the books are closed");
          if (id === "faulty") throw new TypeError("a mistake in release");
          held.delete(id);
        },
      }),
      () => undefined,
    );
const initialState = { organisations: { north: { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } } };

function open(id = "a") {
  const desk = define();
  const chain = testChain(desk, { initialState });
  return { desk, chain, openedAt: chain.time, request: chain.as("ann").place({ id }).result.request };
}

test("A waiting request is no scheduled call, and neither running jobs nor an upgrade moves the clock to its deadline", () => {
  const { desk, chain, request, openedAt } = open();
  expect(chain.scheduled).toEqual([]);
  chain.as("ann").tidyUp();
  expect(chain.runPieces()).toBe(false);
  const upgraded = chain.upgrade(
    define()
      .upgradeFrom(desk, {})
      .use(keepRequests(["place"])),
  );
  expect(upgraded.runPieces()).toBe(false);
  expect(upgraded.time - openedAt).toBeLessThan(60_000);
  expect(upgraded.query.requestStatus({ request })).toMatchObject({ status: "waiting" });
});

test("Moving the clock past a deadline releases the reservation, in a call that is listed apart", () => {
  const { chain, request } = open();
  chain.time += WEEK_MS;
  expect(chain.state.held.has("a")).toBe(false);
  expect(chain.ran).toEqual([]);
  expect(chain.requestCalls).toMatchObject([{ events: [{ requestEnded: { request, reason: "DEADLINE_PASSED" } }] }]);
});

test("A request still waits, and holds its reservation, one millisecond before its deadline", () => {
  const { chain, request } = open();
  chain.time += WEEK_MS - 1;
  chain.as("bob").close({ id: "other" });
  expect(chain.state.held.has("a")).toBe(true);
  expect(chain.as("bob").approve({ request }).result.status).toBe("executed");
});

test("Moving the clock to a deadline ends all its requests, and none that expires a millisecond later", () => {
  const { chain } = open();
  chain.time += 1;
  chain.as("ann").place({ id: "later" });
  chain.time += WEEK_MS - 1;
  expect([...chain.state.held.keys()]).toEqual(["later"]);
  for (let id = 0; id < 150; id++) chain.as("ann").place({ id: String(id) });
  chain.time += WEEK_MS;
  expect([...chain.state.held.keys()]).toEqual([]);
});

test("A request that an approval finds void is released when that approval throws, at the same time", () => {
  const { chain, request, openedAt } = open();
  chain.as("bob").close({ id: "a" });
  expect(() => chain.as("bob").approve({ request })).toThrow(expect.objectContaining({ code: "CUT_OFF" }));
  expect(chain.state.held.has("a")).toBe(false);
  expect(chain.time).toBe(openedAt);
});

test("All requests of a suspended account are released when the suspension returns", () => {
  const { chain } = open();
  chain.as("ann").addAccount({ name: "cat", roles: [], key: keyOf("cat") });
  for (let id = 0; id < 150; id++) chain.as("cat").place({ id: String(id) });
  chain.as("ann").suspendAccount({ account: "north/cat" });
  expect([...chain.state.held.keys()]).toEqual(["a"]);
});

test("The requests that an upgrade ends are released when the upgrade returns", () => {
  const { desk, chain } = open();
  expect(chain.upgrade(define().upgradeFrom(desk, {})).state.held.has("a")).toBe(false);
});

const ENDS = {
  "a withdrawal": ({ chain, request }: ReturnType<typeof open>) => chain.as("ann").withdrawApproval({ request }),
  "its deadline": ({ chain }: ReturnType<typeof open>) => (chain.time += WEEK_MS + 1_000),
  "an upgrade": ({ chain, desk }: ReturnType<typeof open>) => chain.upgrade(define().upgradeFrom(desk, {})),
};

test.for(Object.entries(ENDS))("A release that fails at %s gives one warning, and is a failed call", ([, end]) => {
  using warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  const opened = open("frozen");
  end(opened);
  expect(warn.mock.calls).toEqual([[expect.stringContaining(`reservation of request ${opened.request}: FROZEN`)]]);
  expect(opened.chain.failed).toMatchObject([{ code: "FROZEN" }]);
});

test.for(Object.entries(ENDS))("A programming error in a release at %s is thrown", ([, end]) => {
  expect(() => end(open("faulty"))).toThrow("a mistake in release");
});

test.for([
  ["a week, counts no scheduled call", WEEK_MS, false],
  ["300 ms, runs the calls that end them", 300, true],
] as const)("A simulation whose requests expire after %s", ([, withinMs, hasCalls]) => {
  const report = simulate(define(withinMs), {
    seed: 1,
    seeds: 1,
    durationMs: 2_000,
    initialState: ([ann, bob]) => ({ organisations: { north: { title: "North", admins: { ann, bob } } } }),
    next: (random, [ann]) => ({ author: ann, place: { id: random.text(8) } }),
  });
  expect(report.scheduled > 0).toBe(hasCalls);
});
