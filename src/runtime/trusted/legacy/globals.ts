/**
 * The sandbox globals of trusted applications under rules before version 5. Old blocks contain the results of this
 * code, including wrong ones, so its behaviour must not change. globals.ts implements the current rules.
 */
import { VERSION_DEPENDENT_CHARACTERS } from "../deterministic.ts";
import { enter, leave, listed, refuse, step, take, whole } from "../steps.ts";

/** Global name under which applications find the functions of this file. */
export const SANDBOX_NAME = "$cairnGuard";

export const TIME = "; context.time is the time of the block";

/** `Date` without access to the clock and the machine's time zone. */
class GuardedDate extends Date {
  constructor(...parts: readonly unknown[]) {
    if (parts.length === 0) refuse("new Date()", TIME);
    if (parts.length > 1) refuse("a date in the machine's time zone", "; use Date.UTC");
    const [value] = parts;
    if (typeof value === "string") needZone(value);
    super(value as number);
  }
  static override parse(text: string): number {
    needZone(text);
    return Date.parse(text);
  }
  static override now(): number {
    return refuse("Date.now()", TIME);
  }
}
/**
 * Refuses texts that `Date` would read in the machine's time zone. A date without a time is UTC, but only in the form
 * of ISO 8601.
 */
export function needZone(text: string): void {
  if (!/^[+-]?\d{4,6}(-\d\d){0,2}$|$(?<=Z|UTC|GMT|:.*[+-]\d\d:?\d\d)/i.test(text))
    refuse("a date in the machine's time zone", "; end it with Z");
}
const LOCAL = Object.getOwnPropertyNames(Date.prototype).filter(
  (name) => /^(get|set|to)/.test(name) && !/UTC|ISO|JSON|Time$|^getTime$/.test(name),
);
for (const name of LOCAL) {
  Object.defineProperty(GuardedDate.prototype, name, {
    value: () => refuse(`Date.${name}()`, "; use the one for UTC"),
  });
}

/** Creates a replacement for a forbidden global, whose every use fails the transaction. */
function refused(name: string): unknown {
  const why = (): never => refuse(name, "");
  return new Proxy(function () {}, { get: why, apply: why, construct: why, has: why });
}

/** Wraps an array or buffer constructor to charge one step per element, which also limits memory. */
export function sized(Sized: ArrayConstructor | ArrayBufferConstructor | Uint8ArrayConstructor): unknown {
  const charge = ([size]: readonly unknown[]): void => {
    if (typeof size === "number") take(size);
  };
  const from = (items: ArrayLike<unknown>, ...rest: readonly unknown[]): unknown => {
    charge([items?.length]);
    return (Sized as ArrayConstructor).from(items, ...(rest as []));
  };
  return new Proxy(Sized, {
    construct: (target, given: unknown[], made) => {
      charge(given);
      return Reflect.construct(target, given, made) as object;
    },
    apply: (target, self, given: unknown[]) => {
      charge(given);
      return Reflect.apply(target as ArrayConstructor, self, given) as unknown;
    },
    get: (target, name) => (name === "from" ? from : (Reflect.get(target, name) as unknown)),
  });
}

/**
 * Regular expression with a Unicode property, such as `\\p{L}`. It refuses characters whose properties depend on the
 * Node.js release.
 */
export class GuardedPattern extends RegExp {
  /**
   * The last input that passed the character check; cached because `replace` and `split` call `exec` once per match.
   */
  #checked = "";

  override exec(text: string): RegExpExecArray | null {
    const [character] = text === this.#checked ? [] : (VERSION_DEPENDENT_CHARACTERS.exec(text) ?? []);
    if (character !== undefined)
      refuse(`what kind of character U+${character.codePointAt(0)?.toString(16).toUpperCase()} is`, "");
    if (typeof text === "string") this.#checked = text;
    return super.exec(text);
  }
}

/** `Buffer` that always clears its memory: otherwise an application could read what was there before. */
export const ClearedBuffer = new Proxy(Buffer, {
  get: (target, name) =>
    name === "allocUnsafe" || name === "allocUnsafeSlow"
      ? (size: number) => Buffer.alloc(take(size))
      : (Reflect.get(target, name) as unknown),
});

export const SIZED = [
  Array,
  ArrayBuffer,
  Uint8Array,
  Int8Array,
  Uint8ClampedArray,
  Uint16Array,
  Int16Array,
  Uint32Array,
].concat([
  Int32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
] as never) as unknown as readonly Uint8ArrayConstructor[];

const NAMES: Readonly<Record<string, unknown>> = {
  Date: GuardedDate,
  Math: Object.create(Math, {
    random: { value: () => refuse("Math.random()", "; put a random number into the input") },
  }) as unknown,
  ...Object.fromEntries(SIZED.map((each) => [each.name, sized(each)])),
  Buffer: ClearedBuffer,
  global: new Proxy(globalThis, {
    get: (target, name) =>
      Object.hasOwn(NAMES, name) ? NAMES[name as string] : (Reflect.get(target, name) as unknown),
  }),
  ...Object.fromEntries(
    [
      "Promise",
      "Intl",
      "Temporal",
      "performance",
      "crypto",
      "fetch",
      "WebSocket",
      "setTimeout",
      "setInterval",
      "setImmediate",
      "queueMicrotask",
      "process",
      "navigator",
      "localStorage",
      "sessionStorage",
      "WeakRef",
      "FinalizationRegistry",
      "globalThis",
    ].map((name) => [name, refused(name)]),
  ),
};
export const SANDBOXED_NAMES: readonly string[] = Object.keys(NAMES);

/** Fails a call of a locale-dependent method, whose result would depend on the machine's language. */
export function local(method: string): never {
  return refuse(`${method}()`, "; it asks for the language of the machine");
}

function pattern(given: RegExp): RegExp {
  return new GuardedPattern(given);
}

/** Installs the sandbox's globals. Call it before the first module of an application is loaded. */
export function installEarlierGlobals(): void {
  Object.defineProperty(globalThis, SANDBOX_NAME, {
    value: { step, enter, leave, take, whole, listed, local, pattern, ...NAMES },
    configurable: true,
  });
}
