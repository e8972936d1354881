/**
 * Finds inherited operations, guards and queries that use a field or index which a later version has removed. The
 * compiler misses these, because it checks them against their own version. So migrations and handlers run on stubs that
 * record accesses. Uses in branches that the stubs do not reach are only suspected.
 */
import type { Lineage } from "./definition/description.ts";
import { keptOf } from "./parts.ts";
import { jsonSchemaOf } from "./schema.ts";

export interface OldFormUse {
  /** The kind and name of the handler, such as "query lightest". */
  readonly call: string;
  readonly collection: string;
  readonly kind: "field" | "index";
  readonly name: string;
  /** The application version that has removed the field or index. */
  readonly version: number;
  /** False if the use is only suspected: the source names it, or no probe that reads the collection runs to its end. */
  readonly isSeen: boolean;
}

type Removed = Omit<OldFormUse, "call" | "isSeen">;
type Handler = Lineage["calls"][number];

/** Number of stub accesses after which a probe is stopped, because a loop on a stub may never end. */
const USES_MAX = 10_000;

/** @param limited runs code of the application, and throws if that takes too long */
export function findOldForm(newest: Lineage, limited: (run: () => void) => void): OldFormUse[] {
  const attempt = (run: () => void): void => {
    uses = 0;
    try {
      limited(run);
    } catch {
      // Most code eventually throws on stubs. The accesses until then still count.
    }
  };
  const found: OldFormUse[] = [];
  for (let next = newest, before = next.previous; before !== undefined; next = before, before = next.previous) {
    const earlier = before.calls;
    const inherited = newest.calls.filter(({ run }) => earlier.some((each) => each.run === run));
    for (const removed of inherited.length === 0 ? [] : removedBy(next, before, newest, attempt)) {
      for (const handler of inherited) {
        const { isSeen, isCutShort } = tried(removed, handler, attempt);
        if (isSeen || isCutShort || isNamed(removed, handler)) found.push({ ...removed, call: handler.title, isSeen });
      }
    }
  }
  return found;
}

function removedBy(next: Lineage, before: Lineage, newest: Lineage, attempt: (run: () => void) => void): Removed[] {
  const { version, migrate } = next;
  return Object.keys(before.parts).flatMap((collection): Removed[] => {
    if (before.parts[collection] === next.parts[collection]) return [];
    const indexes = Object.keys(keptOf(before.parts, collection).indexes).filter((name) =>
      [next, newest].every(({ parts }) => !Object.hasOwn(keptOf(parts, collection).indexes, name)),
    );
    // The first run shows which fields the migration reads, and the second lets it copy these with the rest.
    const read = new Set<string>();
    let written: unknown[] = [];
    for (const _ of [1, 2]) {
      written = [];
      const entry = recordOf([...read], (field) => read.add(field));
      const state = stateOf(collection, collectionOf(entry, true, { set: (value) => written.push(value) }), false);
      attempt(() => {
        const steps = migrate?.(state as never);
        while (steps !== undefined && steps.next().done !== true) use();
      });
    }
    const objects = written.filter((value) => typeof value === "object" && value !== null && !Array.isArray(value));
    const fields =
      objects.length === 0 ? [] : [...read].filter((name) => objects.every((each) => !(name in Object(each))));
    return [
      ...fields.map((name) => ({ collection, kind: "field", name, version }) as const),
      ...indexes.map((name) => ({ collection, kind: "index", name, version }) as const),
    ];
  });
}

function tried({ collection, kind, name }: Removed, handler: Handler, attempt: (run: () => void) => void) {
  let [isSeen, isRead] = [false, false];
  const note = (asked: Removed["kind"], used: unknown): void => void (isSeen ||= asked === kind && used === name);
  const { properties = {} } = (jsonSchemaOf(handler.schema) ?? {}) as { readonly properties?: object };
  const watch = {
    by: (index: unknown) => note("index", index),
    set: (value: unknown) => Object.keys(Object(value) as object).forEach((field) => note("field", field)),
  };
  const entry = () => recordOf([], (field) => ((isRead = true), note("field", field)));
  const runs = [
    (input: never, state: never) => handler.run(input, state, ANY),
    (input: never, state: never) => handler.guard?.admit?.(input, state, ANY),
    (input: never, state: never) =>
      handler.guard?.run({ name: "", input, sent: input } as never, state, ANY, () => undefined),
  ];
  const cutShort = runs.filter((run) => {
    let [reads, ends] = [false, false];
    // Operations mostly begin by asking whether entries exist.
    for (const hasEntry of [true, false]) {
      for (const haveOthers of [true, false]) {
        const state = stateOf(collection, collectionOf(entry(), hasEntry, watch), haveOthers);
        isRead = false;
        attempt(() => {
          run(recordOf(Object.keys(properties), () => undefined) as never, state as never);
          ends ||= isRead;
        });
        reads ||= isRead;
      }
    }
    return reads && !ends;
  });
  return { isSeen, isCutShort: kind === "field" && cutShort.length > 0 };
}

function isNamed({ collection, kind, name }: Removed, { run }: Handler): boolean {
  const text = String(run);
  const words = new Set(text.match(/["']?[\w$]+/g));
  return words.has(collection) && (kind === "field" ? words.has(name) : words.has(`"${name}`) || words.has(`'${name}`));
}

let uses = 0;

function use(): void {
  if (++uses > USES_MAX) throw new RangeError("the stand-ins are used up");
}

/** A stub for any value. It equals itself, so that a check of an entry's owner against the author passes. */
const ANY: never = new Proxy(() => undefined, {
  get(_, name) {
    use();
    if (name === Symbol.toPrimitive) return () => 1;
    if (name === Symbol.iterator) return () => [ANY].values();
    return name === "then" ? undefined : ANY;
  },
  apply: () => ANY,
  set: () => true,
}) as never;

/** Creates a stub for an object with any fields, of which `listed` can be enumerated. */
function recordOf(listed: readonly string[], onRead: (field: string) => unknown): object {
  const deleted = new Set<string | symbol>();
  return new Proxy(Object.fromEntries(listed.map((field) => [field, ANY])), {
    get(target, field) {
      use();
      if (typeof field === "symbol" || field === "toJSON" || field === "then" || deleted.has(field)) return undefined;
      onRead(field);
      return Object.hasOwn(target, field) ? target[field] : ANY;
    },
    deleteProperty: (target, field) => deleted.add(field) && Reflect.deleteProperty(target, field),
  });
}

interface Watch {
  readonly by?: (index: unknown) => unknown;
  readonly set?: (value: unknown) => unknown;
}

function collectionOf(entry: object, hasEntry: boolean, watch: Watch = {}): object {
  const one = <T>(value: T) => (use(), hasEntry ? [value] : []).values();
  // The stub is callable, so that it serves as an event and as a collection.
  const collection = Object.assign(() => undefined, {
    get: () => one(entry).next().value,
    has: () => one(entry).next().done !== true,
    count: () => Number(hasEntry),
    entries: () => one([ANY, entry]),
    keys: () => one(ANY),
    values: () => one(entry),
    asOf: () => one(entry).next().value,
    history: () => one({ number: 1, height: 1, value: entry }),
    by: (index: unknown): object => (watch.by?.(index), collection),
    set: (_: unknown, value: unknown) => void watch.set?.(value),
    delete: () => undefined,
  });
  return collection;
}

function stateOf(name: string, own: object, haveOthers: boolean): object {
  return new Proxy({}, { get: (_, part) => (part === name ? own : collectionOf(ANY, haveOthers)) });
}
