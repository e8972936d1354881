/** The globals that applications see from rules version 5 on, and the helpers that instrument.ts inserts calls to. */
import { types } from "node:util";
import { ALLOWED_GLOBALS, builtIns, REFUSED_GLOBALS } from "./allowList.ts";
import { installClock, readCallTime } from "./clock.ts";
import { LANGUAGE_ARGUMENT } from "./deterministic.ts";
import { ClearedBuffer, GuardedPattern, local, needZone, SIZED, sized, TIME } from "./legacy/globals.ts";
import { has, hideUnlisted, intercept, type Method, readForApplication, runningEdition } from "./hiding.ts";
import { asksForProperties, compile } from "./patterns.ts";
import { enter, leave, listed, refuse, step, take, whole } from "./steps.ts";

/** Global name under which rewritten code finds the sandbox. */
export const SANDBOX = "$cairn";

/** Creates a proxy of a built-in object that overrides some members. */
function withMembers<T extends object>(object: T, members: object, traps: ProxyHandler<T> = {}): T {
  return new Proxy(object, {
    ...traps,
    get: (target, key, self) => readForApplication(Object.hasOwn(members, key) ? members : target, key, self),
  });
}

const parseDate = Date.parse;

/** Dates created by application code. Calling a local-time method on them fails the transaction. */
const ownDates = new WeakSet<object>();

const GuardedDate = withMembers(
  Date,
  {
    now: () => readCallTime() ?? refuse("Date.now()", TIME),
    parse: (text: string) => (needZone(text), parseDate(text)),
  },
  {
    apply: () => refuse("Date()", TIME),
    construct: (target, parts, made) => {
      if (parts.length === 0) parts.push(readCallTime() ?? refuse("new Date()", TIME));
      if (parts.length > 1) refuse("a date in the machine's time zone", "; use Date.UTC");
      if (typeof parts[0] === "string") needZone(parts[0]);
      const date = Reflect.construct(target, parts, made) as Date;
      ownDates.add(date);
      return date;
    },
  },
);

const GuardedMath = Object.defineProperties(
  {},
  {
    ...Object.getOwnPropertyDescriptors(Math),
    random: { value: () => refuse("Math.random()", "; put a random number into the input") },
  },
);

function patternOf([given, flags]: readonly unknown[]): RegExp {
  const text = (value: unknown): string => (value === undefined ? "" : `${value as string}`);
  if (!types.isRegExp(given)) return compile(text(given), text(flags));
  return compile(given.source, flags === undefined ? given.flags : text(flags));
}

function withGuardedProperties(pattern: RegExp): RegExp {
  return asksForProperties(pattern.source, pattern.flags) ? new GuardedPattern(pattern) : pattern;
}

const GuardedRegExp: RegExpConstructor = new Proxy(RegExp, {
  apply: (_, __, given: unknown[]) =>
    types.isRegExp(given[0]) && given[1] === undefined ? given[0] : withGuardedProperties(patternOf(given)),
  construct: (target, given, made) =>
    made === GuardedRegExp
      ? withGuardedProperties(patternOf(given))
      : (Reflect.construct(target, [patternOf(given)], made) as RegExp),
});

/** Blocks a function constructor, because code from a string would run outside the sandbox. */
function withoutCompiling(constructor: object): object {
  const why = (): never => refuse("code from a string", "; write it as a function");
  return new Proxy(constructor, { apply: why, construct: why });
}

/** Wraps an array or buffer constructor to charge steps by size. The wrapper's `from` also works for subclasses. */
function guardedSized(Sized: Uint8ArrayConstructor): object {
  const counting = sized(Sized) as object;
  if (!("from" in Sized)) return withMembers(counting, {});
  const guardedOne = withMembers(counting, {
    from(this: unknown, ...given: [ArrayLike<number> & Iterable<number>]): unknown {
      if (typeof given[0]?.length === "number") take(given[0].length);
      return Sized.from.apply(this === guardedOne ? Sized : this, given);
    },
  });
  return guardedOne;
}

/** Wraps a factory of Buffer so that it avoids Node's shared pool, whose other bytes an application could read. */
function unpooled(name: "from" | "concat" | "copyBytesFrom"): Method {
  return (...given) => {
    const made = Reflect.apply(Reflect.get(Buffer, name) as Method, Buffer, given) as Buffer;
    if (types.isAnyArrayBuffer(given[0]) || made.length === made.buffer.byteLength) return made;
    const copy = Buffer.alloc(made.length);
    copy.set(made);
    return copy;
  };
}

const GeneratorFunction = function* () {}.constructor;

/** Maps built-in objects to the restricted replacements that applications see instead. */
const GUARDED = new Map<unknown, unknown>([
  [Date, GuardedDate],
  [Math, GuardedMath],
  [RegExp, GuardedRegExp],
  [GuardedPattern, GuardedRegExp],
  [Function, withoutCompiling(Function)],
  [GeneratorFunction, withoutCompiling(GeneratorFunction)],
  [
    Buffer,
    withMembers(ClearedBuffer, {
      from: unpooled("from"),
      concat: unpooled("concat"),
      copyBytesFrom: unpooled("copyBytesFrom"),
    }),
  ],
  ...SIZED.map((each) => [each, guardedSized(each)] as const),
]);

/** The global object that applications see, containing the allowed globals. */
const globals: Record<string, unknown> = {};
GUARDED.set(globalThis, globals);
for (const name of ALLOWED_GLOBALS) {
  const value: unknown = Reflect.get(globalThis, name);
  Object.defineProperty(globals, name, { value: GUARDED.get(value) ?? value });
}

/** Allowed globals for which applications get a guarded replacement instead of the real built-in. */
export const GUARDED_GLOBALS: ReadonlySet<string> = new Set(
  [...ALLOWED_GLOBALS].filter((name) => GUARDED.has(Reflect.get(globalThis, name))),
);

function notDefined(_: object, name: string): never {
  if (REFUSED_GLOBALS.has(name)) refuse(name, "");
  throw new ReferenceError(`${name} is not defined`);
}

/** Resolves globals outside the allow-list: throws unless the application has defined the name on `global`. */
const absent = new Proxy(globals, {
  get: (target, name: string) => (Object.hasOwn(target, name) ? target[name] : notDefined(target, name)),
  set: (target, name: string, value) =>
    Object.hasOwn(target, name) ? Reflect.set(target, name, value) : notDefined(target, name),
});

const FUNCTIONS = Object.freeze({
  step,
  enter,
  leave,
  whole,
  listed,
  has,
  globals,
  absent,
  /**
   * Charges steps for the size argument of `repeat`, `padStart` or `padEnd`. Other argument types pass through, because
   * an application's own method may have the same name.
   */
  long: <T>(size: T): T => (typeof size === "number" || typeof size === "string" ? (take(Number(size)), size) : size),
  /**
   * Returns the restricted replacement of a built-in constructor that was read as a property, such as
   * `date.constructor`.
   */
  guarded: (value: unknown): unknown => (typeof value === "function" ? (GUARDED.get(value) ?? value) : value),
  /**
   * Wraps the receiver of `value.constructor()`, so that the call reaches the restricted replacement of a built-in
   * constructor.
   */
  via: (value: object | undefined): unknown => {
    const constructor = GUARDED.get(value?.constructor);
    return constructor === undefined ? value : { constructor };
  },
  /** Maps `this` to the sandbox's globals if it is the real global object, as it can be outside strict mode. */
  self: (value: unknown): unknown => (value === globalThis ? globals : value),
  named: (value: object, name: string): object => Object.defineProperty(value, "name", { value: name }),
  pattern: (pattern: RegExp): RegExp => withGuardedProperties(patternOf([pattern])),
  newer: (what: string): never => refuse(what, "; Node.js 22.15 lacks it"),
});

/**
 * Runs uninstrumented code with the process's `Date` and `Math` temporarily replaced by their deterministic versions.
 */
export function withGuardedGlobals<T>(run: () => T): T {
  const before = { Date, Math };
  Object.assign(globalThis, { Date: GuardedDate, Math: GuardedMath });
  try {
    return run();
  } finally {
    Object.assign(globalThis, before);
  }
}

/** Installs the sandbox. Call it once, before the first module of an application is loaded. */
export function installGlobals(): void {
  Object.defineProperty(globalThis, SANDBOX, { value: FUNCTIONS });
  installClock();
  GUARDED.set(Date, GuardedDate);
  const dateMethods = builtIns().find(({ object }) => object === Date.prototype)?.allowed ?? [];
  for (const name of dateMethods.filter((each) => /^(get|set|to)/.test(each) && !/UTC|ISO|JSON|Time$/.test(each))) {
    intercept(Date.prototype, name, (method, self, given) =>
      ownDates.has(self as object) && runningEdition() === "present"
        ? refuse(`Date.${name}()`, "; use the one for UTC")
        : Reflect.apply(method, self, given),
    );
  }
  for (const [prototype, , ...names] of LANGUAGE_ARGUMENT) {
    for (const name of names)
      intercept(prototype, name, (method, self, given, caller) =>
        caller() === "own" ? local(name) : Reflect.apply(method, self, given),
      );
  }
  // These methods compile a string argument to a regular expression, so the pattern must be checked first.
  for (const name of ["match", "matchAll", "search"]) {
    intercept(String.prototype, name, (method, self, given) => {
      if (typeof given[0] === "string" && runningEdition() === "present") compile(given[0], "");
      return Reflect.apply(method, self, given);
    });
  }
  hideUnlisted();
  // `GuardedMath` copied every member of `Math`, so remove the members that are not on the allow-list.
  const math = builtIns().find(({ object }) => object === Math)?.allowed ?? [];
  for (const name of Object.getOwnPropertyNames(GuardedMath))
    if (!math.includes(name)) Reflect.deleteProperty(GuardedMath, name);
}
