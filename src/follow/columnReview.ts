/**
 * Gives a table, after other code has come into force, the columns that a new copy would have. A column stays unless a
 * description of the converted collection lacks its field, so that only an outdated report fails. Without a conversion,
 * the producers can go back and forth between two files.
 */
import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import {
  type CollectionTable,
  type Column,
  type ColumnType,
  nameColumn,
  type StoredForms,
  toColumnType,
  widenColumnType,
} from "./collectionTables.ts";

/** A key part or field, with a type that some entry gives it; undefined for null. */
export type FoundType = readonly [of: Column["of"], type: ColumnType | undefined];

/** The changes to a table, in the order in which they apply. */
interface ColumnChanges {
  readonly dropped: readonly Column[];
  /** Pairs of names. They lead through temporary names, because the parts of a key can swap theirs. */
  readonly renamed: readonly (readonly [from: string, to: string])[];
  readonly table: CollectionTable;
}

export interface ColumnReview {
  readonly table: CollectionTable;
  /** @param ofNull the type of a column without values, if the schema names none; by default it keeps its type */
  plan(found: Iterable<FoundType>, ofNull?: ColumnType): ColumnChanges;
}

const pick = <T>(all: Readonly<Record<string, T>> | undefined, name: string): T | undefined =>
  all && Object.hasOwn(all, name) ? all[name] : undefined;

/** Lists the tables whose collection has been converted, or has another schema, since their last review. */
export function listColumnReviews(tables: Iterable<CollectionTable>, forms: StoredForms = {}): ColumnReview[] {
  return [...tables].flatMap((table) => {
    const { collection, columns } = table;
    const [version = 1, fields = {}] = [pick(forms.convertedBy, collection), pick(forms.fields, collection)];
    const hasFields = Object.keys(fields).length > 0;
    const isComplete = hasFields && forms.partlyDescribed?.includes(collection) !== true;
    const schema = hasFields ? sha256Hex(utf8(JSON.stringify([fields, isComplete]))).slice(0, 16) : "";
    const earlierSchema = columns.find((each) => each.schema !== undefined)?.schema;
    const isConverted = columns.every(({ keptBy = 1 }) => keptBy < version);
    if (!isConverted && schema === (earlierSchema ?? "")) return [];
    const optional = isConverted ? pick(forms.optionalFields, collection) : undefined;

    // Reports and indexes rely on jsonb, even while all values happen to have one type.
    const staysJson = ({ of, type, isGuessed }: Column): boolean =>
      type === "jsonb" &&
      ((!isConverted && !isGuessed) || pick(forms.mixedFields, collection)?.includes(of as string) === true);

    const plan: ColumnReview["plan"] = (found, ofNull) => {
      const types = new Map<Column["of"], ColumnType | undefined>();
      for (const [of, type] of found) types.set(of, widenColumnType(types.get(of), type));
      const hasRows = types.has(0);
      // The types of a packed file name only the optional fields, so the entries must show the others.
      const isKnown = (isComplete && isConverted) || (hasRows && optional !== undefined);
      const isRemoved = ({ of }: Column): boolean =>
        !types.has(of) &&
        (typeof of === "number"
          ? isConverted && hasRows
          : isKnown && !Object.hasOwn(fields, of) && !optional?.includes(of));
      const kept = columns
        .filter((each) => !isRemoved(each))
        .map((each): Column => {
          const { isGuessed: _, ...column } = each;
          const declared = typeof column.of === "string" ? pick(fields, column.of) : undefined;
          // The type `json` also stands for unions and unknown types, which the column's type may fit.
          const guess =
            declared === undefined || declared === "json"
              ? (types.has(column.of) && ofNull) || column.type
              : toColumnType(declared);
          const type = staysJson(each) ? "jsonb" : types.get(column.of);
          // An empty table shows nothing of a conversion, so its review is repeated.
          return {
            ...column,
            type: type ?? guess,
            // A key's column changes its type only by way of jsonb, because `value` cannot fill it.
            ...(!type && typeof column.of === "string" && { isGuessed: true }),
            ...(hasRows && { keptBy: version }),
            schema,
          };
        });
      const keyNames = isConverted && hasRows && forms.keyNames ? (pick(forms.keyNames, collection) ?? []) : undefined;
      const named = keyNames ? renameKeyColumns(kept, keyNames) : kept;
      const pairs = named.flatMap(({ name }, at) =>
        name === kept[at]?.name ? [] : [[kept[at]?.name ?? "", name] as const],
      );
      const renamed = [
        ...pairs.map(([from], at) => [from, `#${at}`] as const),
        ...pairs.map(([, to], at) => [`#${at}`, to] as const),
      ];
      return { dropped: columns.filter(isRemoved), renamed, table: { ...table, columns: named } };
    };
    return { table, plan };
  });
}

function renameKeyColumns(columns: readonly Column[], keyNames: readonly string[]): Column[] {
  const isList = columns.some(({ of }) => of === 1);
  // A field keeps the name of its column, even if a new copy would give that name to a part of the key.
  const taken = new Set(columns.flatMap(({ of, name }) => (typeof of === "string" ? name : [])));
  return columns.map((column) => {
    if (typeof column.of === "string") return column;
    const name = nameColumn(column.of, keyNames, isList, taken) ?? column.name;
    taken.add(name);
    return { ...column, name };
  });
}
