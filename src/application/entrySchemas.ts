/** Checks stored entries against the schemas of their collections, as a query of tests, `cairn dev` and the trial. */
import type { StateView } from "../../chain/execution/application.ts";
import { findEntryProblem } from "./entryFit.ts";
import { getEntrySchemas, type Parts } from "./parts.ts";

/** The query that calls {@link findSchemaProblems} with a list of state keys. */
export const SCHEMA_QUERY = "cairn.schema";

/** Returns for each state key why its entry does not fit; null if it fits, is absent, or has no schema. */
export function findSchemaProblems(parts: Parts, state: StateView, keys: readonly string[]): (string | null)[] {
  return keys.map((place) => {
    const end = place.indexOf("\0");
    const schemas = getEntrySchemas(parts, place.slice(0, end));
    const stored = schemas && state.get(place);
    if (!stored) return null;
    return findEntryProblem(schemas, place.slice(end + 1), stored) ?? null;
  });
}
