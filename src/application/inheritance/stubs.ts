/** Stubs on which an application's functions run in place of real data, so that their accesses can be observed. */

/** Number of stub accesses after which a run is aborted, because a loop over a stub may never end. */
const STUB_ACCESSES_MAX = 10_000;
let stubAccesses = 0;

/** The name that stands for any member of a list or a record. It is also the text of a stub. */
export const ANY_MEMBER = "\u{FFFC}";

/** The sandbox of trusted code replaces `run`, so that code which it refuses on a stub does not fail the running call. */
export const stubSandbox = { run: (run: () => unknown): unknown => run() };

/** Returns the result of code that gets stubs, or undefined if it throws. */
export function tryOnStubs(run: () => unknown): unknown {
  stubAccesses = 0;
  try {
    return stubSandbox.run(run);
  } catch {
    return undefined;
  }
}

export function countStubAccess(): void {
  if (++stubAccesses > STUB_ACCESSES_MAX) throw new RangeError("the stubs are used up");
}

/** A stub for any value. It equals itself, so that a check of an entry's owner against the author passes. */
export const ANY_STUB: never = new Proxy(() => undefined, {
  get(_, name) {
    countStubAccess();
    if (name === Symbol.toPrimitive) return (hint: string) => (hint === "string" ? ANY_MEMBER : 1);
    if (name === Symbol.iterator) return () => [ANY_STUB].values();
    return name === "then" ? undefined : ANY_STUB;
  },
  apply: () => ANY_STUB,
  set: () => true,
}) as never;

interface StubListeners {
  readonly by?: (index: unknown) => unknown;
  readonly set?: (key: unknown, value: unknown) => unknown;
  readonly delete?: () => unknown;
}

/** @param read returns the collection's only entry, or undefined if it is empty */
export function createCollectionStub(read: () => unknown, listeners: StubListeners = {}): object {
  const one = <T>(value: T) => (countStubAccess(), read() === undefined ? [] : [value]).values();
  // The stub is callable, so that it serves as an event and as a collection.
  const collection = Object.assign(() => undefined, {
    get: () => one(read()).next().value,
    has: () => one(true).next().done !== true,
    count: () => [...one(true)].length,
    entries: () => one([ANY_STUB, read()]),
    keys: () => one(ANY_STUB),
    values: () => one(read()),
    asOf: () => one(read()).next().value,
    history: () => one({ number: 1, height: 1, value: read() }),
    by: (index: unknown): object => (listeners.by?.(index), collection),
    set: (key: unknown, value: unknown) => void listeners.set?.(key, value),
    delete: () => void listeners.delete?.(),
  });
  return collection;
}

/** @param haveOthers whether the other collections have an entry */
export function createStateStub(name: string, own: object, haveOthers: boolean): never {
  const readOther = () => (haveOthers ? ANY_STUB : undefined);
  return new Proxy({}, { get: (_, part) => (part === name ? own : createCollectionStub(readOther)) }) as never;
}
