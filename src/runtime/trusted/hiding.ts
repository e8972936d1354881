/**
 * Hides built-in members that are not on the allow-list, so that applications see the built-ins of Node.js 22.15. The
 * node shares these objects, and its libraries use newer members even during a transaction. So a hidden member is not
 * deleted, but becomes a getter that checks which module is calling.
 */
import { listCallSites } from "../../application/callSites.ts";
import { builtIns, unlistedKeys } from "./allowList.ts";

/** Sandbox variant: "present" for rules version 5 and later, "earlier" for older versions. */
export type Edition = "present" | "earlier";

let running: Edition | undefined;

/** Returns the sandbox variant of the application being loaded or called; undefined at all other times. */
export function runningEdition(): Edition | undefined {
  return running;
}

export function inEdition<T>(edition: Edition | undefined, run: () => T): T {
  const before = running;
  running = edition;
  try {
    return run();
  } finally {
    running = before;
  }
}

/**
 * Whether each module loaded in the sandbox for rules version 5 and later is application code or a package. Keyed by
 * URL and by path.
 */
export const sandboxedModules = new Map<string, "own" | "package">();

/** The kind of module that has called a function; undefined for the node and its libraries. */
type Caller = "own" | "package" | undefined;

/**
 * True while a sandbox proxy of a built-in reads a member. Only applications have such proxies, so the caller is known
 * without a stack trace.
 */
let isForApplication = false;

function callerOf(called: (...given: never[]) => unknown): Caller {
  if (running !== "present") return undefined;
  return isForApplication ? "own" : sandboxedModules.get(listCallSites(called, 6)[0]?.file ?? "");
}

/** Reads a member of a built-in on behalf of an application, so that members outside the allow-list stay hidden. */
export function readForApplication(object: object, key: PropertyKey, self: unknown): unknown {
  isForApplication = hiddenKeys.has(key);
  try {
    return Reflect.get(object, key, self);
  } finally {
    isForApplication = false;
  }
}

export type Method = (this: unknown, ...given: unknown[]) => unknown;

/** Intercepts the calls of a built-in method in the whole process. The method keeps its name, and still looks native. */
export function intercept(
  object: object,
  name: string,
  handle: (method: Method, self: unknown, given: unknown[], caller: () => Caller) => unknown,
): void {
  const apply = (method: Method, self: unknown, given: unknown[]): unknown => handle(method, self, given, caller);
  const caller = (): Caller => callerOf(apply);
  Object.defineProperty(object, name, { value: new Proxy(Reflect.get(object, name) as Method, { apply }) });
}

const { getOwnPropertyDescriptor } = Reflect;
/** Keys that are hidden on some object, and the getters that hide them. */
const hiddenKeys = new Set<unknown>();
const hidingGetters = new Set<unknown>();

function isHidden(object: unknown, key: unknown): boolean {
  return (
    hiddenKeys.has(key) && hidingGetters.has(getOwnPropertyDescriptor(Object(object) as object, key as string)?.get)
  );
}

/** Implements the `in` operator for applications, treating hidden members as absent. */
export function has(key: unknown, object: object): boolean {
  const isThere = (key as string) in object;
  if (!isThere || !hiddenKeys.has(key)) return isThere;
  for (let each: object | null = object; each !== null; each = Reflect.getPrototypeOf(each))
    if (getOwnPropertyDescriptor(each, key as string) !== undefined && !isHidden(each, key)) return true;
  return false;
}

function hide(object: object, key: string | symbol): void {
  const original = getOwnPropertyDescriptor(object, key) as PropertyDescriptor;
  /** The polyfill that the application has assigned to the hidden member. */
  let polyfill: unknown;
  function get(this: unknown): unknown {
    if (callerOf(get) !== undefined) return polyfill;
    return original.get === undefined ? original.value : original.get.call(this);
  }
  function set(this: object, value: unknown): void {
    if (getOwnPropertyDescriptor(this, key)?.get !== get) {
      Reflect.defineProperty(this, key, { value, writable: true, enumerable: true, configurable: true });
    } else if (callerOf(set) === undefined) {
      original.value = value;
    } else {
      polyfill = value;
      hidingGetters.delete(get);
    }
  }
  hiddenKeys.add(key);
  hidingGetters.add(get);
  Reflect.defineProperty(object, key, { get, set, enumerable: false });
}

/**
 * Hides the unlisted members of built-ins in the whole process. Call it once, before the first module of an application
 * is loaded.
 */
export function hideUnlisted(): void {
  for (const builtIn of builtIns()) for (const key of unlistedKeys(builtIn)) hide(builtIn.object, key);
  const conceals = (object: unknown, key: unknown, caller: () => Caller): boolean =>
    running === "present" && isHidden(object, key) && caller() !== undefined;
  const answer = (object: object, name: string, ifHidden: unknown): void =>
    intercept(object, name, (method, self, given, caller) => {
      const found = Reflect.apply(method, self, given);
      const isConcealed =
        object === Object.prototype ? conceals(self, given[0], caller) : conceals(given[0], given[1], caller);
      return isConcealed ? ifHidden : found;
    });
  answer(Object, "hasOwn", false);
  answer(Object.prototype, "hasOwnProperty", false);
  answer(Object.prototype, "__lookupGetter__", undefined);
  answer(Object.prototype, "__lookupSetter__", undefined);
  answer(Object, "getOwnPropertyDescriptor", undefined);
  answer(Reflect, "getOwnPropertyDescriptor", undefined);
  const listing = [
    [Object, "getOwnPropertyNames"],
    [Object, "getOwnPropertySymbols"],
    [Reflect, "ownKeys"],
  ] as const;
  for (const [object, name] of listing) {
    intercept(object, name, (method, _, [of], caller) => {
      const keys = method(of) as unknown[];
      return running === "present" ? keys.filter((key) => !conceals(of, key, caller)) : keys;
    });
  }
  intercept(Object, "getOwnPropertyDescriptors", (method, _, [of], caller) => {
    const descriptors = method(of) as object;
    if (running === "present")
      for (const key of hiddenKeys) if (conceals(of, key, caller)) Reflect.deleteProperty(descriptors, key as string);
    return descriptors;
  });
  intercept(Reflect, "has", (method, _, [object, key], caller) =>
    hiddenKeys.has(key) && caller() !== undefined ? has(key, object as object) : method(object, key),
  );
}
