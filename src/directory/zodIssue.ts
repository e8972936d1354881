/** Turns the first zod validation issue into a field path and a message for the user. */
import { z } from "zod";
import { findNearestName } from "./nearestName.ts";

export interface ValueIssue {
  /** Path of the invalid field, such as `producers[1].key`; empty for the whole value. */
  readonly path: string;
  readonly message: string;
}

/**
 * Describes the first validation issue in `value`. Reports an unknown field first, because a misspelt field also shows
 * up as missing.
 * @param schema if given, the message for an unknown field suggests one of the schema's fields
 */
export function toValueIssue(error: z.ZodError, value: unknown, schema?: z.ZodType): ValueIssue {
  const unknown = schema && error.issues.find(({ code }) => code === "unrecognized_keys");
  const issue = unknown ?? error.issues[0];
  if (issue === undefined) return { path: "", message: "is not valid" };
  if (issue.code === "unrecognized_keys") {
    const name = issue.keys[0] ?? "";
    const hint = schema === undefined ? "" : formatFieldHint(name, issue.path, listSchemaFields(schema));
    return { path: formatFieldPath([...issue.path, name]), message: `unknown name${hint}` };
  }
  return {
    path: formatFieldPath(issue.path),
    message: isMissing(value, issue.path) ? "is missing" : stripMessagePrefix(issue.message),
  };
}

/** Writes `["producers", 1, "key"]` as `producers[1].key`. */
export function formatFieldPath(path: readonly PropertyKey[]): string {
  let text = "";
  for (const part of path) {
    if (typeof part === "number") text += `[${part}]`;
    else text += text === "" ? String(part) : `.${String(part)}`;
  }
  return text;
}

function isMissing(value: unknown, path: readonly PropertyKey[]): boolean {
  let at = value;
  for (const part of path) {
    if (typeof at !== "object" || at === null) return false;
    if (!Object.hasOwn(at, part)) return true;
    at = (at as Record<PropertyKey, unknown>)[part];
  }
  return false;
}

/** Removes zod's generic prefix, such as "Too big: ", from a message. */
function stripMessagePrefix(message: string): string {
  return message.replace(/^(?:Invalid input|Too big|Too small|Invalid option|Invalid string): /, "");
}

/** Paths of all fields of a schema, such as `limits` and `producers[].key`. */
export function listSchemaFields(schema: z.core.$ZodType, path = ""): string[] {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodPrefault)
    return listSchemaFields(schema.unwrap(), path);
  if (schema instanceof z.ZodArray) return listSchemaFields(schema.element, `${path}[]`);
  if (!(schema instanceof z.ZodObject)) return [];
  return Object.entries(schema.shape).flatMap(([name, inner]) => {
    const field = path === "" ? name : `${path}.${name}`;
    return [field, ...listSchemaFields(inner, field)];
  });
}

/** Suggests the intended field: a similar name in the same object, or the same name elsewhere in the schema. */
function formatFieldHint(name: string, place: readonly PropertyKey[], fields: readonly string[]): string {
  const prefix = place.length === 0 ? "" : `${formatFieldPath(place).replaceAll(/\d+/g, "")}.`;
  const here = fields.filter((field) => field.startsWith(prefix)).map((field) => field.slice(prefix.length));
  const siblings = here.filter((field) => !field.includes("."));
  const meant =
    findNearestName(name.slice(0, 64), siblings) ?? fields.find((field) => field.split(".").at(-1) === name);
  return meant === undefined
    ? `; the names here are ${siblings.join(", ")}`
    : `; did you mean ${JSON.stringify(meant)}?`;
}
