/** An application whose upgrades make every kind of change that can run in the background. */
import { z } from "zod";
import { application, type Collection, collection, fail } from "../../../src/application/index.ts";

type Item = { readonly amount: number };
type Key = readonly [shelf: string, place: number];
type Indexes = Readonly<Record<string, number>>;

export const ENTRIES = 450;
/** Amounts whose conversion throws, never ends, and takes more steps than a usual piece. */
export const [THROWS, LOOPS, HEAVY] = [-1, -2, -3];
/** The only amount for which the two versions of the index `rare` differ. */
export const RARE = 99;

export const makeKey = (place: number): [string, number] => [place < ENTRIES / 2 ? "a" : "ü", place];

const items = () =>
  collection<Item, Key>()
    .index("same", (_, [, place]) => place % 7)
    .index("amount", ({ amount }) => amount % 20)
    .counted()
    .versioned();
const notes = () => collection<Item, Key>().index("same", ({ amount }) => amount % 7);

const name = z.enum(["items", "notes"]);
const write = z.object({ name, place: z.number(), amount: z.int().nullable() });
const read = z.object({ name, place: z.number(), index: z.string(), value: z.int(), reverse: z.boolean() });

export const first = application("stock", {
  items: items()
    .index("rare", ({ amount }) => (amount === RARE ? 1 : null))
    .index("dropped", ({ amount }) => amount),
  notes: notes(),
})
  .genesis(z.null(), (_, state) => {
    for (let place = 0; place < ENTRIES; place++) {
      state.items.set(makeKey(place), { amount: place % 50 });
      if (place % 2 === 0) state.notes.set(makeKey(place), { amount: place % 50 });
    }
  })
  .operation("write", write, ({ name, place, amount }, state, { version }) => {
    const before = state[name].get(makeKey(place));
    if (amount === null) state[name].delete(makeKey(place));
    else state[name].set(makeKey(place), { amount });
    return { before, version };
  })
  .operation("raise", z.int(), (value, state) => {
    for (const [key, { amount }] of state.items.by("amount", value).entries({ limit: 3 }))
      state.items.set(key, { amount: amount + 1 });
    if (value % 4 === 0) fail("UNDONE", "the writes are rolled back");
  })
  .admit((_, state) => fail("SEEN", JSON.stringify([...state.items.values({ from: makeKey(400), limit: 3 })])))
  .query("entries", read, ({ name, place, reverse }, state, { version }) => {
    const range = { [reverse ? "before" : "from"]: makeKey(place), reverse, limit: 20 };
    return [version, [...state[name].entries(range)], state[name].count()];
  })
  .query("index", read, ({ name, index, value, reverse }, state) => {
    const entries = state[name] as unknown as Collection<Item, Key, Indexes>;
    const found = entries.by(index, value);
    const keys = entries.by(index).keys({ from: [value], reverse, limit: 40 });
    return [found.count(), [...found.entries({ reverse, limit: 20 })], [...keys]];
  })
  .query("history", read, ({ name, place }, state) => [...state[name as "items"].history(makeKey(place))]);

export const secondParts = {
  items: items()
    .index("rare", () => null)
    .index("added", ({ amount }) => new Set([amount % 3, amount % 11])),
  notes: notes().counted().versioned(),
  marks: collection<number>().counted().versioned(),
};

function convert({ amount }: Item): Item {
  if (amount === THROWS) fail("NEGATIVE", "an amount is below zero");
  const rounds = amount === LOOPS ? Infinity : amount === HEAVY ? 600_000 : 0;
  for (let round = 0; round < rounds; round++) Math.abs(round);
  return { amount: 10 * amount };
}

export const second = first
  .nextVersion(secondParts, { items: convert })
  .setUp((state) => {
    state.marks.set("tens", state.items.by("amount", 10).count());
    state.items.set(makeKey(ENTRIES - 2), { amount: 5 });
  })
  .operation("mark", z.int(), (mark, state) => state.marks.set("last", mark));

export const third = second.nextVersion(
  { notes: notes().versioned() },
  { items: ({ amount }, [, place]) => ({ amount: amount + Math.floor(place) }) },
);
