/**
 * A Map with string keys for the library's own use. It retains the native methods, which take fewer steps than the
 * patched ones of `numberKeys.ts`.
 */
export class TextMap<V> extends Map<string, V> {}

Object.defineProperties(TextMap.prototype, Object.getOwnPropertyDescriptors(Map.prototype));
