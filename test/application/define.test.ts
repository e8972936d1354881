import { describe, expect, it } from "vitest";
import { z } from "zod";
import type { Application } from "../../chain/execution/application.ts";
import { decodeFailure } from "../../chain/execution/failureReceipt.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import { BlockExecution } from "../../chain/execution/execution.ts";
import { makeSingleSet } from "../../chain/producers/producerSets.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { State } from "../../chain/state/state.ts";
import { encodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { application, collection, event } from "../../src/application/index.ts";
import { StoredCollection } from "../../src/application/collection.ts";
import { decodeJson, encodePayload } from "../../src/application/json.ts";
import { MemoryState } from "../fixtures/memoryLedger.ts";
import { testGenesis } from "../fixtures/naiveChain.ts";
import { tickets, tickets2 } from "./tickets.ts";

const ANN = "aa".repeat(32);
const BOB = "bb".repeat(32);
const { limits, configuration } = testGenesis();

/** A chain without a network. It executes blocks of one application as a node does. */
class Chain {
  readonly state = new State(new MemoryState(), 0);
  readonly #duplicates = new DuplicateWindow(7);
  height = 0;
  #nonce = 0;
  readonly #first: number;
  #application: Application;
  constructor(application: Application, initialState?: unknown, first = 1) {
    this.#application = application;
    this.#first = first;
    this.state.beginBlock(0);
    application.initialize(initialState, this.state, first);
    this.state.commitTransaction();
    this.state.endBlock();
  }
  /** @returns the receipts, and the number of steps of the migration */
  block(
    transactions: readonly [author: string | undefined, json: unknown][],
    version = this.#first,
    rules = RULES_VERSION,
  ) {
    const { versions, producers } = configuration;
    const set = makeConfiguration([...producers], { ...versions, rules, application: version });
    const setting = {
      application: this.#application,
      engine: "raft" as const,
      limits,
      versions: { rules: RULES_VERSION, application: this.#first },
      state: this.state,
      duplicates: this.#duplicates,
    };
    const time = ++this.height;
    const sets = makeSingleSet(set);
    const execution = new BlockExecution(setting, { height: this.height, time, view: 1, sets, setsBefore: sets });
    let parts = 1;
    while (!execution.runMigrationStep()) parts++;
    const receipts = transactions.map(([author, json]) => {
      const nonce = new Uint8Array(16).fill(++this.#nonce);
      const signed = author === undefined ? {} : { author, signature: new Uint8Array(64) };
      const bytes = encodeTransaction({ payload: encodePayload(json), nonce, expiresAt: time + 10, ...signed });
      const applied = execution.apply(bytes, computeTransactionId(bytes), 0);
      if (!applied.ok) throw new Error(applied.error.code);
      return decodeFailure(applied.value)?.message ?? decodeJson(applied.value);
    });
    const { stateHash } = execution.finish("00".repeat(32));
    return { receipts, parts, stateHash };
  }
  ask(name: string, input: unknown) {
    const answer = this.#application.ask?.(name, input, this.state, {
      height: this.height,
      time: this.height,
      rules: RULES_VERSION,
    });
    return answer?.ok ? answer.value : answer?.error;
  }
}

const open = (id: string, title = "t") => ({ open: { id, title } });

describe("operations", () => {
  it("An operation gets input, state and author, and its receipt has the result and the events", () => {
    const chain = new Chain(tickets);
    const { receipts } = chain.block([
      [ANN, open("a")],
      [BOB, { close: { id: "a" } }],
      [ANN, [open("b"), { close: { id: "a" } }]],
      [undefined, open("c")],
    ]);
    expect(receipts).toEqual([
      { ok: true, result: { id: "a" }, events: [{ opened: { id: "a" } }] },
      `NOT_YOURS: ticket a belongs to ${ANN}`,
      { ok: true, result: [{ id: "b" }, null], events: [{ opened: { id: "b" } }] },
      "NOT_SIGNED: this needs a transaction that its author has signed",
    ]);
    expect(chain.ask("list", {})).toEqual([["b", { title: "t", owner: ANN }]]);
    expect([chain.ask("of", { owner: ANN }), chain.ask("of", { owner: BOB })]).toEqual([["b"], []]);
  });

  it("Operations in a list are done all or none, and each sees the effects of those before it", () => {
    const chain = new Chain(tickets);
    const { receipts } = chain.block([
      [ANN, [open("a"), open("a")]],
      [ANN, [open("a"), { close: { id: "a" } }, open("a")]],
    ]);
    expect(receipts[0]).toBe("TICKET_EXISTS: ticket a exists");
    expect(receipts[1]).toMatchObject({ ok: true });
    // Events of a failed transaction are not in the next receipt.
    expect((receipts[1] as { events: unknown[] }).events).toHaveLength(2);
  });

  it.each([
    [{ open: { id: 1, title: "t" } }, "INVALID_INPUT", "open: id: "],
    [{ opne: {} }, "UNKNOWN_OPERATION", "it has open, close"],
    [{ open: {}, close: {} }, "NOT_AN_OPERATION", "one member"],
    [[], "NOT_AN_OPERATION", "1 to 1000"],
    [[open("a"), 5], "NOT_AN_OPERATION", "[1]: "],
    [{ __proto__: null, ["__proto__"]: {} }, "UNKNOWN_OPERATION", "__proto__"],
  ])("%j is refused by check and by execute", (json, code, words) => {
    const payload = encodePayload(json);
    expect(tickets.check(payload, new Chain(tickets).state, 1)).toMatchObject({
      ok: false,
      error: { code, message: expect.stringContaining(words) },
    });
    const [receipt] = new Chain(tickets).block([[ANN, json]]).receipts;
    expect(receipt).toMatch(/^(INVALID_INPUT: not what|NOT_AN_OPERATION: no transaction)/);
  });

  it("An operation fails if it returns a promise or too large a receipt", () => {
    const odd = application("odd", { numbers: collection<number, number>() })
      .operation("later", z.any(), () => Promise.reject(new Error("nobody handles it")))
      .operation("much", z.any(), () => "x".repeat(70_000))
      .operation("bytes", z.any(), (_, { numbers }) => numbers.set(1, undefined as never))
      .operation("sorted", z.array(z.number()), (all, { numbers }) => {
        for (const each of all) numbers.set(each, each);
        return [...numbers.keys({ after: -5, before: 10 })];
      });
    const all = [...Array(50).keys()].map((each) => (each * 37) % 50).map((each) => each - 25);
    expect(
      new Chain(odd).block([
        [ANN, { later: 1 }],
        [ANN, { much: 1 }],
        [ANN, { bytes: 1 }],
        [ANN, { sorted: all }],
      ]).receipts,
    ).toEqual([
      expect.stringMatching(/^ASYNCHRONOUS/),
      expect.stringMatching(/^RECEIPT_TOO_LARGE/),
      "NOT_JSON: what is set in numbers is undefined",
      { ok: true, result: [-4, -3, -2, -1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9] },
    ]);
  });
});

describe("values that JSON cannot represent", () => {
  const deep = (levels: number): unknown => JSON.parse("[".repeat(levels) + "]".repeat(levels));
  const odd = application("odd", { all: collection<unknown>(), told: event<unknown>() })
    .operation("set", z.any(), (name, { all }) => all.set("a", values[name as never]))
    .operation("tell", z.any(), (name, { told }) => told(values[name as never]))
    .operation("give", z.any(), (name) => ({ it: values[name as never] }))
    .query("later", z.any(), () => Promise.reject(new Error("nobody handles it")))
    .query("ask", z.any(), (name) => values[name as never]);
  const values = {
    date: { at: new Date(0) },
    map: new Map(),
    iterator: [1].values(),
    nan: [1, Number.NaN],
    big: 5n,
    object: new (class Money {})(),
    deep: deep(9_000),
  };

  it.each([
    ["date", ".at is a Date"],
    ["map", " is a Map"],
    ["iterator", " is a Array Iterator"],
    ["nan", ".1 is NaN"],
    ["big", " is a bigint"],
    ["object", " is an object of a class"],
    ["deep", " is nested deeper than 100"],
  ])('A value of the kind "%s" is refused in collections, events, results and answers', (name, why) => {
    const chain = new Chain(odd);
    const { receipts } = chain.block(["set", "tell", "give"].map((operation) => [ANN, { [operation]: name }]));
    for (const receipt of receipts) expect(receipt).toMatch(/^NOT_JSON: /);
    expect(receipts[0]).toContain(why);
    expect(() => chain.ask("ask", name)).toThrow(why);
  });

  it("A query that returns an iterator is told how to return a list", () => {
    expect(() => new Chain(odd).ask("ask", "iterator")).toThrow("return a list, such as [...");
    expect(() => new Chain(odd).ask("ask", "map")).toThrow(/ is a Map$/);
  });

  it("An input with too deep a nesting is refused", () => {
    const payload = encodePayload({ set: deep(200) });
    expect(odd.check(payload, new Chain(odd).state, 1)).toMatchObject({ error: { code: "NOT_AN_OPERATION" } });
    expect(new Chain(odd).block([[ANN, { set: deep(200) }]]).receipts).toEqual([expect.stringMatching(/^NOT_AN/)]);
  });

  it("A query that returns a rejected promise is refused, and does not end the process", async () => {
    expect(() => new Chain(odd).ask("later", 1)).toThrow("comes later");
    await new Promise(setImmediate); // an unhandled rejection would fail the test
  });

  it("A schema can be an instance of a class", () => {
    class Text {
      words = "text only";
      version = 1 as const;
      vendor = "mine";
      validate(value: unknown) {
        return typeof value === "string" ? { value } : { issues: [{ message: this.words }] };
      }
    }
    const own = application("own", {}).operation("say", { "~standard": new Text() }, (it) => it);
    expect(own.check(encodePayload({ say: 1 }), new MemoryState(), 1)).toMatchObject({
      error: { message: "say: text only" },
    });
  });

  it("An event without data is in the receipt", () => {
    expect(new Chain(odd).block([[ANN, { tell: "nothing" }]]).receipts).toEqual([
      { ok: true, events: [{ told: null }] },
    ]);
  });
});

it("The prefix of a list finds only keys with exactly these first elements", () => {
  const lists = application("lists", { owned: collection<true, [owner: string, id: string]>() })
    .operation("add", z.tuple([z.string(), z.string()]), (key, { owned }) => owned.set(key, true))
    .query("of", z.string(), (owner, { owned }) => [...owned.keys({ prefix: [owner] })]);
  const chain = new Chain(lists);
  chain.block(
    [
      ["ann", "1"],
      ["ann\0", "2"],
      ["ann\0x", "3"],
      ["anna", "4"],
    ].map((key) => [ANN, { add: key }]),
  );
  expect(chain.ask("of", "ann")).toEqual([["ann", "1"]]);
});

it("An iteration sees writes to entries that it has not reached yet", () => {
  const counts = application("counts", { all: collection<number>() })
    .operation("set", z.record(z.string(), z.number()), (given, { all }) => {
      for (const [key, value] of Object.entries(given)) all.set(key, value);
    })
    .operation("walk", z.any(), (_, { all }) => {
      const seen = [];
      for (const [key, value] of all.entries()) {
        seen.push([key, value]);
        if (key !== "a") continue;
        all.set("b", 20);
        all.delete("c");
        all.set("d", 40);
      }
      return seen;
    });
  const chain = new Chain(counts);
  const { receipts } = chain.block([
    [ANN, { set: { a: 1, b: 2, c: 3, e: 5 } }],
    [ANN, { walk: null }],
  ]);
  expect(receipts[1]).toEqual({
    ok: true,
    result: [
      ["a", 1],
      ["b", 20],
      ["d", 40],
      ["e", 5],
    ],
  });
});

/** A migration and an operation that write each entry back to its key. */
const titles = application("titles", { titles: collection<string>() })
  .operation("add", z.string(), (id, { titles: all }) => all.set(id, id))
  .operation("touch", z.null(), (_, { titles: all }) => {
    for (const [id, title] of all.entries()) all.set(id, title);
  })
  .query("all", z.null(), (_, { titles: all }) => [...all.entries()]);
const titles2 = application("titles", { titles: collection<string>() }).after(titles, function* ({ titles: all }) {
  for (const [id, title] of all.entries()) yield all.set(id, title);
});

it.each([
  ["an operation", titles, [[ANN, { touch: null }]], 1],
  ["a migration", titles2, [], 2],
] as const)(
  "A key with a leading byte order mark reaches %s whole from version 2 of the rules on",
  (_, app, last, version) => {
    const after = (rules: number) => {
      const chain = new Chain(app);
      chain.block([
        [ANN, { add: "a" }],
        [ANN, { add: "\ufeffa" }],
      ]);
      chain.block([...last] as never, version, rules);
      return [...new StoredCollection("titles", chain.state).entries()];
    };
    const [a, marked] = ["a", "\ufeffa"].map((id) => [id, id]);
    expect(after(2)).toEqual([a, marked]);
    // The first version of the rules stays as it was, because chains have such blocks.
    expect(after(1)).toEqual([["a", "\ufeffa"], marked]);
  },
);

describe("versions", () => {
  it("The first block of a new version migrates the state in steps, and older blocks keep their rules", () => {
    const chain = new Chain(tickets2, { first: "hello" }, 1);
    const before = new Chain(tickets, { first: "hello" });
    const blocks = [
      [
        [ANN, open("a")],
        [ANN, open("b")],
      ],
      [[ANN, { raise: { id: "a" } }]],
    ] as const;
    for (const block of blocks) expect(chain.block([...block] as never)).toEqual(before.block([...block] as never));
    expect(chain.ask("of", { owner: ANN })).toEqual(["a", "b"]);
    const upgraded = chain.block(
      [
        [BOB, { raise: { id: "a" } }],
        [BOB, open("c")],
      ],
      2,
    );
    expect(upgraded.parts).toBe(4); // three tickets, and the end
    expect(chain.ask("of", { owner: ANN })).toMatchObject({ code: "UNKNOWN_QUERY" });
    expect(upgraded.receipts).toEqual([{ ok: true, result: 1 }, expect.stringMatching(/^INVALID_INPUT/)]);
    expect(chain.state.get("tickets\0\x020\0")).toEqual(
      new TextEncoder().encode('{"title":"hello","owner":"","priority":0}'),
    );
    expect(chain.block([[BOB, { raise: { id: "b" } }]], 2)).toMatchObject({ parts: 1, receipts: [{ result: 1 }] });
  });

  it("A chain that starts with the newest version needs no migration", () => {
    expect(new Chain(tickets2, undefined, 2).block([], 2).parts).toBe(1);
  });
});

it("Invalid names are refused when the application is defined", () => {
  const parts = { things: collection() };
  expect(() => application("my app", parts)).toThrow("application name");
  expect(() => application("a", { "a b": collection() })).toThrow("part");
  expect(() => application("a", parts).operation("nonce", z.any(), () => 1)).toThrow("reserved");
  expect(() =>
    application("a", parts)
      .operation("b", z.any(), () => 1)
      .operation("b", z.any(), () => 1),
  ).toThrow("defined twice");
  expect(() => application("a", parts).operation("b", z.any(), async () => 1)).toThrow(
    "operation b: it cannot be async",
  );
  expect(() => application("a", parts).operation("b", {} as never, () => 1)).toThrow("operation b: its schema");
  expect(() => application("a", parts).query("b", z.any(), function* () {})).toThrow("query b: it cannot be async");
  expect(() => application("a", parts).after(tickets)).toThrow("tickets");
});

it("describe returns the schemas of operations and queries", () => {
  expect(tickets.describe()).toMatchObject({
    operations: { close: { type: "object", properties: { id: { type: "string" } } } },
    queries: { of: { required: ["owner"] } },
  });
  expect(
    tickets.ask("nothing", {}, new Chain(tickets).state, { height: 1, time: 1, rules: RULES_VERSION }),
  ).toMatchObject({
    error: { code: "UNKNOWN_QUERY", message: expect.stringContaining("list, of") },
  });
});
