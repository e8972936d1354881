/**
 * Estimates how code up to release 0.7.0 reads waiting inputs, because it lacks the query for that. Its description gives
 * the declared fields and their defaults, and its check names refusals and ignored fields. Its conversions stay unknown.
 */
import { z } from "zod";
import { type JsonSchema, resolveReference } from "../../application/declaredFields.ts";
import { findDifferences } from "../../application/inputDifferences.ts";
import { type Declaration, findDeparture, toDeclaration, toFingerprint } from "../../application/inputFingerprints.ts";
import { NO_STATE } from "../../application/jobs/jobRecords.ts";
import { DEPTH_MAX, encodePayload } from "../../application/json.ts";
import type { StoredInput } from "../../application/storedInputs.ts";
import type { Subject } from "./entryQueries.ts";

/** The answer of `answerInputQuery`. */
export const reviewSchema = z.object({
  problem: z.string().optional(),
  output: z.unknown().optional(),
  fingerprint: z.string().optional(),
  departure: z.string().optional(),
  lacksGuard: z.boolean().optional(),
  addsFields: z.boolean().optional(),
  computesFields: z.boolean().optional(),
  unchecked: z.array(z.string()).optional(),
  checks: z.boolean().optional(),
});
export type Review = z.infer<typeof reviewSchema> & { readonly isEstimate?: true };

/** Number of the schemas that the estimate of one input visits, because a hostile description can have cycles. */
const VISITS_MAX = 100_000;

const operationsBySubject = new WeakMap<object, Map<string, { json: JsonSchema; declaration: Declaration }>>();

/** @param subject undefined if the code is missing. Then every input counts as read the way it was sent */
export function estimateReviews(subject: Subject | undefined, inputs: readonly StoredInput[]): Review[] {
  const operations = subject && describeOperations(subject);
  return inputs.map(({ kind, name, input, fingerprint }) => {
    const isDescribed = subject !== undefined && kind !== "job";
    const { problem, ignoresFields = false } = isDescribed ? checkInput(subject, name, input) : {};
    if (problem !== undefined) return { problem };
    const { json = {}, declaration = toDeclaration({}) } = (isDescribed && operations?.get(name)) || {};
    const output = tolerate(() => applySchema(json, input, ignoresFields), input);
    const found = findDifferences(input, output, declaration.top, true);
    const departure = fingerprint && findDeparture(declaration, found, fingerprint);
    return {
      output,
      fingerprint: toFingerprint(declaration, found),
      ...(departure && { departure: `the present code ${departure} its input` }),
      isEstimate: true,
    };
  });
}

/** A description is untrusted, so it may be no JSON Schema at all. */
function tolerate<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

function describeOperations({ application, context }: Subject) {
  return operationsBySubject.getOrInsertComputed(application, () => {
    const described = Object.entries(application.describe?.(context.version).operations ?? {});
    const read = (json: unknown) => ({ json: Object(json) as JsonSchema, declaration: toDeclaration(json) });
    return new Map(described.map(([name, json]) => [name, tolerate(() => read(json), read({}))]));
  });
}

function checkInput(
  { application, context: { version, now } }: Subject,
  name: string,
  input: unknown,
): { readonly problem?: string; readonly ignoresFields?: boolean } {
  const checked = application.check(encodePayload({ [name]: input }), NO_STATE, version, undefined, now);
  if (checked.ok) return { ignoresFields: checked.value?.includes("does not have the field") === true };
  const { code, message } = checked.error;
  return code === "UNKNOWN_FIELD" ? { ignoresFields: true } : { problem: message };
}

/** Fills in the defaults of a JSON Schema, and leaves out the fields that it lacks if the code ignores some. */
function applySchema(root: JsonSchema, input: unknown, ignoresFields: boolean): unknown {
  let visits = 0;
  const apply = (given: JsonSchema | boolean | undefined, value: unknown, depth: number): unknown => {
    if (typeof given !== "object" || typeof value !== "object" || !value) return value;
    if (depth > DEPTH_MAX || ++visits > VISITS_MAX) return value;
    const variants = (given.anyOf ?? given.oneOf)?.map((each) => resolveReference(each, root) ?? each);
    const inner = resolveReference(given, root) ?? variants?.find((each) => isVariantOf(each, value));
    if (inner !== undefined) return apply(inner, value, depth + 1);
    if (Array.isArray(value))
      return value.map((each, at) => apply(given.prefixItems?.[at] ?? given.items, each, depth + 1));
    const { properties, additionalProperties: rest } = given;
    const declared = new Map(Object.entries(properties ?? {}));
    const defaults = [...declared].flatMap(([name, each]) => ("default" in each ? [[name, each.default]] : []));
    const kept = Object.entries(value)
      .filter(([name]) => !ignoresFields || !properties || rest || declared.has(name))
      .map(([name, each]) => [name, apply(declared.get(name) ?? rest, each, depth + 1)]);
    return Object.fromEntries([...defaults, ...kept]);
  };
  return apply(root, input, 0);
}

function isVariantOf({ items, properties, additionalProperties, required = [] }: JsonSchema, value: object): boolean {
  if (Array.isArray(value)) return items !== undefined;
  const fits = ([name, each]: [string, JsonSchema]) => !("const" in each) || each.const === value[name as never];
  const isObject = (properties ?? additionalProperties) !== undefined;
  return isObject && required.every((name) => name in value) && Object.entries(properties ?? {}).every(fits);
}
