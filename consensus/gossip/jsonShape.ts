/**
 * Validators for the JSON in gossip frames. The consensus core has no schema library, and needs only these few types.
 */
import { fromUtf8 } from "../../base/bytes.ts";
import { isObject, parseJson } from "../../base/jsonGuards.ts";

export interface Shape<T> {
  /** Returns the value without fields that the shape lacks; undefined if the value does not match the shape. */
  read(value: unknown): T | undefined;
  /** Shapes of an object's fields, or of the fields of the objects in a list. A test compares them with `proto/`. */
  readonly members?: ShapeFields | undefined;
  readonly isOptional?: true;
  readonly bounds:
    | { readonly kind: "integer"; readonly min: number }
    | { readonly kind: "text"; readonly maxLength: number }
    | { readonly kind: "list"; readonly element: Shape<unknown>; readonly maxCount: number }
    | { readonly kind: "object" };
}
type ShapeFields = Readonly<Record<string, Shape<unknown>>>;

export type ShapeValue<S> = S extends Shape<infer T> ? T : never;
type OptionalKeys<M> = { [Name in keyof M]: M[Name] extends { readonly isOptional: true } ? Name : never }[keyof M];
type ObjectValue<M> = { readonly [Name in Exclude<keyof M, OptionalKeys<M>>]: ShapeValue<M[Name]> } & {
  readonly [Name in OptionalKeys<M>]?: ShapeValue<M[Name]>;
};

export function integer(min = Number.MIN_SAFE_INTEGER): Shape<number> {
  return {
    read: (value) => (Number.isSafeInteger(value) && (value as number) >= min ? (value as number) : undefined),
    bounds: { kind: "integer", min },
  };
}

/** @param maxLength in code points */
export function text(maxLength: number, isValid: (text: string) => boolean = () => true): Shape<string> {
  const fits = (value: string): boolean => value.length <= maxLength || Array.from(value).length <= maxLength;
  return {
    read: (value) => (typeof value === "string" && fits(value) && isValid(value) ? value : undefined),
    bounds: { kind: "text", maxLength },
  };
}

export function list<T>(element: Shape<T>, maxCount: number): Shape<readonly T[]> {
  const read = (value: unknown): readonly T[] | undefined => {
    if (!Array.isArray(value) || value.length > maxCount) return undefined;
    const elements = value.map((each) => element.read(each));
    return elements.includes(undefined) ? undefined : (elements as T[]);
  };
  return { read, members: element.members, bounds: { kind: "list", element, maxCount } };
}

export function optional<T>(shape: Shape<T>): Shape<T> & { readonly isOptional: true } {
  return { ...shape, isOptional: true };
}

/**
 * Describes a JSON object.
 * @param others whether unknown fields are refused or ignored
 */
export function object<M extends ShapeFields>(others: "refused" | "ignored", members: M): Shape<ObjectValue<M>> {
  const read = (value: unknown): ObjectValue<M> | undefined => {
    if (!isObject(value)) return undefined;
    if (others === "refused" && Object.keys(value).some((name) => !Object.hasOwn(members, name))) return undefined;
    const result: Record<string, unknown> = {};
    for (const [name, shape] of Object.entries(members)) {
      const given = value[name];
      if (given === undefined && shape.isOptional === true) continue;
      result[name] = shape.read(given);
      if (result[name] === undefined) return undefined;
    }
    return result as ObjectValue<M>;
  };
  return { read, members, bounds: { kind: "object" } };
}

/** Parses UTF-8 JSON and validates it against `shape`. Returns undefined if it is invalid or does not match. */
export function readJson<T>(shape: Shape<T>, bytes: Uint8Array): T | undefined {
  return shape.read(parseJson(fromUtf8(bytes) ?? ""));
}
