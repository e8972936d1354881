/**
 * Finds the fields of an input that its schema does not have. Standard Schema cannot list fields, so the schema is
 * observed: a field is unknown if the schema's output lacks it, and stays the same whatever value the field has. This
 * works for every library, and within unions, arrays and records.
 */
import { type Schema, validate } from "./schema.ts";
import { isSurelyKept } from "./shortcuts.ts";

/**
 * Maximum number of fields tested individually for being unknown, at two validations each. Only schemas that transform
 * their input need this. The same field in all elements of an array counts once.
 */
const TRIALS_MAX = 100;
/** Probe value that any schema of a field rejects, which reveals whether the schema reads the field. */
const PROBE_VALUE = Symbol("not JSON");

type Fields = Record<string, unknown>;

/**
 * A field or array element of the input that the schema's output lacks, and that may therefore be unknown to the
 * schema.
 */
interface CandidateField {
  readonly holder: Fields;
  readonly name: string;
  /** Path within the input, such as `lines.2.note`. */
  readonly path: string;
  /** Grouping key, which is equal for fields that the schema treats alike. */
  readonly kind: string;
}

/**
 * Names the unknown fields of `input` for a message, and drops them from it; undefined if it has none.
 * @param output value that the schema has returned for the input
 */
export function describeUnknownFields(schema: Schema, input: unknown, output: unknown): string | undefined {
  if (isSurelyKept(input, output)) return undefined;
  const paths = dropUnknownFields(schema, input, output);
  return paths.length === 0 ? undefined : `its schema does not have ${formatFieldNames(paths)}`;
}

/**
 * Sets the unknown fields of `input` to undefined, so that JSON leaves them out.
 * @param output value that the schema has returned for the input
 * @returns the paths of the unknown fields
 */
export function dropUnknownFields(schema: Schema, input: unknown, output: unknown): string[] {
  const shapes = new Map<string, number>();
  const suspects: CandidateField[] = [];
  const collect = (given: unknown, kept: unknown, path: string, kind: string): void => {
    if (!isObject(given)) return;
    const isList = Array.isArray(given);
    let shape: number | undefined;
    for (const name of Object.keys(given)) {
      const isKept = isObject(kept) && Object.hasOwn(kept, name);
      const value = given[name];
      if (isKept && (!isObject(value) || value === kept[name])) continue;
      const [ownPath, ownKind] = [`${path}${name}`, `${kind}${isList ? "*" : JSON.stringify(name)}`];
      if (isKept || (isList && !Array.isArray(kept)))
        collect(value, isKept ? kept[name] : undefined, `${ownPath}.`, ownKind);
      else {
        // Include the output's keys in the grouping key, so that different variants of a union are probed separately.
        shape ??= internText(isObject(kept) ? Object.keys(kept).join() : "", shapes);
        suspects.push({ holder: given, name, path: ownPath, kind: `${ownKind}${shape}` });
      }
    }
  };
  collect(input, output, "", "");
  if (suspects.length === 0) return [];

  const expected = stringifyOutput(output);
  const areIgnored = (tried: readonly CandidateField[]): boolean =>
    [PROBE_VALUE, undefined].every((value) => {
      const values = tried.map(({ holder, name }) => holder[name]);
      assignFields(tried, value);
      const read = validate(schema, input);
      const isSame = "value" in read && expected !== undefined && stringifyOutput(read.value) === expected;
      for (const [index, { holder, name }] of tried.entries()) holder[name] = values[index];
      return isSame;
    });

  const unknown: CandidateField[] = [];
  let trials = 0;
  for (let round = suspects.splice(0); round.length > 0; round = suspects.splice(0)) {
    const areAllIgnored = areIgnored(round);
    for (const alike of Map.groupBy(round, ({ kind }) => kind).values()) {
      const isUnknown = areAllIgnored || (trials++ < TRIALS_MAX && areIgnored(alike));
      for (const suspect of alike) {
        if (isUnknown) unknown.push(suspect);
        // The schema has renamed or converted the field, and unknown fields may be within it.
        else collect(suspect.holder[suspect.name], undefined, `${suspect.path}.`, suspect.kind);
      }
    }
  }
  // Probe all unknown fields together before dropping them, because a schema may require either one of two fields.
  if (unknown.length === 0 || !areIgnored(unknown)) return [];
  assignFields(unknown, undefined);
  return unknown.map(({ path }) => path);
}

/**
 * Assigns a value to all the fields. Trailing undefined array elements are removed, because JSON would write them as
 * null.
 */
function assignFields(fields: readonly CandidateField[], value: unknown): void {
  for (const { holder, name } of fields) holder[name] = value;
  for (const { holder } of fields)
    while (Array.isArray(holder) && holder.length > 0 && holder.at(-1) === undefined) holder.pop();
}

function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

function internText(text: string, numbers: Map<string, number>): number {
  if (!numbers.has(text)) numbers.set(text, numbers.size);
  return numbers.get(text) as number;
}

/** Serializes a schema's output for comparison; undefined if the output is circular. */
export function stringifyOutput(output: unknown): string | undefined {
  const replace = (_: string, value: unknown): unknown => {
    if (typeof value === "bigint" || typeof value === "symbol") return value.toString();
    return value instanceof Map || value instanceof Set ? [...(value as Iterable<unknown>)] : value;
  };
  try {
    return JSON.stringify([output], replace);
  } catch {
    return undefined;
  }
}

const DISPLAYED_FIELDS_MAX = 5;
const PATH_LENGTH_MAX = 80;

/** Names some fields for a message: `the field a`, or `the fields a, b and 7 more`. */
export function formatFieldNames(paths: readonly string[]): string {
  const shown = paths.slice(0, DISPLAYED_FIELDS_MAX).map((path) => JSON.stringify(path.slice(0, PATH_LENGTH_MAX)));
  const more = paths.length > DISPLAYED_FIELDS_MAX ? ` and ${paths.length - DISPLAYED_FIELDS_MAX} more` : "";
  return `the ${paths.length === 1 ? "field" : "fields"} ${shown.join(", ")}${more}`;
}
