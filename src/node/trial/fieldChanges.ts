/** Compares the fields of JSON values, so that a trial can say which ones change or vanish. */
import type { FieldChange } from "../../api/upgrade.ts";

const VALUE_CHARACTERS = 100;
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
