/**
 * Checks stored entries against the schemas of their collections. No transaction runs this code: tests, `cairn dev` and
 * the trial of an upgrade call it as a query.
 */
import type { StateView } from "../../chain/execution/application.ts";
import { decodeKey } from "./key.ts";
import { getEntrySchemas, type Parts } from "./parts.ts";
import { EARLY_ZOD, type Schema, validate } from "./schema.ts";
import { parseValue, tryDecodeKey } from "./shortcuts.ts";

/** The query that calls {@link findSchemaProblems} with a list of state keys. */
export const SCHEMA_QUERY = "cairn.schema";

/** Ends the problem of a schema that releases up to 0.7.0 do not check, so that it is no reason to refuse code. */
export const EARLY_SCHEMA_MARK = ` (${EARLY_ZOD})`;

const DISPLAY_LENGTH_MAX = 60;

/** Returns for each state key why its entry does not fit; null if it fits, is absent, or has no schema. */
export function findSchemaProblems(parts: Parts, state: StateView, keys: readonly string[]): (string | null)[] {
  return keys.map((place) => {
    const end = place.indexOf("\0");
    const schemas = getEntrySchemas(parts, place.slice(0, end));
    const stored = schemas && state.get(place);
    if (!stored) return null;
    const encoded = place.slice(end + 1);
    const readKey = () => tryDecodeKey(encoded) ?? decodeKey(encoded);
    const mark = schemas.value["~standard"].vendor === EARLY_ZOD ? EARLY_SCHEMA_MARK : "";
    if (!schemas.key && typeof readKey() !== "string")
      return `its key is no string, and the collection has no keySchema${mark}`;
    const ofKey = schemas.key && findProblem(schemas.key, readKey);
    const problem = ofKey ? `its key does not fit: ${ofKey}` : findProblem(schemas.value, () => parseValue(stored));
    return problem === undefined ? null : problem + mark;
  });
}

/** @param read returns a fresh copy, because a schema may change its argument */
function findProblem(schema: Schema, read: () => unknown): string | undefined {
  const checked = validate(schema, read());
  return "problem" in checked ? checked.problem : describeChange(read(), checked.value, "");
}

/**
 * Describes the first difference between a stored value and the schema's output. Reads return the stored value, so code
 * that relies on the output's type would misread it.
 */
function describeChange(stored: unknown, output: unknown, path: string): string | undefined {
  if (stored === output) return undefined;
  if (output === undefined) return `the schema would drop ${path ? `the stored field ${path}` : "the value"}`;
  if (stored === undefined) return `${path} is missing, and reads do not apply the schema's default`;
  if (!isContainer(stored) || !isContainer(output) || Array.isArray(stored) !== Array.isArray(output)) {
    const shown = JSON.stringify(stored).slice(0, DISPLAY_LENGTH_MAX);
    return `the schema would change ${path || "the value"}, but reads return the stored ${shown}`;
  }
  // A dropped field comes last, because it does no harm when a chain goes back to earlier code.
  let dropped: string | undefined;
  for (const name of Object.keys({ ...stored, ...output })) {
    const before = Object.hasOwn(stored, name) ? stored[name] : undefined;
    const after = Object.hasOwn(output, name) ? output[name] : undefined;
    const change = before === after ? undefined : describeChange(before, after, path ? `${path}.${name}` : name);
    if (change?.startsWith("the schema would drop")) dropped ??= change;
    else if (change) return dropped ? `${change}; ${dropped}` : change;
  }
  return dropped;
}

function isContainer(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
