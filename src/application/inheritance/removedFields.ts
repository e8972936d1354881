/**
 * Lets `cairn pack` warn of inherited code that uses a removed field or index in a trial on stubs. The trial misses uses
 * that it does not reach, and cannot tell whether the code expects the field.
 */
import type { Lineage } from "../definition/description.ts";
import { getIndexDefinitions } from "../parts.ts";
import { toJsonSchema } from "../schema.ts";
import { type CrossedConversion, listCrossedConversions } from "./convertedForms.ts";
import { CollectionMigration, type ObjectChange } from "./formChange.ts";
import { ANY_STUB, countStubAccess, createCollectionStub, createStateStub, tryOnStubs } from "./stubs.ts";

export interface RemovedFieldUse {
  /** The kind and name of the handler, such as "query lightest". */
  readonly call: string;
  readonly collection: string;
  readonly kind: "field" | "index";
  readonly name: string;
  /** The application version that has removed the field or index. */
  readonly version: number;
}

type RemovedField = Omit<RemovedFieldUse, "call">;
type Attempt = (run: () => void) => void;

export interface InheritanceReport {
  readonly conversions: readonly CrossedConversion[];
  readonly uses: readonly RemovedFieldUse[];
}

/** Tries the inherited code of an exported application. */
export function tryInheritedCode(exported: unknown, limited: Attempt): InheritanceReport {
  const { lineage } = exported as { readonly lineage?: Lineage };
  if (lineage === undefined) return { conversions: [], uses: [] };
  return { conversions: listCrossedConversions(lineage, limited), uses: findRemovedFieldUses(lineage, limited) };
}

/** @param limited runs code of the application, and throws if that takes too long */
export function findRemovedFieldUses(newest: Lineage, limited: Attempt): RemovedFieldUse[] {
  const attempt: Attempt = (run) => void tryOnStubs(() => limited(run));
  const found: RemovedFieldUse[] = [];
  const addedLater = new Set<string>();
  for (let next = newest, before = next.previous; before !== undefined; next = before, before = next.previous) {
    const earlier = before.calls;
    const inherited = newest.calls.filter(({ run }) => earlier.some((each) => each.run === run));
    if (inherited.length === 0) continue;
    const fields = listRemovedFields(next, addedLater, attempt);
    for (const removed of [...fields, ...listRemovedIndexes(next, before, newest)])
      for (const handler of inherited)
        if (isUsedInTrial(removed, handler, attempt)) found.push({ ...removed, call: handler.title });
  }
  return found;
}

/** @param addedLater the fields that later versions add, which this function extends by those of `next` */
function listRemovedFields(next: Lineage, addedLater: Set<string>, attempt: Attempt): RemovedField[] {
  const { version, inherited: { migrated = [], migration = {} } = {} } = next;
  return migrated.flatMap((collection) => {
    let changes: readonly ObjectChange[] = [];
    attempt(() => (changes = new CollectionMigration(collection, version, migration).listChanges()));
    const { removed = [], added = [] } = changes.find(({ path }) => path.length === 0) ?? {};
    for (const name of added) addedLater.add(`${collection}.${name}`);
    return removed
      .filter((name) => !addedLater.has(`${collection}.${name}`))
      .map((name) => ({ collection, kind: "field", name, version }));
  });
}

function listRemovedIndexes(next: Lineage, before: Lineage, newest: Lineage): RemovedField[] {
  return Object.keys(before.parts).flatMap((collection) => {
    const listIndexes = ({ parts }: Lineage) => Object.keys(getIndexDefinitions(parts, collection).indexes);
    const kept = [next, newest].flatMap(listIndexes);
    return listIndexes(before)
      .filter((name) => !kept.includes(name))
      .map((name) => ({ collection, kind: "index", name, version: next.version }));
  });
}

function isUsedInTrial(removed: RemovedField, handler: Lineage["calls"][number], attempt: Attempt): boolean {
  let isUsed = false;
  const note = (kind: RemovedField["kind"], name: unknown): void =>
    void (isUsed ||= kind === removed.kind && name === removed.name);
  const { properties = {} } = (toJsonSchema(handler.schema) ?? {}) as { readonly properties?: object };
  const listeners = {
    by: (index: unknown) => note("index", index),
    set: (_: unknown, value: unknown) => Object.keys(Object(value) as object).forEach((field) => note("field", field)),
  };
  const runs = [
    (input: never, state: never) => handler.run(input, state, ANY_STUB),
    (input: never, state: never) => handler.guard?.admit?.(input, state, ANY_STUB),
    (input: never, state: never) =>
      handler.guard?.run({ name: "", input, sent: input } as never, state, ANY_STUB, () => undefined),
  ];
  // Entries are both present and absent in the trials, because most operations first check whether they exist.
  for (const run of runs)
    for (const hasEntry of [true, false])
      for (const haveOthers of [true, false]) {
        const entry = hasEntry ? createRecordStub([], (field) => note("field", field)) : undefined;
        const own = createCollectionStub(() => entry, listeners);
        const input = createRecordStub(Object.keys(properties), () => undefined);
        attempt(() => run(input as never, createStateStub(removed.collection, own, haveOthers)));
      }
  return isUsed;
}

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
