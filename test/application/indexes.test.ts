import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { application, collection } from "../../src/application/index.ts";
import { testChain } from "../../tools/sim/testing.ts";

interface Parcel {
  state: "new" | "sent";
  from: string;
  to: string;
  weight: number;
}

const parcels = () =>
  collection<Parcel, number>()
    .index("state", ({ state }) => state)
    .index("party", ({ from, to }) => new Set([from, to]))
    .index("weight", ({ weight }) => (weight > 0 ? weight : null))
    .index("route", ({ from, to }) => [from, to]);

const post = application("post", { parcels: parcels().counted() });
const small: Parcel = { state: "new", from: "ann", to: "bob", weight: 1 };

describe("indexes", () => {
  it("An index finds entries by one value, by several, by a list, or not at all", () => {
    const { state } = testChain(post);
    state.parcels.set(1, small);
    state.parcels.set(2, { ...small, state: "sent", to: "ann", weight: 0 });
    state.parcels.set(3, { ...small, from: "bob", to: "bobby", weight: 5 });
    const by = state.parcels.by.bind(state.parcels);
    expect([...by("state", "new").entries()]).toEqual([
      [1, small],
      [3, { ...small, from: "bob", to: "bobby", weight: 5 }],
    ]);
    expect([...by("party", "ann").keys()]).toEqual([1, 2]);
    expect([...by("party", "bob").keys()]).toEqual([1, 3]);
    expect([...by("route", ["bob", "bobby"]).keys()]).toEqual([3]);
    expect([...by("weight").keys({ reverse: true })]).toEqual([
      [5, 3],
      [1, 1],
    ]);
    expect([...by("weight").values({ from: [2], before: [6] })].map(({ weight }) => weight)).toEqual([5]);
    expect([by("party", "ann").count(), by("party", "eve").count(), state.parcels.count()]).toEqual([2, 0, 3]);
    expect(() => by("size" as never)).toThrow("parcels has no index size");
    expect(() => by("state", undefined as never)).toThrow("not undefined");
  });

  it("Indexes, ranges and numbers equal those of a plain list, whatever is set and deleted", async () => {
    const parcel = fc.record({
      state: fc.constantFrom("new", "sent"),
      from: fc.constantFrom("", "a", "a\0", "b"),
      to: fc.constantFrom("a", "b"),
      weight: fc.integer({ min: -2, max: 2 }),
    });
    const change = fc.tuple(fc.nat(40), fc.option(parcel));
    const range = fc.record(
      { after: fc.nat(40), from: fc.nat(40), before: fc.nat(40), limit: fc.nat(40), reverse: fc.boolean() },
      { requiredKeys: [] },
    );
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 100, size: "max" }), range, (changes, range) => {
        const { state } = testChain(post);
        const model = new Map<number, Parcel>();
        for (const [id, value] of changes) {
          if (value === null) state.parcels.delete(id);
          else state.parcels.set(id, value as Parcel);
          if (value === null) model.delete(id);
          else model.set(id, value as Parcel);
        }
        const sorted = [...model].sort(([a], [b]) => a - b);
        const { after = -1, from = 0, before = 99, limit = 99, reverse = false } = range;
        const within = (test: (parcel: Parcel) => boolean) => {
          const all = sorted.filter(([id, each]) => id > after && id >= from && id < before && test(each));
          return (reverse ? all.toReversed() : all).slice(0, limit);
        };
        expect([...state.parcels.entries(range)]).toEqual(within(() => true));
        for (const name of ["a", "b", "a\0"]) {
          const isParty = (each: Parcel) => each.from === name || each.to === name;
          expect([...state.parcels.by("party", name).entries(range)]).toEqual(within(isParty));
          expect(state.parcels.by("party", name).count(range)).toBe(within(isParty).length);
          expect(state.parcels.by("party", name).count()).toBe(sorted.filter(([, each]) => isParty(each)).length);
        }
        expect(state.parcels.count()).toBe(model.size);
        const heavy = sorted.filter(([, { weight }]) => weight > 0).map(([id, { weight }]) => [weight, id] as const);
        expect([...state.parcels.by("weight").keys()]).toEqual(heavy.sort(([a, x], [b, y]) => a - b || x - y));
      }),
      { seed: 1, numRuns: 100 },
    );
  });

  it("An operation may change entries while it goes through an index", () => {
    const chain = testChain(
      application("post", { parcels: parcels() }).operation("send", z.object({}), (_, { parcels: all }) => {
        for (const [id, parcel] of all.by("state", "new").entries()) all.set(id, { ...parcel, state: "sent" });
        return [all.by("state", "new").count(), all.by("state", "sent").count()];
      }),
    );
    for (let id = 0; id < 40; id++) chain.state.parcels.set(id, small);
    expect(chain.as().send({}).result).toEqual([0, 40]);
  });

  it("Names of indexes are checked when they are defined", () => {
    expect(() => collection<number>().index("a b", (each) => each)).toThrow('index "a b"');
    expect(() => parcels().index("state", ({ state }) => state)).toThrow("index state: it is defined twice");
  });
});

describe("a new version", () => {
  const old = application("post", { parcels: collection<Omit<Parcel, "state">, number>() });

  it("An upgrade makes new indexes for the entries that the migration has left", () => {
    const before = testChain(old);
    for (let id = 0; id < 40; id++) before.state.parcels.set(id, { from: "ann", to: "bob", weight: id });
    const next = application("post", { parcels: parcels().counted() }).after(old, function* ({ parcels: all }) {
      for (const [id, parcel] of all.entries()) {
        if (id === 0) all.delete(id);
        else all.set(id, { ...parcel, state: id < 10 ? "new" : "sent" });
        yield;
      }
    });
    const { state } = before.upgrade(next);
    expect([state.parcels.count(), state.parcels.by("state", "new").count()]).toEqual([39, 9]);
    expect([...state.parcels.by("weight").keys({ reverse: true, limit: 1 })]).toEqual([[39, 39]]);
  });

  it("An index that a version defines in another way is made anew, and one that it lacks is deleted", () => {
    const before = testChain(post);
    before.state.parcels.set(1, small);
    const other = application("post", { parcels: collection<Parcel, number>().index("state", () => "same") });
    const chain = before.upgrade(other.after(post));
    expect([...chain.state.parcels.by("state", "same").keys()]).toEqual([1]);
    expect([...chain.state.parcels.by("state", "new").keys()]).toEqual([]);
    const last = application("post", { parcels: collection<Parcel, number>() }).after(other);
    const bare = chain.upgrade(last);
    bare.state.parcels.delete(1);
    expect([
      ...bare
        .upgrade(application("post", { parcels: parcels() }).after(last))
        .state.parcels.by("state")
        .keys(),
    ]).toEqual([]);
  });
});
