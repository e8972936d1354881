/** The types by which an upgrade demands a conversion for each collection and job whose stored form has changed. */
import type { JobPart } from "../jobs/types.ts";
import type { CollectionPart, IfPassed, Merged, Migration, ValueConverters } from "../parts.ts";

type FieldsOf<T> = T extends object ? keyof T : never;
type FieldOf<T, F> = T extends object ? T[F & keyof T] : never;

/** The names of the fields within `Old` that `New` lacks. `Depth` bounds the recursion. */
type LostFields<Old, New, Depth extends readonly unknown[] = []> = unknown extends Old | New
  ? never
  : Depth["length"] extends 8
    ? never
    : Old extends readonly (infer Element)[]
      ? LostFields<Element, FieldOf<New, number>, [...Depth, 0]>
      : Old extends Primitive
        ? never
        : {
            [F in keyof Old]-?: F extends FieldsOf<New> ? LostFields<Old[F], FieldOf<New, F>, [...Depth, 0]> : F;
          }[keyof Old];

/** Whether every stored `Old` is a complete `New`. Assignability alone would let an optional field be renamed. */
type Fits<Old, New> = [Old] extends [New] ? ([LostFields<Old, New>] extends [never] ? true : false) : false;

/** `T` without brands, and with the primitive types of its literals. `Depth` bounds the recursion. */
type Widened<T, Depth extends readonly unknown[] = []> = T extends string
  ? string
  : T extends number
    ? number
    : T extends Primitive
      ? T
      : Depth["length"] extends 8
        ? T
        : T extends readonly unknown[]
          ? { [I in keyof T]: Widened<T[I], [...Depth, 0]> }
          : T extends object
            ? { [F in keyof T as Exclude<F, symbol>]: Widened<T[F], [...Depth, 0]> }
            : T;

type HasSchema<Part> = Part extends { hasSchema?(has: infer Has extends boolean): void } ? Has : false;

/** A narrower value needs no conversion in a collection with a schema, because the trial checks its entries. */
type NeedsChange<Old, New> =
  Old extends CollectionPart<infer W, infer L, infer _J>
    ? New extends CollectionPart<infer V, infer K, infer _I>
      ? [Fits<W, V>, L] extends [true, K]
        ? false
        : [HasSchema<New>] extends [true]
          ? [Fits<Widened<W>, Widened<V>>, Widened<L>] extends [true, Widened<K>]
            ? false
            : true
          : true
      : true
    : [Old, New] extends [JobPart<infer _OldInput, infer W>, JobPart<infer _Input, infer V>]
      ? Fits<W, V> extends true
        ? false
        : true
      : false;

/** `New` without the fields that only `Old` has, so that a converter cannot pass a renamed field on by a spread. */
type Converted<Old, New> = New extends Readonly<Record<string, never>> | readonly unknown[]
  ? New
  : New extends object
    ? [DroppedFields<Old, New>] extends [never]
      ? New
      : New & { readonly [F in DroppedFields<Old, New>]?: never }
    : New;
type DroppedFields<Old, New> =
  string extends FieldsOf<Old> ? never : Exclude<FieldsOf<Exclude<Old, readonly unknown[]>>, keyof New | number>;

type Change<Old, New> =
  Old extends CollectionPart<infer W, infer L, infer _J>
    ? New extends CollectionPart<infer V, infer K, infer _I>
      ? ([L] extends [K] ? (value: W, key: L) => Converted<W, V> : never) | "migrated"
      : "removed"
    : [Old, New] extends [JobPart<infer _OldInput, infer W>, JobPart<infer _Input, infer V>]
      ? (total: W) => Converted<W, V>
      : never;

type PartOf<P, N> = N extends keyof P ? P[N] : undefined;
type ChangedNames<Old, New> = {
  [N in keyof Old]: true extends NeedsChange<Old[N], PartOf<New, N>> ? N : never;
}[keyof Old];

/**
 * The treatment of the stored data, by the name of a collection or job: a function converts a value or a job's total,
 * `"migrated"` leaves a collection to the option `migrate`, `"removed"` confirms that it is gone, and `"empty"` that
 * a new one begins without entries.
 */
export type Changes<Old, New> = { readonly [N in ChangedNames<Old, New>]: Change<Old[N], PartOf<New, N>> } & {
  readonly [N in Exclude<keyof Old, ChangedNames<Old, New>>]?: Change<Old[N], PartOf<New, N>>;
} & { readonly [N in Exclude<keyof New, keyof Old>]?: "empty" };

type NamesOf<P, Kind> = { [N in keyof P & string]: P[N] extends { readonly kind: Kind } ? N : never }[keyof P & string];

/** The stored data that an upgrade loses on purpose. The trial refuses any other loss, and prints its declaration. */
export interface Losses<Old, Operation extends string = string> {
  /** Fields whose values are dropped or overwritten, such as `"payees.iban"` or `"bills.lines.*.note"`. */
  readonly fields?: readonly `${NamesOf<Old, "collection">}${"" | `.${string}`}`[];
  /** Collections of which entries are deleted, merged, or left behind by `"removed"`. */
  readonly entries?: readonly NamesOf<Old, "collection">[];
  /** Versioned collections whose earlier values cannot be read afterwards. */
  readonly history?: readonly NamesOf<Old, "collection">[];
  /** Operations whose waiting requests end, fail, or run with another input. */
  readonly requests?: readonly Operation[];
  /**
   * Fields that the end of a waiting request changes in another way than before the upgrade, such as
   * `"cash.openingCents"`, and operations whose reservations cannot be released.
   */
  readonly reservations?: readonly string[];
  /** Operations and jobs whose waiting or failed calls cannot run, or run with another input. */
  readonly calls?: readonly (Operation | NamesOf<Old, "job">)[];
  /** Roles that accounts still hold, and that the new version does not declare. */
  readonly roles?: readonly string[];
}

export type LossKind = keyof Losses<unknown>;

export interface UpgradeOptions<Old, New, Operation extends string = string> {
  /** Number of the version. Default: the previous version plus 1. */
  readonly version?: number;
  /** Changes keys, or moves entries between collections. Writes wait for this generator, which yields after each entry. */
  readonly migrate?: Extract<Migration<Old, Merged<Old, New>>, (state: never) => unknown>;
  /** Converts the earlier values of `versioned()` collections that `migrate` changes. */
  readonly history?: ValueConverters<Old, New>;
  /** Declares the intended losses of this upgrade, so that its signers see them. */
  readonly loses?: Losses<Old, Operation>;
}

/** Has `true` if some `Old` is a `New`. Which values are stored, only the data can tell. */
type Overlaps<Old, New, Depth extends readonly unknown[] = []> = unknown extends Old | New
  ? true
  : [Old] extends [New]
    ? true
    : Depth["length"] extends 4
      ? true
      : Old extends Primitive
        ? New extends Old
          ? true
          : Old extends New
            ? true
            : false
        : New extends Primitive
          ? false
          : [keyof Old] extends [never]
            ? true
            : [ClashingFields<Old, New, [...Depth, 0]>] extends [never]
              ? true
              : false;

type Primitive = string | number | boolean | null | undefined;

type ClashingFields<Old, New, Depth extends readonly unknown[]> = {
  [F in FieldNames<New>]: true extends Overlaps<F extends keyof Old ? Old[F] : undefined, FieldOf<New, F>, Depth>
    ? never
    : F;
}[FieldNames<New>];

/** A list has its elements and its length, and a record has none that it demands. */
type FieldNames<T> = T extends readonly unknown[] ? number | "length" : string extends keyof T ? never : keyof T;

/** The migration that `nextVersion` needs to replace a collection; `never` if the stored entries may fit. */
type NeededMigration<Old, New> =
  New extends CollectionPart<infer V, infer K, infer _I>
    ? Old extends CollectionPart<infer W, infer L, infer _J>
      ? true extends Overlaps<L, K>
        ? true extends Overlaps<W, V>
          ? never
          : "converter"
        : "generator"
      : never
    : never;

type NamesThatNeed<What, Old, Changed> = {
  [N in keyof Changed]: What extends NeededMigration<PartOf<Old, N>, Changed[N]> ? N : never;
}[keyof Changed];

/** `T`, unless `nextVersion` is known to need a migration. */
export type IfUnchanged<Old, Changed, T> = IfPassed<
  string extends keyof Old
    ? "passed"
    : [NamesThatNeed<"converter" | "generator", Old, Changed>] extends [never]
      ? "passed"
      : never,
  T
>;

/** Causes a compile error for each collection that `nextVersion` cannot replace without a migration. */
export type OnlyUnchanged<Old, Changed> =
  | IfUnchanged<Old, Changed, unknown>
  | {
      readonly [N in keyof Changed]: [NeededMigration<PartOf<Old, N>, Changed[N]>] extends [never]
        ? unknown
        : {
            readonly error: `This collection has changed, so give nextVersion a ${NeededMigration<PartOf<Old, N>, Changed[N]>}`;
          };
    };

/** A migration that leaves out no changed collection. Only a generator can change keys. */
export type CompleteMigration<Old, Changed> = [NamesThatNeed<"generator", Old, Changed>] extends [never]
  ? MigrationThatConverts<NamesThatNeed<"converter", Old, Changed>, Old, Merged<Old, Changed>>
  : MigrationGenerator<Old, Merged<Old, Changed>>;

type MigrationGenerator<Old, New> = Extract<Migration<Old, New>, (state: never) => unknown>;
type MigrationThatConverts<Names extends PropertyKey, Old, New> =
  | MigrationGenerator<Old, New>
  | (ValueConverters<Old, New> & Record<Names, {}>);
