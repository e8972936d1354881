/** Replaces built-in methods. */

export type Method<This> = (this: This, ...given: never[]) => unknown;

/** Replaces a built-in method, and preserves its `name` and `length`. */
export function replaceMethod<T extends object>(
  object: T,
  name: string,
  make: (original: (this: T, ...given: unknown[]) => unknown) => Method<T>,
): void {
  const original = Reflect.get(object, name) as () => unknown;
  const method = make(original);
  Object.defineProperties(method, { name: { value: original.name }, length: { value: original.length } });
  Reflect.set(object, name, method);
}
