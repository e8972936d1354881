/** A map for the library's own texts. It keeps the runtime's methods, which take fewer steps than those of `numberKeys.ts`. */
export class TextMap<V> extends Map<string, V> {}

Object.defineProperties(TextMap.prototype, Object.getOwnPropertyDescriptors(Map.prototype));
