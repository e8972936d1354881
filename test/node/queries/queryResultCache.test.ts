/** Reused answers, compared with fresh ones from a simple model of the chain. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { err, ok } from "../../../base/result.ts";
import type { Application, QueryContext, StateView } from "../../../chain/execution/application.ts";
import { ISOLATE } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { QueryResultCache } from "../../../src/node/queries/queryResultCache.ts";
import { QueryExecutor } from "../../../src/node/queries/queryExecutor.ts";
import { runReadOnlyCall } from "../../../src/node/queries/readOnlyCall.ts";
import { rangeOf } from "../../fixtures/naiveChain.ts";
import { Chain, KEYS } from "./modelChain.ts";

const QUERIES: Record<string, (state: StateView, context: QueryContext) => unknown> = {
  key: (state) => state.get("c"),
  pointer: (state) => state.get(KEYS[(state.get("a")?.at(-1) ?? 0) % KEYS.length]!),
  first: (state) => state.range("a", undefined, 2),
  last: (state) => state.range("a", "g", 1, true),
  between: (state) => state.range("b", "d", 10),
  height: (_, { height }) => height,
  time: (state, context) => state.get("e") && context.time,
  now: (state, context) => state.get("f") && context.now,
};
const NAMES = Object.keys(QUERIES);
const LIMITS = { answersBytes: 20_000, changes: 100, changesBytes: 10_000 };
const application = { ask: (name, _, state, context) => ok(QUERIES[name]!(state, context)) } as Application;
let now = 0;

function setUp(limits = LIMITS) {
  const chain = new Chain();
  const cache = new QueryResultCache(chain.node.ledger, limits);
  chain.onIrreversible = () => cache.onIrreversible();
  const ask = (name: string, at: "irreversible" | "tip" = "irreversible", key = name) => {
    const node = chain.node.ledger[at];
    const { state, block } = chain.blocks[node.height]!;
    const view: StateView = { get: (each) => state.get(each), range: (...bounds) => rangeOf(state, ...bounds) };
    const context = { height: node.height, time: block.header.time, now: now++, version: 1, rules: 1 };
    const fresh = runReadOnlyCall(application, view, { query: { name, input: {}, listsReads: true }, context });
    const slot = cache.findSlot(key, node);
    return { fresh, reused: slot?.json, store: (outcome = fresh) => slot?.store(outcome) };
  };
  return { chain, ask };
}

test.each([LIMITS, { ...LIMITS, changes: 2 }, { ...LIMITS, changesBytes: 100 }])(
  "Within %j, a reused answer equals a fresh one through writes, fork switches and late runs",
  async (limits) => {
    const actions = ["grow", "grow", "fork", "commit", "commit", "flush", "irreversible", "tip", "end"] as const;
    const step = fc.tuple(fc.constantFrom(...actions), fc.noBias(fc.nat(65_535)));
    const hits = { irreversible: 0, tip: 0 };
    const isExact = fc.property(fc.array(step, { minLength: 80, maxLength: 90 }), (steps) => {
      const { chain, ask } = setUp(limits);
      const running: (() => void)[] = [];
      for (const [action, choice] of steps) {
        if (action === "end") for (const store of running.splice(0).reverse()) store();
        else if (action !== "irreversible" && action !== "tip") chain[action](choice);
        else
          for (const name of NAMES.filter((_, index) => (choice >> index) % 2 === 1)) {
            const { fresh, reused, store } = ask(name, action);
            expect(reused ?? fresh.json, name).toEqual(fresh.json);
            if (reused !== undefined) hits[action]++;
            else if (choice % 3 === 0) running.push(store);
            else store();
          }
      }
    });
    await fc.assert(isExact, { numRuns: 40, seed: 1, endOnFailure: true });
    expect(Math.min(hits.irreversible, hits.tip)).toBeGreaterThan(100);
  },
);

test("An answer outlasts blocks that write other keys, also at the head", () => {
  const { chain, ask } = setUp();
  ask("key").store();
  chain.grow(3);
  chain.commit();
  chain.grow(4);
  expect([ask("key").reused, ask("key", "tip").reused]).not.toContain(undefined);
});

test("A failure is not reused", () => {
  const { ask } = setUp();
  const { fresh, store } = ask("key");
  store({ ...fresh, json: err({ code: "QUERY_FAILED", message: "the state database cannot be read" }) });
  expect(ask("key").reused).toBeUndefined();
});

test("Answers beyond the memory limit replace those that nobody asks for", () => {
  const { ask } = setUp();
  const keys = [...Array.from({ length: 100 }, (_, index) => String(index).padEnd(500)), "long".padEnd(20_000)];
  ask("key").store();
  for (const key of keys) {
    ask("key", "irreversible", key).store();
    expect(ask("key").reused).toBeDefined();
  }
  const kept = keys.filter((key) => ask("key", "irreversible", key).reused !== undefined);
  expect(2 * kept.join("").length).toBeLessThan(LIMITS.answersBytes);
});

test("No answer outlasts blocks whose changes are unknown", () => {
  const { chain, ask } = setUp();
  ask("key").store();
  chain.onIrreversible = () => undefined;
  chain.grow(2);
  chain.grow(3);
  chain.commit();
  expect(ask("key").reused).toBeUndefined();
});

test("Other code runs a query again, and trusted code runs it each time", () => {
  const { genesis, node } = new Chain();
  let runs = 0;
  const counting = { ask: () => ok(++runs) };
  const host = { ...node, application: counting, operations: { runUncounted: (run) => run() }, now: () => 0 };
  const queries = new QueryExecutor({ genesis: { ...genesis, application: {} } } as never, host as never);
  const answers = ["old", "old", "new", "new", undefined, undefined].map((code) => {
    counting[ISOLATE] = code && { code: { code }, tryWithin: (_, state, work) => work(state, []) };
    return queries.pinState("irreversible").runInLine({ name: "runs", input: {} })?.json;
  });
  expect(answers).toEqual(["1", "1", "2", "2", "3", "4"].map((json) => ok(json)));
});
