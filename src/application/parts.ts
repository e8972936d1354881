/** Parts of an application's state: collections with their indexes, and events. */
import type { Collection, CollectionView, Entries } from "./collection.ts";
import type { History } from "./history/entryVersions.ts";
import { type Indexed, type Kept, NO_INDEXES } from "./indexes.ts";
import type { Job, JobPart, JobView } from "./jobs/types.ts";
import type { Key } from "./key.ts";
import { type InputOf, toJsonSchema, type Schema } from "./schema.ts";

/** A collection of the state, ordered by key. `I` has the types of its indexes by name. */
export interface CollectionPart<V, K extends Key, I = {}> {
  readonly kind: "collection";
  readonly types?: readonly [V, K, I];
  /** The collection's indexes and counters; absent if it has neither. */
  readonly kept?: Kept;
  readonly keyNames?: readonly string[] | undefined;
}

export interface CollectionOptions<K extends Key> {
  /** Name of the key, or of each of its elements. The tables of `cairn follow` have columns of these names. */
  readonly key?: K extends readonly unknown[] ? { readonly [I in keyof K]: string } : string;
}

/** A collection to which indexes can be added. `H` says whether it keeps its history. */
export interface NewCollection<V, K extends Key, I = {}, H extends boolean = boolean> extends CollectionPart<V, K, I> {
  readonly isVersioned: H;
  /**
   * Adds an index, by which `by` finds entries. `of` returns the value of an entry, a `Set` of several, or null for
   * none.
   */
  index<N extends string, const T extends Key>(
    name: N,
    of: (value: V, key: K) => T | ReadonlySet<T> | null | undefined,
  ): NewCollection<V, K, I & { readonly [M in N]: T }, H>;
  /** Maintains entry counters, so that `count()` is one read. Each insertion or deletion then costs more writes. */
  counted(): NewCollection<V, K, I, H>;
  /** Keeps every version of every entry for ever, for `history` and `asOf`. Each change then costs three more writes. */
  versioned(): NewCollection<V, K, I, true>;
}

/** An event that operations emit for clients that follow the chain. */
export interface EventPart<T> {
  readonly kind: "event";
  readonly types?: T;
  readonly schema?: Schema | undefined;
}

/**
 * Declares a collection of JSON values `V`, ordered by keys `K`. An operation gets it as a `Collection`.
 * @example
 * import { application, collection } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * type Line = { product: string; amount: number };
 * const lines = collection<Line, [order: string, position: number]>().index("product", (line) => line.product);
 *
 * export default application("shop", { lines })
 *   .query("ofOrder", z.object({ order: z.string() }), ({ order }, state) => [
 *     ...state.lines.values({ prefix: [order], limit: 100 }),
 *   ])
 *   .query("ofProduct", z.object({ product: z.string() }), ({ product }, state) => [
 *     ...state.lines.by("product", product).entries({ limit: 100 }),
 *   ]);
 */
export function collection<V, K extends Key = string>({ key }: CollectionOptions<K> = {}): NewCollection<V, K> {
  const keyNames = key === undefined ? undefined : ([key].flat() as readonly string[]);
  for (const name of keyNames ?? []) requireName("key", name);
  return createCollectionPart(NO_INDEXES, keyNames) as NewCollection<V, K>;
}

function createCollectionPart(
  kept: Kept,
  keyNames: readonly string[] | undefined,
  isVersioned = false,
): NewCollection<unknown, Key> {
  return {
    kind: "collection",
    kept,
    keyNames,
    isVersioned,
    index: (name: string, of: (value: never, key: never) => Indexed) => {
      requireName("index", name);
      if (Object.hasOwn(kept.indexes, name)) throw new TypeError(`index ${name}: it is defined twice`);
      return createCollectionPart(
        { ...kept, indexes: { ...kept.indexes, [name]: of } },
        keyNames,
        isVersioned,
      ) as never;
    },
    counted: () => createCollectionPart({ ...kept, isCounted: true }, keyNames, isVersioned),
    versioned: () => createCollectionPart(kept, keyNames, true) as never,
  };
}

/** Declares an event with data `T`. An operation emits it by calling it, and clients get it from `events`. */
export function event<T = Readonly<Record<string, never>>>(): EventPart<T>;
/** The schema gives the event its type, and describes it in `/openapi.json`. Nodes do not check events by it. */
export function event<S extends Schema>(schema: S): EventPart<InputOf<S>>;
export function event(schema?: Schema): EventPart<unknown> {
  return { kind: "event", schema };
}

/** JSON Schemas of the events by name. An event without a schema has the empty one. */
export function listEventSchemas(parts: Parts): Readonly<Record<string, unknown>> {
  const events = Object.entries(parts).filter((each): each is [string, EventPart<unknown>] => each[1].kind === "event");
  return Object.fromEntries(events.map(([name, { schema }]) => [name, (schema && toJsonSchema(schema)) ?? {}]));
}

/** Kinds of values in `T` that JSON does not have; `never` if there are none. The depth limits recursive types. */
type NotJson<T, Depth extends readonly unknown[] = []> = 0 extends 1 & T
  ? never
  : T extends string | number | boolean | null | undefined
    ? never
    : T extends
          | bigint
          | symbol
          | { getTime(): number }
          | ReadonlyMap<unknown, unknown>
          | ReadonlySet<unknown>
          | ArrayBufferView
      ? T
      : Depth["length"] extends 4
        ? never
        : T extends readonly (infer E)[]
          ? NotJson<E, [...Depth, 0]>
          : T extends object
            ? { [N in keyof T]-?: NotJson<T[N], [...Depth, 0]> }[keyof T]
            : never;

/** Causes a compile error for parts whose values JSON cannot represent. */
export type OnlyJson<P> = {
  readonly [N in keyof P]: P[N] extends { readonly types?: infer T }
    ? [NotJson<T>] extends [never]
      ? unknown
      : { readonly error: "JSON cannot represent this value"; readonly value: NotJson<T> }
    : unknown;
};

export type Parts = Readonly<Record<string, { readonly kind: "collection" | "event" | "job" }>>;

type HistoryOf<Part, V, K extends Key> = Part extends { readonly isVersioned: true } ? History<V, K> : unknown;

/** The state in an operation: collections and jobs by name, and a function for each event. */
export type StateOf<P> = {
  readonly [N in keyof P]: P[N] extends CollectionPart<infer V, infer K, infer I>
    ? Collection<V, K, I> & HistoryOf<P[N], V, K>
    : P[N] extends EventPart<infer T>
      ? (data: T) => void
      : P[N] extends JobPart<infer Input, infer Total>
        ? Job<Input, Total>
        : never;
};

/** The state in a query: collections by name, without methods that write. */
export type ViewOf<P> = {
  readonly [
    N in keyof P as P[N] extends CollectionPart<infer _V, infer _K, infer _I> ? N : never
  ]: P[N] extends CollectionPart<infer V, infer K, infer I> ? CollectionView<V, K, I> & HistoryOf<P[N], V, K> : never;
};

/** The jobs that a query finds beside the collections. */
export type JobViews<P> = {
  readonly [N in keyof P as P[N] extends { readonly kind: "job" } ? N : never]: P[N] extends JobPart<infer I, infer T>
    ? JobView<I, T>
    : never;
};

/** `A` with the members of `B`, which replace those of the same name. */
export type Merged<A, B> = {
  readonly [N in keyof A | keyof B]: N extends keyof B ? B[N] : N extends keyof A ? A[N] : never;
};

/** A collection in a migration. Reads return the earlier version's type, and `set` accepts the next version's. */
export interface MigratingCollection<Old, OldKey extends Key, New, NewKey extends Key> extends Entries<Old, OldKey> {
  get(key: OldKey): Old | undefined;
  has(key: OldKey): boolean;
  set(key: NewKey, value: New): void;
  delete(key: OldKey): void;
}

type Migrating<Old, New> =
  New extends CollectionPart<infer V, infer K, infer _I>
    ? Old extends CollectionPart<infer W, infer L, infer _J>
      ? MigratingCollection<W, L, V, K>
      : Collection<V, K>
    : never;

/** A function for each of some collections, which converts a value to the form of the next version. */
export type ValueConverters<Old, New> = Exclude<Migration<Old, New>, (state: never) => unknown>;

/**
 * Converts the state for a new version. It is a function for the values of each collection that changes, or a generator
 * for the whole state. The functions run in the background, and must depend only on their arguments. A generator stops all
 * writes. The node does other work at each `yield`, so yield after each entry.
 */
export type Migration<Old, New> =
  | {
      readonly [N in keyof Old & keyof ViewOf<New>]?: New[N & keyof New] extends CollectionPart<
        infer V,
        infer _K,
        infer _I
      >
        ? Old[N] extends CollectionPart<infer W, infer L, infer _J>
          ? (value: W, key: L) => V
          : never
        : never;
    }
  | ((state: {
      readonly [N in keyof ViewOf<New>]: Migrating<N extends keyof Old ? Old[N] : undefined, New[N & keyof New]>;
    }) => Iterator<unknown>);

/** Returns a collection's indexes, and whether it has counters. */
export function getIndexDefinitions(parts: Parts, name: string): Kept {
  return (parts[name] as Partial<CollectionPart<unknown, Key>> | undefined)?.kept ?? NO_INDEXES;
}

/** Names of the elements of keys, by collection, where the application names them. */
export function listKeyNames(parts: Parts): Readonly<Record<string, readonly string[]>> {
  const named = Object.entries(parts as Readonly<Record<string, CollectionPart<unknown, Key>>>).flatMap(
    ([name, { keyNames }]) => (keyNames === undefined ? [] : [[name, keyNames] as const]),
  );
  return Object.fromEntries(named);
}

const NAME_PATTERN = /^[A-Za-z][A-Za-z0-9_]{0,63}$/;

/** Throws a TypeError if a name has other characters than letters, digits and `_`. */
export function requireName(what: string, name: string): void {
  if (!NAME_PATTERN.test(name))
    throw new TypeError(`${what} ${JSON.stringify(name)}: letters, digits and _, a letter first`);
}
