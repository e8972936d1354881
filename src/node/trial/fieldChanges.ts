/** Compares the fields of JSON values, so that a trial can say which ones change or vanish. */
import { equalBytes } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { FieldChange, VanishedField } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { decodeJson } from "../../application/json.ts";
import { decodeEntryKey } from "../../application/upgrading/collectionChanges.ts";
import { listRows } from "./entryQueries.ts";

const VALUE_CHARACTERS = 100;
/** Number of vanished fields that are counted in a collection, whose users may choose the names. */
const VANISHED_FIELDS_MAX = 20;
/** Depth from which values are compared as a whole. */
const DEPTH_MAX = 32;

const isContainer = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;
const shorten = (text: string): string =>
  text.length > VALUE_CHARACTERS ? `${text.slice(0, VALUE_CHARACTERS)}...` : text;

/** Yields the fields that two values do not share. The path of the value itself is empty. */
export function* listFieldChanges(before: unknown, after: unknown, path: string[] = []): Generator<FieldChange> {
  if (before === after) return;
  const areAlike = isContainer(before) && isContainer(after) && Array.isArray(before) === Array.isArray(after);
  if (areAlike && path.length < DEPTH_MAX) {
    const read = (value: Record<string, unknown>, name: string) =>
      Object.hasOwn(value, name) ? value[name] : undefined;
    for (const name of new Set([...Object.keys(before), ...Object.keys(after)]))
      yield* listFieldChanges(read(before, name), read(after, name), [...path, name]);
    return;
  }
  const [old, next] = [JSON.stringify(before) as string | undefined, JSON.stringify(after) as string | undefined];
  if (old !== next)
    yield {
      field: shorten(path.join(".")),
      ...(old && { before: shorten(old) }),
      ...(next && { after: shorten(next) }),
    };
}

/** Formats a change as in `cents: 5 becomes 500`. */
export function describeFieldChange({ field, before, after }: FieldChange): string {
  const what =
    after === undefined
      ? `${before} vanishes`
      : before === undefined
        ? `${after} is new`
        : `${before} becomes ${after}`;
  return `${field || "the value"}: ${what}`;
}

/**
 * Counts the fields that a migration takes from the entries of a collection. It reads all of them, because the first few
 * may lack an optional field.
 */
export function countVanishedFields(
  collection: string,
  [stored, migrated]: readonly [StateView, StateView],
  onEntry: (done: number) => void,
): VanishedField[] {
  const prefix = toCollectionPrefix(collection);
  const found = new Map<string, { key: unknown; entries: number; alone: number }>();
  let done = 0;
  for (const { key, value } of listRows(stored, prefix)) {
    onEntry(done++);
    const next = migrated.get(key);
    if (next === undefined || equalBytes(value, next)) continue;
    const changes = [...listFieldChanges(decodeJson(value), decodeJson(next))];
    const gainsField = changes.some(({ before }) => before === undefined);
    const vanished = changes.flatMap(({ field, after }) =>
      after ? [] : field.replaceAll(/(?<=^|\.)\d+(?=\.|$)/g, "*"),
    );
    for (const field of new Set(vanished)) {
      if (!found.has(field) && found.size === VANISHED_FIELDS_MAX) continue;
      const count = found.get(field) ?? { key: decodeEntryKey(key.slice(prefix.length)), entries: 0, alone: 0 };
      found.set(field, { ...count, entries: count.entries + 1, alone: count.alone + (gainsField ? 0 : 1) });
    }
  }
  return Array.from(found, ([field, count]) => ({ collection, field, ...count }));
}
