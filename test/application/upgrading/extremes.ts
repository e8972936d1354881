/**
 * An application with a collection for each combination of options, whose entries say how their migration misbehaves.
 * `extremes-0.5.0.cairn.gz` is this file as release 0.5.0 has packed it, with the import from "cairn-ledger/application".
 */
import { application, type Collection, collection, fail } from "../../../src/application/index.ts";

/** Describes a value that is too large or too deep for a transaction to carry. */
export interface Shape {
  /** The size of the value's JSON. */
  readonly bytes?: number;
  readonly depth?: number;
  /** The number of objects in the value, each of which takes memory. */
  readonly objects?: number;
  /** The length of the value's key in the index of version 2. */
  readonly indexed?: number;
  /** The number of loop iterations that its conversion takes. */
  readonly rounds?: number;
  readonly fault?: "converter" | "index" | "grows" | "deepens";
}

type Value = Shape & { readonly form: number; readonly content: unknown };
type Entries = Collection<Value, string, { length: string }>;

export const COLLECTIONS = ["none", "begun", "kept"].flatMap((history) =>
  ["none", "added", "changed"].flatMap((index, place) =>
    [false, true].map((converts) => {
      const name = `${history}_${index}_${converts ? "converted" : "same"}`;
      return { name, history, index, converts, isCounted: converts === (place === 1) };
    }),
  ),
);

function makeValue(shape: Shape, form: number): Value {
  let content: unknown = shape.objects ? Array(shape.objects).fill({}) : "";
  for (let level = 1; level < (shape.depth ?? 0); level++) content = [content];
  const value = { ...shape, form, content };
  return shape.bytes ? { ...value, content: "x".repeat(shape.bytes - JSON.stringify(value).length) } : value;
}

function convert(value: Value): Value {
  if (value.fault === "converter") fail("ODD", "the converter throws");
  for (let round = 0; round < (value.rounds ?? 0); round++) Math.abs(round);
  const content = value.fault === "deepens" ? [value.content] : value.content;
  return { ...value, form: value.form + 1, content, ...(value.fault === "grows" && { more: 1 }) };
}

const findIndexKey = ({ fault, indexed = 1 }: Value): string =>
  fault === "index" ? fail("ODD", "the index throws") : "i".repeat(indexed);

function defineParts(isNew: boolean) {
  const parts = COLLECTIONS.map(({ name, history, index, isCounted }) => {
    let part = collection<Value>();
    if (isNew ? index !== "none" : index === "changed") part = part.index("length", isNew ? findIndexKey : () => "old");
    if (isNew && isCounted) part = part.counted();
    return [name, (isNew ? history !== "none" : history === "kept") ? part.versioned() : part];
  });
  return { ...Object.fromEntries(parts), ballast: collection<number, number>().counted(), traps: collection() };
}

const any = { "~standard": { version: 1, vendor: "none", validate: (value: unknown) => ({ value }) } };

export default application("extremes", defineParts(false))
  .operation("write", any, ({ name, key, shape }, state, { version }) => {
    const entries = state[name] as Entries;
    if (shape === null) entries.delete(key);
    else entries.set(key, makeValue(shape, name.endsWith("converted") && version > 1 ? 2 : 1));
  })
  .query("list", any, (name: string, state) => {
    const entries = state[name] as Entries;
    const keys = name.includes("_none_") ? [...entries.keys()] : [...entries.by("length").keys()].map(([, key]) => key);
    return { keys: keys.sort(), count: entries.count() };
  })
  .nextVersion(
    defineParts(true),
    Object.fromEntries(COLLECTIONS.flatMap(({ name, converts }) => (converts ? [[name, convert]] : []))),
  )
  .setUp(({ traps }) => traps.count() > 0 && fail("ODD", "setUp throws"))
  .nextVersion();
