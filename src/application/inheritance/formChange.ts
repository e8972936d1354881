/**
 * Infers from a migration how it changes the form of a collection's entries, since types do not exist at run time. A
 * first run records the fields that the migration reads. A second run converts a sample that has these fields.
 * Old blocks depend on the result, through `../legacy/formCheck.ts`.
 */
import type { AnyMigration } from "../definition/versionDefinition.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";
import { ANY_MEMBER, ANY_STUB, countStubAccess, createCollectionStub, createStateStub, tryOnStubs } from "./stubs.ts";

export type Fields = Record<string, unknown>;

/** The changes to one object within an entry. */
export interface ObjectChange {
  readonly version: number;
  /** The names that lead from the entry to the object. */
  readonly path: readonly string[];
  /** The fields that the migration reads and leaves out, unless they stay optional. */
  readonly removed: readonly string[];
  /** The fields that the migration sets without reading them. */
  readonly added: readonly string[];
  /** The added fields that are not optional. */
  readonly demanded: readonly string[];
  /** Whether the migration moves all fields that it does not name into an added object. */
  readonly movesRest: boolean;
  /** Whether the object takes the place of a value without fields, such as a number. */
  readonly isNew: boolean;
}

/** The migration of a collection that a version declares again. */
export class CollectionMigration {
  readonly collection: string;
  readonly version: number;
  readonly #optionalFields: readonly string[];
  readonly #migration: AnyMigration;
  #changes: readonly ObjectChange[] | undefined;

  constructor(collection: string, version: number, migration: AnyMigration, optionalFields: readonly string[] = []) {
    this.collection = collection;
    this.version = version;
    this.#migration = migration;
    this.#optionalFields = optionalFields;
  }

  listChanges(): readonly ObjectChange[] {
    if (this.#changes) return this.#changes;
    const reads: Reads = { fields: new Map() };
    const changes: ObjectChange[] = [];
    tryOnStubs(() => this.convert(createRecorder(reads, {}), ANY_STUB, true));
    tryOnStubs(() => this.#compare(reads, this.convert(createSample(reads), ANY_STUB, true), [], changes));
    return (this.#changes = changes);
  }

  /** @param haveOthers whether a generator finds an entry in the other collections */
  convert(entry: unknown, key: unknown, haveOthers = false): unknown {
    const migration = this.#migration;
    if (typeof migration !== "function") return callWithFixedClock(migration[this.collection] as never, entry, key);
    let stored = entry;
    let moved: unknown;
    const own = createCollectionStub(() => stored, {
      set: (to, value) => (to === ANY_STUB ? (stored = value) : (moved = value)),
      delete: () => (stored = undefined),
    });
    const steps = migration(createStateStub(this.collection, own, haveOthers));
    while (steps.next().done !== true) countStubAccess();
    return stored ?? moved;
  }

  #compare({ fields, isList = false }: Reads, result: unknown, path: string[], changes: ObjectChange[]): void {
    if (isList && Array.isArray(result))
      this.#compare(fields.get(ANY_MEMBER) as Reads, result[0], [...path, ANY_MEMBER], changes);
    if (isList || !isObject(result) || Array.isArray(result)) return;
    const removed: string[] = [];
    const isChecked = (name: string): boolean =>
      !name.includes(ANY_MEMBER) && !this.#optionalFields.includes(formatField(this.collection, [...path, name]));
    fields.forEach((field, name) => {
      if (name in result) this.#compare(field, result[name], [...path, name], changes);
      else if (isChecked(name)) removed.push(name);
    });
    const added = Object.keys(result).filter(
      (name) => !fields.has(name) && !name.includes(ANY_MEMBER) && result[name] !== undefined,
    );
    const movesRest =
      fields.has(ANY_MEMBER) && !(ANY_MEMBER in result) && added.some((name) => hasField(result[name], ANY_MEMBER));
    if (removed.length + added.length > 0)
      changes.push({
        version: this.version,
        path,
        removed,
        added,
        demanded: added.filter(isChecked),
        movesRest,
        isNew: fields.size === 0,
      });
  }
}

export function formatField(collection: string, path: readonly string[]): string {
  return [collection, ...path].join(".").replaceAll(ANY_MEMBER, "*");
}

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

export function hasField(value: unknown, name: string): boolean {
  return isObject(value) && Object.hasOwn(value, name) && value[name] !== undefined;
}

/** The fields of a value that a migration has read. */
interface Reads {
  readonly fields: Map<string, Reads>;
  isList?: boolean;
}

/** @param target a function if the value may turn out to be a method */
function createRecorder(reads: Reads, target: object): unknown {
  const { fields } = reads;
  const readElements = (): unknown[] => ((reads.isList = true), [readField(ANY_MEMBER)]);
  const readField = (name: string): unknown => {
    if (!fields.has(name)) fields.set(name, { fields: new Map() });
    return createRecorder(fields.get(name) as Reads, (...given: unknown[]): unknown => {
      fields.delete(name);
      const method: unknown = typeof given[0] === "function" && Reflect.get([], name);
      return typeof method === "function" ? method.apply(readElements(), given) : ANY_STUB;
    });
  };
  return new Proxy(target, {
    get(_, name) {
      countStubAccess();
      if (name === Symbol.iterator) return () => readElements().values();
      return typeof name === "symbol" ? ANY_STUB[name] : readField(name);
    },
    set: () => true,
    deleteProperty: (_, name) => (readField(String(name)), true),
    ownKeys: () => [ANY_MEMBER],
    getOwnPropertyDescriptor: (_, name) => (name === ANY_MEMBER ? { enumerable: true, configurable: true } : undefined),
  });
}

function createSample({ fields, isList = false }: Reads): unknown {
  if (isList) return [createSample(fields.get(ANY_MEMBER) as Reads)];
  // A value of which only the length is read is a text or a list, whose methods an object would lack.
  if (fields.size === Number(fields.has("length"))) return ANY_STUB;
  const sample: Fields = {};
  fields.forEach((field, name) => (sample[name] = createSample(field)));
  return sample;
}
