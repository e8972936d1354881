/**
 * Schemas for the inputs of accounts. They use no library: its next release might accept another input, and the same block
 * would then have another result.
 */
import type { Schema } from "../../application/index.ts";

interface Issue {
  readonly message: string;
  readonly path: readonly string[];
}

export interface Shape<T> extends Schema<T> {
  /** Finds the first fault of a value; undefined if the value is a `T`. */
  readonly issueOf: (value: unknown) => Issue | undefined;
  /** JSON Schema. */
  readonly json: object;
  readonly isOptional?: true;
}

type Fields = Readonly<Record<string, unknown>>;

export function shape<T>(json: object, issueOf: Shape<T>["issueOf"]): Shape<T> {
  const validate = (value: unknown): object => {
    const issue = issueOf(value);
    return issue === undefined ? { value } : { issues: [issue] };
  };
  return { json, issueOf, "~standard": { version: 1, vendor: "cairn", validate, jsonSchema: { input: () => json } } };
}

function must(what: string): Issue {
  return { message: `must ${what}`, path: [] };
}

function firstIssue(entries: readonly (readonly [name: string, issue: Issue | undefined])[]): Issue | undefined {
  for (const [name, issue] of entries) if (issue !== undefined) return within(name, issue);
  return undefined;
}

function within(name: string, issue: Issue): Issue {
  return { ...issue, path: [name, ...issue.path] };
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** @param what description that follows "must be" */
export function text(pattern: Pick<RegExp, "source" | "test">, what: string): Shape<string> {
  return shape({ type: "string", pattern: pattern.source }, (value) =>
    typeof value === "string" && pattern.test(value) ? undefined : must(`be ${what}`),
  );
}

/** An array of some of these strings, each at most once. */
export function someOf<T extends string>(all: readonly T[]): Shape<readonly T[]> {
  return shape({ type: "array", items: { enum: all }, uniqueItems: true }, (value) =>
    Array.isArray(value) && all.filter((each) => value.includes(each)).length === value.length
      ? undefined
      : must(`be an array of some of ${all.join(", ")}, each at most once`),
  );
}

export function optional<T>(inner: Shape<T>): Shape<T | undefined> {
  return {
    ...shape(inner.json, (value) => (value === undefined ? undefined : inner.issueOf(value))),
    isOptional: true,
  };
}

/** An object with these fields and no others. */
export function object<T>(fields: { readonly [N in keyof T]: Shape<T[N]> }): Shape<T> {
  const all = Object.entries<Shape<unknown>>(fields);
  const json = {
    type: "object",
    properties: Object.fromEntries(all.map(([name, field]) => [name, field.json])),
    required: all.flatMap(([name, { isOptional }]) => (isOptional ? [] : name)),
    additionalProperties: false,
  };
  return shape(json, (value) => {
    if (!isFields(value)) return must("be an object");
    const names = Object.keys(value);
    for (let i = 0; i < names.length; i++)
      if (!Object.hasOwn(fields, names[i]!))
        return must(`not have the field ${JSON.stringify(names[i]!.slice(0, 80))}`);
    let first: Issue | undefined;
    for (let i = 0; i < all.length; i++) {
      const name = all[i]![0];
      const issue = all[i]![1].issueOf(value[name]);
      first ??= issue && within(name, issue);
    }
    return first;
  });
}

/** An object with 1 to `most` fields of any names that `key` accepts. */
export function record<T>(key: Shape<string>, each: Shape<T>, most: number): Shape<Readonly<Record<string, T>>> {
  const json = { type: "object", propertyNames: key.json, additionalProperties: each.json, maxProperties: most };
  return shape(json, (value) => {
    const entries = isFields(value) ? Object.entries(value) : [];
    if (entries.length === 0 || entries.length > most) return must(`be an object with 1 to ${most} fields`);
    return firstIssue(entries.map(([name, field]) => [name, key.issueOf(name) ?? each.issueOf(field)]));
  });
}
