/**
 * Finds inherited operations, guards and queries that use a field or index which a later version has removed. The
 * compiler misses these, because it checks them against their own version. So migrations and handlers run on stubs that
 * record accesses. Uses in branches that the stubs do not reach are only suspected.
 */
import type { Lineage } from "./definition/description.ts";
import { getIndexDefinitions } from "./parts.ts";
import { toJsonSchema } from "./schema.ts";

export interface RemovedFieldUse {
  /** The kind and name of the handler, such as "query lightest". */
  readonly call: string;
  readonly collection: string;
  readonly kind: "field" | "index";
  readonly name: string;
  /** The application version that has removed the field or index. */
  readonly version: number;
  /**
   * True if a trial run on stubs made the access. False if it is only suspected: the handler's source mentions the
   * name, or no trial run that reads the collection completes.
   */
  readonly isSeen: boolean;
}

type RemovedField = Omit<RemovedFieldUse, "call" | "isSeen">;
type Handler = Lineage["calls"][number];

/** Number of stub accesses after which a handler's trial run is aborted, because a loop over a stub may never end. */
const STUB_ACCESSES_MAX = 10_000;

/** @param limited runs code of the application, and throws if that takes too long */
export function findRemovedFieldUses(newest: Lineage, limited: (run: () => void) => void): RemovedFieldUse[] {
  const attempt = (run: () => void): void => {
    stubAccesses = 0;
    try {
      limited(run);
    } catch {
      // Most code eventually throws on stubs. The accesses until then still count.
    }
  };
  const found: RemovedFieldUse[] = [];
  for (let next = newest, before = next.previous; before !== undefined; next = before, before = next.previous) {
    const earlier = before.calls;
    const inherited = newest.calls.filter(({ run }) => earlier.some((each) => each.run === run));
    for (const removed of inherited.length === 0 ? [] : listRemovedFields(next, before, newest, attempt)) {
      for (const handler of inherited) {
        const { isSeen, isCutShort } = probeHandlerForRemovedField(removed, handler, attempt);
        if (isSeen || isCutShort || isFieldNamedInHandlerSource(removed, handler))
          found.push({ ...removed, call: handler.title, isSeen });
      }
    }
  }
  return found;
}

function listRemovedFields(
  next: Lineage,
  before: Lineage,
  newest: Lineage,
  attempt: (run: () => void) => void,
): RemovedField[] {
  const { version, migrate } = next;
  return Object.keys(before.parts).flatMap((collection): RemovedField[] => {
    if (before.parts[collection] === next.parts[collection]) return [];
    const indexes = Object.keys(getIndexDefinitions(before.parts, collection).indexes).filter((name) =>
      [next, newest].every(({ parts }) => !Object.hasOwn(getIndexDefinitions(parts, collection).indexes, name)),
    );
    // Run the migration twice: the first run discovers the fields that it reads, and the second makes them enumerable
    // for spread copies.
    const read = new Set<string>();
    let written: unknown[] = [];
    for (const _ of [1, 2]) {
      written = [];
      const entry = createRecordStub([...read], (field) => read.add(field));
      const state = createStateStub(
        collection,
        createCollectionStub(entry, true, { set: (value) => written.push(value) }),
        false,
      );
      attempt(() => {
        const steps = migrate?.(state as never);
        while (steps !== undefined && steps.next().done !== true) countStubAccess();
      });
    }
    const objects = written.filter((value) => typeof value === "object" && value !== null && !Array.isArray(value));
    const fields =
      objects.length === 0 ? [] : [...read].filter((name) => objects.every((each) => !(name in Object(each))));
    return [
      ...fields.map((name) => ({ collection, kind: "field", name, version }) as const),
      ...indexes.map((name) => ({ collection, kind: "index", name, version }) as const),
    ];
  });
}

function probeHandlerForRemovedField(
  { collection, kind, name }: RemovedField,
  handler: Handler,
  attempt: (run: () => void) => void,
) {
  let [isSeen, isRead] = [false, false];
  const note = (asked: RemovedField["kind"], used: unknown): void => void (isSeen ||= asked === kind && used === name);
  const { properties = {} } = (toJsonSchema(handler.schema) ?? {}) as { readonly properties?: object };
  const watch = {
    by: (index: unknown) => note("index", index),
    set: (value: unknown) => Object.keys(Object(value) as object).forEach((field) => note("field", field)),
  };
  const entry = () => createRecordStub([], (field) => ((isRead = true), note("field", field)));
  const runs = [
    (input: never, state: never) => handler.run(input, state, ANY_STUB),
    (input: never, state: never) => handler.guard?.admit?.(input, state, ANY_STUB),
    (input: never, state: never) =>
      handler.guard?.run({ name: "", input, sent: input } as never, state, ANY_STUB, () => undefined),
  ];
  const cutShort = runs.filter((run) => {
    let [reads, ends] = [false, false];
    // Probe with entries both present and absent, because most operations first check whether they exist.
    for (const hasEntry of [true, false]) {
      for (const haveOthers of [true, false]) {
        const state = createStateStub(collection, createCollectionStub(entry(), hasEntry, watch), haveOthers);
        isRead = false;
        attempt(() => {
          run(createRecordStub(Object.keys(properties), () => undefined) as never, state as never);
          ends ||= isRead;
        });
        reads ||= isRead;
      }
    }
    return reads && !ends;
  });
  return { isSeen, isCutShort: kind === "field" && cutShort.length > 0 };
}

function isFieldNamedInHandlerSource({ collection, kind, name }: RemovedField, { run }: Handler): boolean {
  const text = String(run);
  const words = new Set(text.match(/["']?[\w$]+/g));
  return words.has(collection) && (kind === "field" ? words.has(name) : words.has(`"${name}`) || words.has(`'${name}`));
}

let stubAccesses = 0;

function countStubAccess(): void {
  if (++stubAccesses > STUB_ACCESSES_MAX) throw new RangeError("the stand-ins are used up");
}

/** A stub for any value. It equals itself, so that a check of an entry's owner against the author passes. */
const ANY_STUB: never = new Proxy(() => undefined, {
  get(_, name) {
    countStubAccess();
    if (name === Symbol.toPrimitive) return () => 1;
    if (name === Symbol.iterator) return () => [ANY_STUB].values();
    return name === "then" ? undefined : ANY_STUB;
  },
  apply: () => ANY_STUB,
  set: () => true,
}) as never;

/** Creates a stub for an object with any fields, of which `listed` can be enumerated. */
function createRecordStub(listed: readonly string[], onRead: (field: string) => unknown): object {
  const deleted = new Set<string | symbol>();
  return new Proxy(Object.fromEntries(listed.map((field) => [field, ANY_STUB])), {
    get(target, field) {
      countStubAccess();
      if (typeof field === "symbol" || field === "toJSON" || field === "then" || deleted.has(field)) return undefined;
      onRead(field);
      return Object.hasOwn(target, field) ? target[field] : ANY_STUB;
    },
    deleteProperty: (target, field) => deleted.add(field) && Reflect.deleteProperty(target, field),
  });
}

interface StubListeners {
  readonly by?: (index: unknown) => unknown;
  readonly set?: (value: unknown) => unknown;
}

function createCollectionStub(entry: object, hasEntry: boolean, watch: StubListeners = {}): object {
  const one = <T>(value: T) => (countStubAccess(), hasEntry ? [value] : []).values();
  // The stub is callable, so that it serves as an event and as a collection.
  const collection = Object.assign(() => undefined, {
    get: () => one(entry).next().value,
    has: () => one(entry).next().done !== true,
    count: () => Number(hasEntry),
    entries: () => one([ANY_STUB, entry]),
    keys: () => one(ANY_STUB),
    values: () => one(entry),
    asOf: () => one(entry).next().value,
    history: () => one({ number: 1, height: 1, value: entry }),
    by: (index: unknown): object => (watch.by?.(index), collection),
    set: (_: unknown, value: unknown) => void watch.set?.(value),
    delete: () => undefined,
  });
  return collection;
}

function createStateStub(name: string, own: object, haveOthers: boolean): object {
  return new Proxy({}, { get: (_, part) => (part === name ? own : createCollectionStub(ANY_STUB, haveOthers)) });
}
