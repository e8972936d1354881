/** Type guards for untrusted JSON. */

export type Fields = Readonly<Record<string, unknown>>;

/** Lets any value be destructured. A field that it lacks is undefined. */
export function toFields(value: unknown): Fields {
  return Object(value) as Fields;
}

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function isText(value: unknown): value is string {
  return typeof value === "string";
}

export function isNumber(value: unknown): value is number {
  return typeof value === "number";
}

/** Accepts any non-negative safe integer: a height, count, index or time. */
export function isNonNegativeInteger(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export function isHexId(value: unknown): value is string {
  return isText(value) && /^[0-9a-f]{64}$/.test(value);
}

export function isListOf<T>(value: unknown, isElement: (element: unknown) => element is T): value is readonly T[] {
  return Array.isArray(value) && value.every(isElement);
}

export type Guard<T> = (value: unknown) => value is T;

/** Widens a string enum to `string`, because a later release can add values. */
type Widened<T> = T extends string ? string : T;

/** Creates a guard for some members of type `T`. The compiler checks the members' names and types against `T`. */
export function objectWith<T>(members: NoInfer<{ readonly [Name in keyof T]?: Guard<Widened<T[Name]>> }>): Guard<T> {
  const guards = Object.entries(members) as [string, Guard<unknown>][];
  return (value): value is T => isObject(value) && guards.every(([name, isMember]) => isMember(value[name]));
}

export function listOf<T>(isElement: Guard<T>): Guard<readonly T[]> {
  return (value) => isListOf(value, isElement);
}

export function orNull<T>(isOther: Guard<T>): Guard<T | null> {
  return (value): value is T | null => value === null || isOther(value);
}

export function orAbsent<T>(isOther: Guard<T>): Guard<T | undefined> {
  return (value): value is T | undefined => value === undefined || isOther(value);
}

/** Returns undefined for invalid JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}
