/** The field `warning` of an empty answer whose key, prefix or value may have the wrong form. */
import type { StateView } from "../../../chain/execution/application.ts";
import { describeKeyMismatch, findStoredKeyMismatch, type KeyFilter } from "../../application/emptyAnswers.ts";
import type { Key } from "../../application/key.ts";
import { parseStrictJson } from "../../application/parseJson.ts";

type KeyParams = Readonly<Partial<Record<"key" | "value" | "prefix" | "cursor", string | undefined>>>;

/**
 * Returns the warning for parameters that are valid, and have selected nothing.
 * @param place the prefix of the state keys among which they select
 */
export function findKeyWarning(state: StateView, place: string, params: KeyParams): string | undefined {
  const filter = params.cursor === undefined ? toKeyFilter(place, params) : undefined;
  const mismatch = filter && findStoredKeyMismatch(filter, state);
  return mismatch && describeKeyMismatch(mismatch);
}

function toKeyFilter(place: string, { key, value, prefix }: KeyParams): KeyFilter | undefined {
  if (prefix) return { place, name: "prefix", key: prefix };
  const json = parseStrictJson(key ?? value ?? "");
  return json.ok ? { place, name: key === undefined ? "value" : "key", key: json.value as Key } : undefined;
}
