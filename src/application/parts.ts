/** Declares the parts of an application's state: collections with their indexes, and events. */
import type { Collection, CollectionView, Entries } from "./collection.ts";
import type { History } from "./history/entryVersions.ts";
import { type Indexed, type Kept, NO_INDEXES } from "./indexes.ts";
import type { Job, JobPart, JobView } from "./jobs/types.ts";
import type { Key } from "./key.ts";
import type { EntrySchemas } from "./entryFit.ts";
import { adaptEarlySchema, type InputOf, isSchema, toJsonSchema, type Schema } from "./schema.ts";

/** A collection of the state, ordered by key. `I` has the types of its indexes by name. */
export interface CollectionPart<V, K extends Key, I = {}> {
  readonly kind: "collection";
  readonly types?: readonly [V, K, I];
  /** The collection's indexes and counters; absent if it has neither. */
  readonly kept?: Kept;
  readonly keyNames?: readonly string[] | undefined;
  /** @internal */
  readonly schemas?: EntrySchemas | undefined;
}

export interface CollectionOptions<K extends Key> {
  /** Name of the key, or of each of its elements. `cairn follow` uses these names for the columns of its SQL tables. */
  readonly key?: K extends readonly unknown[] ? { readonly [I in keyof K]: string } : string;
}

/** A collection to which indexes can be added. `H` says whether it keeps its history, and `S` whether it has a schema. */
export interface NewCollection<
  V,
  K extends Key,
  I = {},
  H extends boolean = boolean,
  S extends boolean = boolean,
> extends CollectionPart<V, K, I> {
  readonly isVersioned: H;
  /** Exists only in the type. As a method's parameter, `S` keeps collections with and without a schema assignable. */
  hasSchema?(has: S): void;
  /**
   * Adds an index for lookups with `by`. `of` returns an entry's index key, a `Set` of several keys, or null for none.
   */
  index<N extends string, const T extends Key>(
    name: N,
    of: (value: V, key: K) => T | ReadonlySet<T> | null | undefined,
  ): NewCollection<V, K, I & { readonly [M in N]: T }, H, S>;
  /** Maintains entry counters, so that `count()` is one read. Each insertion or deletion then costs more writes. */
  counted(): NewCollection<V, K, I, H, S>;
  /** Keeps every version of every entry for ever, for `history` and `asOf`. Each change then costs three more writes. */
  versioned(): NewCollection<V, K, I, true, S>;
}

/** An event that operations emit for clients that follow the chain. */
export interface EventPart<T> {
  readonly kind: "event";
  readonly types?: T;
  readonly schema?: Schema | undefined;
}

/**
 * Declares a collection whose values have a schema, and whose keys are strings. An operation gets it as a `Collection`.
 *
 * A value fits if the schema accepts it and returns it unchanged. A transaction fails if it writes one that does
 * not, and the trial of proposed code checks all stored entries.
 * @example
 * import { application, collection } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const ticket = z.object({ title: z.string(), owner: z.string() });
 *
 * export default application("tickets", { tickets: collection(ticket).index("owner", ({ owner }) => owner) });
 */
export function collection<V>(
  schema: Schema<unknown, V>,
  options?: CollectionOptions<string>,
): NewCollection<V, string, {}, boolean, true>;
/**
 * Declares a collection with a schema for its values, and another for its keys.
 * @example
 * import { application, collection } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const line = z.object({ product: z.string(), amount: z.int() });
 * const lines = collection(line, { key: ["order", "position"], keySchema: z.tuple([z.string(), z.int()]) });
 *
 * export default application("shop", { lines: lines.index("product", ({ product }) => product) })
 *   .query("ofOrder", z.object({ order: z.string() }), ({ order }, state) => [
 *     ...state.lines.values({ prefix: [order], limit: 100 }),
 *   ])
 *   .query("ofProduct", z.object({ product: z.string() }), ({ product }, state) => [
 *     ...state.lines.by("product", product).entries({ limit: 100 }),
 *   ]);
 */
export function collection<V, K extends Key>(
  schema: Schema<unknown, V>,
  options: NoInfer<CollectionOptions<K>> & { readonly keySchema: Schema<unknown, K> },
): NewCollection<V, K, {}, boolean, true>;
/** Declares a collection of JSON values `V` and keys `K` without a schema. Only the compiler checks its entries. */
export function collection<V, K extends Key = string>(options?: CollectionOptions<K>): NewCollection<V, K>;
export function collection(first: object = {}, second?: object): unknown {
  const schema = isSchema(first) ? first : adaptEarlySchema(first);
  const { key, keySchema: given } = (schema ? (second ?? {}) : first) as CollectionOptions<Key> & {
    keySchema?: Schema;
  };
  const keySchema = adaptEarlySchema(given) ?? given;
  if (schema && keySchema !== undefined && !isSchema(keySchema))
    throw new TypeError("collection: keySchema does not implement Standard Schema, as Zod 4 does");
  const keyNames = key === undefined ? undefined : ([key].flat() as readonly string[]);
  for (const name of keyNames ?? []) requireValidName("key", name);
  return createCollectionPart(NO_INDEXES, keyNames, schema && { value: schema, key: keySchema });
}

function createCollectionPart(
  kept: Kept,
  keyNames: readonly string[] | undefined,
  schemas: EntrySchemas | undefined,
  isVersioned = false,
): NewCollection<unknown, Key> {
  return {
    kind: "collection",
    kept,
    keyNames,
    schemas,
    isVersioned,
    index: (name: string, of: (value: never, key: never) => Indexed) => {
      requireValidName("index", name);
      if (Object.hasOwn(kept.indexes, name)) throw new TypeError(`index ${name}: it is defined twice`);
      return createCollectionPart(
        { ...kept, indexes: { ...kept.indexes, [name]: of } },
        keyNames,
        schemas,
        isVersioned,
      ) as never;
    },
    counted: () => createCollectionPart({ ...kept, isCounted: true }, keyNames, schemas, isVersioned),
    versioned: () => createCollectionPart(kept, keyNames, schemas, true) as never,
  };
}

/** Declares an event with data `T`. An operation emits it by calling it, and clients get it from `events`. */
export function event<T = Readonly<Record<string, never>>>(): EventPart<T>;
/**
 * Declares an event with a schema, which sets its type and describes it in `/openapi.json`. Nodes do not validate
 * events.
 */
export function event<S extends Schema>(schema: S): EventPart<InputOf<S>>;
export function event(schema?: Schema): EventPart<unknown> {
  return { kind: "event", schema };
}

/** Returns the JSON Schema of each event by name; `{}` for an event without a schema. */
export function listEventSchemas(parts: Parts): Readonly<Record<string, unknown>> {
  const events = Object.entries(parts).filter((each): each is [string, EventPart<unknown>] => each[1].kind === "event");
  return Object.fromEntries(events.map(([name, { schema }]) => [name, (schema && toJsonSchema(schema)) ?? {}]));
}

/** The types within `T` that JSON cannot represent; `never` if there are none. `Depth` bounds the recursion. */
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

/** Causes a compile error for collections and events whose values JSON cannot represent. */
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

/** The read-only views of an application's jobs, which a query's state contains in addition to the collections. */
export type JobViews<P> = {
  readonly [N in keyof P as P[N] extends { readonly kind: "job" } ? N : never]: P[N] extends JobPart<infer I, infer T>
    ? JobView<I, T>
    : never;
};

/** `A` with the members of `B`, which replace those of the same name. */
export type Merged<A, B> = {
  readonly [N in keyof A | keyof B]: N extends keyof B ? B[N] : N extends keyof A ? A[N] : never;
};

/**
 * `T`, unless the check is `never`. A check that depends on a type parameter passes: a conditional type would stay
 * undecided and take no value, whereas an index falls back to its constraint.
 */
export type IfPassed<Check extends "passed", T = unknown> = { readonly passed: T }[Check];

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

/** Functions by collection name, each of which converts a value to the next application version's format. */
export type ValueConverters<Old, New> = Exclude<Migration<Old, New>, (state: never) => unknown>;

/**
 * Converts the state for a new version: either one value converter per changed collection, or a generator function for
 * the whole state. Converters run in the background, and must depend only on their arguments. A generator blocks all
 * other writes. The node does other work at each `yield`, so yield after each entry.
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

/** @internal */
export function getEntrySchemas(parts: Parts, name: string): EntrySchemas | undefined {
  return (parts[name] as Partial<CollectionPart<unknown, Key>> | undefined)?.schemas;
}

/** Returns the names of the key's elements for each collection that declares them. */
export function listKeyNames(parts: Parts): Readonly<Record<string, readonly string[]>> {
  const named = Object.entries(parts as Readonly<Record<string, CollectionPart<unknown, Key>>>).flatMap(
    ([name, { keyNames }]) => (keyNames === undefined ? [] : [[name, keyNames] as const]),
  );
  return Object.fromEntries(named);
}

const NAME_PATTERN = /^[A-Za-z][A-Za-z0-9_]{0,63}$/;

/** Throws a TypeError if a name has other characters than letters, digits and `_`. */
export function requireValidName(what: string, name: string): void {
  if (!NAME_PATTERN.test(name))
    throw new TypeError(`${what} ${JSON.stringify(name)}: letters, digits and _, a letter first`);
}

/** Lists the schemas of the values and keys of all collections. */
export function listEntrySchemas(parts: Parts): Schema[] {
  const all = Object.keys(parts).flatMap((name) => getEntrySchemas(parts, name) ?? []);
  return [...new Set(all.flatMap(({ value, key }) => (key ? [value, key] : value)))];
}
