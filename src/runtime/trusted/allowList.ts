/**
 * The built-ins that applications may use from version 5 of the chain's rules on: those of Node.js 22.15, without
 * clocks, randomness and I/O. Transaction results depend on these lists, so an addition needs a new rules version.
 */

const words = (text: string): string[] => text.split(/\s+/).filter((word) => word !== "");

/** Allowed members of each built-in object, in addition to {@link COMMON_MEMBERS}. */
const MEMBERS: Readonly<Record<string, string>> = {
  AggregateError: "",
  "AggregateError.prototype": "message",
  Array: "isArray from of fromAsync",
  "Array.prototype": `at concat copyWithin fill find findIndex findLast findLastIndex lastIndexOf pop push reverse shift unshift
    slice sort splice includes indexOf join keys entries values forEach filter flat flatMap map every some reduce
    reduceRight toReversed toSorted toSpliced with toLocaleString toString`,
  ArrayBuffer: "isView",
  "ArrayBuffer.prototype": `byteLength slice maxByteLength resizable resize transfer transferToFixedLength detached`,
  BigInt: "asUintN asIntN",
  "BigInt.prototype": "toLocaleString toString valueOf",
  BigInt64Array: "BYTES_PER_ELEMENT",
  "BigInt64Array.prototype": "BYTES_PER_ELEMENT",
  BigUint64Array: "BYTES_PER_ELEMENT",
  "BigUint64Array.prototype": "BYTES_PER_ELEMENT",
  Boolean: "",
  "Boolean.prototype": "toString valueOf",
  Buffer: `poolSize from copyBytesFrom of alloc allocUnsafe allocUnsafeSlow isBuffer compare isEncoding concat
    byteLength`,
  "Buffer.prototype": `readBigUInt64LE readBigUInt64BE readBigUint64LE readBigUint64BE readBigInt64LE readBigInt64BE
    writeBigUInt64LE writeBigUInt64BE writeBigUint64LE writeBigUint64BE writeBigInt64LE writeBigInt64BE
    readUIntLE readUInt32LE readUInt16LE readUInt8 readUIntBE readUInt32BE readUInt16BE readUintLE readUint32LE
    readUint16LE readUint8 readUintBE readUint32BE readUint16BE readIntLE readInt32LE readInt16LE readInt8
    readIntBE readInt32BE readInt16BE writeUIntLE writeUInt32LE writeUInt16LE writeUInt8 writeUIntBE
    writeUInt32BE writeUInt16BE writeUintLE writeUint32LE writeUint16LE writeUint8 writeUintBE writeUint32BE
    writeUint16BE writeIntLE writeInt32LE writeInt16LE writeInt8 writeIntBE writeInt32BE writeInt16BE readFloatLE
    readFloatBE readDoubleLE readDoubleBE writeFloatLE writeFloatBE writeDoubleLE writeDoubleBE asciiSlice
    base64Slice base64urlSlice latin1Slice hexSlice ucs2Slice utf8Slice asciiWrite base64Write base64urlWrite
    latin1Write hexWrite ucs2Write utf8Write parent offset copy toString equals inspect compare indexOf
    lastIndexOf includes fill write toJSON subarray slice swap16 swap32 swap64 toLocaleString`,
  DataView: "",
  "DataView.prototype": `buffer byteLength byteOffset getInt8 setInt8 getUint8 setUint8 getInt16 setInt16 getUint16 setUint16 getInt32
    setInt32 getUint32 setUint32 getFloat32 setFloat32 getFloat64 setFloat64 getBigInt64 setBigInt64 getBigUint64
    setBigUint64`,
  Date: "now parse UTC",
  "Date.prototype": `toString toDateString toTimeString toISOString toUTCString toGMTString getDate setDate getDay getFullYear
    setFullYear getHours setHours getMilliseconds setMilliseconds getMinutes setMinutes getMonth setMonth
    getSeconds setSeconds getTime setTime getTimezoneOffset getUTCDate setUTCDate getUTCDay getUTCFullYear
    setUTCFullYear getUTCHours setUTCHours getUTCMilliseconds setUTCMilliseconds getUTCMinutes setUTCMinutes
    getUTCMonth setUTCMonth getUTCSeconds setUTCSeconds valueOf getYear setYear toJSON toLocaleString
    toLocaleDateString toLocaleTimeString`,
  Error: "captureStackTrace prepareStackTrace stackTraceLimit",
  "Error.prototype": "message toString",
  EvalError: "",
  "EvalError.prototype": "message",
  Float32Array: "BYTES_PER_ELEMENT",
  "Float32Array.prototype": "BYTES_PER_ELEMENT",
  Float64Array: "BYTES_PER_ELEMENT",
  "Float64Array.prototype": "BYTES_PER_ELEMENT",
  Function: "",
  "Function.prototype": "arguments caller apply bind call toString",
  Int16Array: "BYTES_PER_ELEMENT",
  "Int16Array.prototype": "BYTES_PER_ELEMENT",
  Int32Array: "BYTES_PER_ELEMENT",
  "Int32Array.prototype": "BYTES_PER_ELEMENT",
  Int8Array: "BYTES_PER_ELEMENT",
  "Int8Array.prototype": "BYTES_PER_ELEMENT",
  Iterator: "from",
  "Iterator.prototype": `reduce toArray forEach some every find map filter take drop flatMap`,
  JSON: "parse stringify rawJSON isRawJSON",
  Map: "groupBy",
  "Map.prototype": "get set has delete clear entries forEach keys size values",
  Math: `abs acos acosh asin asinh atan atanh atan2 ceil cbrt expm1 clz32 cos cosh exp floor fround hypot imul log
    log1p log2 log10 max min pow random round sign sin sinh sqrt tan tanh trunc E LN10 LN2 LOG10E LOG2E PI
    SQRT1_2 SQRT2`,
  Number: `isFinite isInteger isNaN isSafeInteger parseFloat parseInt MAX_VALUE MIN_VALUE NaN NEGATIVE_INFINITY
    POSITIVE_INFINITY MAX_SAFE_INTEGER MIN_SAFE_INTEGER EPSILON`,
  "Number.prototype": `toExponential toFixed toPrecision toString valueOf toLocaleString`,
  Object: `assign getOwnPropertyDescriptor getOwnPropertyDescriptors getOwnPropertyNames getOwnPropertySymbols hasOwn is
    preventExtensions seal create defineProperties defineProperty freeze getPrototypeOf setPrototypeOf
    isExtensible isFrozen isSealed keys entries fromEntries values groupBy`,
  "Object.prototype": `__defineGetter__ __defineSetter__ hasOwnProperty __lookupGetter__ __lookupSetter__ isPrototypeOf
    propertyIsEnumerable toString valueOf __proto__ toLocaleString`,
  Proxy: "revocable",
  RangeError: "",
  "RangeError.prototype": "message",
  ReferenceError: "",
  "ReferenceError.prototype": "message",
  Reflect: `defineProperty deleteProperty apply construct get getOwnPropertyDescriptor getPrototypeOf has isExtensible
    ownKeys preventExtensions set setPrototypeOf`,
  RegExp: "input $_ lastMatch $& lastParen $+ leftContext $` rightContext $' $1 $2 $3 $4 $5 $6 $7 $8 $9",
  "RegExp.prototype": `exec dotAll flags global hasIndices ignoreCase multiline source sticky unicode compile toString test
    unicodeSets`,
  Set: "",
  "Set.prototype": `has add delete clear entries forEach size values keys union intersection difference symmetricDifference
    isSubsetOf isSupersetOf isDisjointFrom`,
  String: "fromCharCode fromCodePoint raw",
  "String.prototype": `anchor at big blink bold charAt charCodeAt codePointAt concat endsWith fontcolor fontsize fixed includes
    indexOf isWellFormed italics lastIndexOf link localeCompare match matchAll normalize padEnd padStart repeat
    replace replaceAll search slice small split strike sub substr substring sup startsWith toString toWellFormed
    trim trimStart trimLeft trimEnd trimRight toLocaleLowerCase toLocaleUpperCase toLowerCase toUpperCase valueOf`,
  Symbol: `for keyFor asyncIterator hasInstance isConcatSpreadable iterator match matchAll replace search species split
    toPrimitive toStringTag unscopables dispose asyncDispose`,
  "Symbol.prototype": "toString valueOf description",
  SyntaxError: "",
  "SyntaxError.prototype": "message",
  TextDecoder: "",
  "TextDecoder.prototype": "decode encoding fatal ignoreBOM",
  TextEncoder: "",
  "TextEncoder.prototype": "encoding encode encodeInto",
  TypeError: "",
  "TypeError.prototype": "message",
  URIError: "",
  "URIError.prototype": "message",
  URL: "parse canParse createObjectURL revokeObjectURL",
  "URL.prototype": `toString href origin protocol username password host hostname port pathname search searchParams hash toJSON`,
  URLSearchParams: "",
  "URLSearchParams.prototype": `size append delete get getAll has set sort entries forEach keys values toString`,
  Uint16Array: "BYTES_PER_ELEMENT",
  "Uint16Array.prototype": "BYTES_PER_ELEMENT",
  Uint32Array: "BYTES_PER_ELEMENT",
  "Uint32Array.prototype": "BYTES_PER_ELEMENT",
  Uint8Array: "BYTES_PER_ELEMENT",
  "Uint8Array.prototype": "BYTES_PER_ELEMENT",
  Uint8ClampedArray: "BYTES_PER_ELEMENT",
  "Uint8ClampedArray.prototype": "BYTES_PER_ELEMENT",
  WeakMap: "",
  "WeakMap.prototype": "delete get set has",
  WeakSet: "",
  "WeakSet.prototype": "delete has add",
  TypedArray: "of from",
  "TypedArray.prototype": `buffer byteLength byteOffset entries keys values at copyWithin every fill filter find findIndex findLast
    findLastIndex forEach includes indexOf join lastIndexOf map reverse reduce reduceRight set slice some sort
    subarray toReversed toSorted with toLocaleString toString`,
};

const COMMON_MEMBERS = words("length name prototype constructor");

/**
 * Well-known symbols that are allowed as keys of built-in objects. Node's internal symbols are unlisted, because code
 * cannot access them by name.
 */
const SYMBOLS = words(
  "hasInstance iterator match matchAll replace search species split toPrimitive toStringTag unscopables",
);

/** Global names that applications may use. */
export const ALLOWED_GLOBALS: ReadonlySet<string> = new Set([
  ...Object.keys(MEMBERS).filter((name) => !name.includes(".") && name !== "TypedArray"),
  ...words(`Infinity NaN undefined atob btoa console decodeURI decodeURIComponent encodeURI encodeURIComponent escape
    global globalThis isFinite isNaN parseFloat parseInt structuredClone unescape`),
]);

/** Global names whose use fails a transaction with `NOT_DETERMINISTIC`. All other names are not defined. */
export const REFUSED_GLOBALS: ReadonlySet<string> = new Set(
  words(`AbortController AbortSignal Atomics Blob BroadcastChannel ByteLengthQueuingStrategy CompressionStream
    CountQueuingStrategy Crypto CryptoKey CustomEvent DOMException DecompressionStream Event EventTarget File
    FinalizationRegistry FormData Headers Intl MessageChannel MessageEvent MessagePort Navigator Performance
    PerformanceEntry PerformanceMark PerformanceMeasure PerformanceObserver PerformanceObserverEntryList
    PerformanceResourceTiming Promise ReadableByteStreamController ReadableStream ReadableStreamBYOBReader
    ReadableStreamBYOBRequest ReadableStreamDefaultController ReadableStreamDefaultReader Request Response
    SharedArrayBuffer SubtleCrypto Temporal TextDecoderStream TextEncoderStream TransformStream
    TransformStreamDefaultController WeakRef WebAssembly WebSocket WritableStream WritableStreamDefaultController
    WritableStreamDefaultWriter clearImmediate clearInterval clearTimeout crypto eval fetch localStorage
    navigator performance process queueMicrotask sessionStorage setImmediate setInterval setTimeout`),
);

/**
 * Built-ins known to exist in Node.js releases after 22.15. Hiding does not depend on this list: it serves only
 * load-time error messages, and the test that requires every new built-in to be classified.
 */
export const NEWER: ReadonlySet<string> = new Set(
  words(`AsyncDisposableStack CloseEvent DisposableStack ErrorEvent Float16Array QuotaExceededError Storage
    SuppressedError URLPattern Buffer.stringLength DataView.prototype.getFloat16 DataView.prototype.setFloat16
    Date.prototype.toTemporalInstant Error.isError Iterator.concat Iterator.prototype.Symbol.dispose
    Map.prototype.getOrInsert Map.prototype.getOrInsertComputed Math.f16round RegExp.escape Uint8Array.fromBase64
    Uint8Array.fromHex Uint8Array.prototype.setFromBase64 Uint8Array.prototype.setFromHex Uint8Array.prototype.toBase64
    Uint8Array.prototype.toHex WeakMap.prototype.getOrInsert WeakMap.prototype.getOrInsertComputed`),
);

/** A built-in object that applications can reach. */
export interface BuiltIn {
  /** Name of the built-in object, such as `Map.prototype`. */
  readonly name: string;
  readonly object: object;
  /** Names of the members that applications may use. */
  readonly allowed: readonly string[];
}

/** All built-in objects that applications can reach, also the prototypes that have no global name. */
export function builtIns(): BuiltIn[] {
  const prototypeOf = (value: object): object => Object.getPrototypeOf(value) as object;
  const generator = prototypeOf(function* () {}) as { readonly prototype: object };
  const unnamed: readonly (readonly [name: string, object: object, members: string])[] = [
    ["ArrayIterator", prototypeOf([].values()), "next"],
    ["MapIterator", prototypeOf(new Map().values()), "next"],
    ["SetIterator", prototypeOf(new Set().values()), "next"],
    ["StringIterator", prototypeOf(""[Symbol.iterator]()), "next"],
    ["RegExpStringIterator", prototypeOf("".matchAll(/a/g)), "next"],
    ["IteratorHelper", prototypeOf(([].values() as unknown as { drop(count: number): object }).drop(0)), "next return"],
    ["GeneratorFunction.prototype", generator, ""],
    ["Generator", generator.prototype, "next return throw"],
  ];
  const named = Object.keys(MEMBERS)
    .filter((name) => !name.includes("."))
    .flatMap((name): (typeof unnamed)[number][] => {
      const object = name === "TypedArray" ? prototypeOf(Int8Array) : (Reflect.get(globalThis, name) as object);
      const { prototype } = object as { readonly prototype?: object };
      const own = [name, object, MEMBERS[name] ?? ""] as const;
      return prototype === undefined
        ? [own]
        : [own, [`${name}.prototype`, prototype, MEMBERS[`${name}.prototype`] ?? ""]];
    });
  return [...named, ...unnamed].map(([name, object, members]) => ({
    name,
    object,
    allowed: [...COMMON_MEMBERS, ...words(members)],
  }));
}

/** Keys that a built-in object has under this release of Node.js, and that are not allowed. */
export function unlistedKeys({ object, allowed }: BuiltIn): (string | symbol)[] {
  return Reflect.ownKeys(object).filter((key) => {
    if (typeof key === "string") return !allowed.includes(key);
    const name = key.description?.replace(/^Symbol\./, "") ?? "";
    return Reflect.get(Symbol, name) === key && !SYMBOLS.includes(name);
  });
}

/** Returns the built-ins of the running Node.js release that are not listed as allowed, refused or newer. */
export function unclassified(): string[] {
  const nameOf = (key: string | symbol): string => (typeof key === "string" ? key : (key.description ?? ""));
  return [
    ...Object.getOwnPropertyNames(globalThis).filter(
      (name) => !ALLOWED_GLOBALS.has(name) && !REFUSED_GLOBALS.has(name),
    ),
    ...builtIns().flatMap((each) => unlistedKeys(each).map((key) => `${each.name}.${nameOf(key)}`)),
  ].filter((name) => !NEWER.has(name));
}
