/** Recognizes errors that another copy of this package or another realm has made. */

/**
 * Lets `instanceof` accept the errors of every copy of a class. A program has several copies if it uses both packages, or
 * several of the bundles for browsers.
 */
export function shareErrorClass(shared: { readonly prototype: Error }, name: string): void {
  const brand = Symbol.for(`cairn-ledger.${name}`);
  Object.defineProperty(shared.prototype, brand, { value: true });
  Object.defineProperty(shared, Symbol.hasInstance, {
    value(this: typeof shared, value: unknown): boolean {
      // A subclass inherits this method, and keeps the usual test.
      return this === shared
        ? brand in Object(value)
        : Object.prototype.isPrototypeOf.call(this.prototype, value as object);
    },
  });
}

/** Whether a value is an error. Under Jest, the errors of Node.js itself are not instances of the global `Error`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || /^\[object (?:Error|DOMException)\]$/.test(Object.prototype.toString.call(value));
}
