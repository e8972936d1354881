/**
 * Fails a call in which inherited code reads or writes a collection's entries in their earlier form, as release 0.6.0
 * does. Its mistakes stay, such as an entry that is no `instanceof Object`, because receipts and states depend on them.
 */
import type { Collection } from "../collection.ts";
import { failTransaction } from "../running/operations.ts";
import {
  type CollectionMigration,
  type Fields,
  formatField,
  hasField,
  isObject,
  type ObjectChange,
} from "../inheritance/formChange.ts";
import { ANY_MEMBER, ANY_STUB, tryOnStubs } from "../inheritance/stubs.ts";

type Method = (...given: unknown[]) => never;

/** Functions that find the entry in an item of each iterating method. */
const ENTRY_IN_ITEM: Readonly<Record<string, (item: never) => unknown>> = {
  values: (item) => item,
  entries: (item) => item[1],
  history: (item) => item["value"],
};

export class FormCheck {
  readonly #title: string;
  readonly #collection: string;
  readonly #migrations: readonly CollectionMigration[];
  #changes: readonly ObjectChange[] | undefined;
  /** The changes that reads can run into, grouped by their object. */
  #watched: readonly (readonly [ObjectChange, ...ObjectChange[]])[] = [];

  /**
   * @param title the kind and name of the inherited code, such as "query lightest"
   * @param migrations those of the collection since that code was defined, oldest first
   */
  constructor(title: string, collection: string, migrations: readonly CollectionMigration[]) {
    this.#title = title;
    this.#collection = collection;
    this.#migrations = migrations;
  }

  /** Returns a checked view of the collection, or of one of its indexes. */
  wrap(entries: object): object {
    return new Proxy(entries, {
      get: (_, name: string) => {
        const member = (entries as Fields)[name];
        if (typeof member !== "function") return member;
        return (...given: unknown[]): unknown => {
          if (name === "set") this.#checkWrite(entries as Collection<unknown>, given[0] as string, given[1]);
          const result = (member as Method).apply(entries, given);
          if (name === "get" || name === "asOf") this.#watch(result);
          else if (name === "findEntry") this.#watch(result?.[1]);
          else if (name === "by") return this.wrap(result);
          else if (Object.hasOwn(ENTRY_IN_ITEM, name)) return this.#watchEach(result, ENTRY_IN_ITEM[name] as never);
          return result;
        };
      },
    });
  }

  #listChanges(): readonly ObjectChange[] {
    if (this.#changes) return this.#changes;
    const changes = this.#migrations.flatMap((each) => each.listChanges());
    const groups = new Map<string, [ObjectChange, ...ObjectChange[]]>();
    for (const change of changes)
      if (change.removed.length > 0 || change.movesRest || change.isNew)
        groups.set(change.path.join(), [change, ...(groups.get(change.path.join()) ?? [])]);
    this.#watched = [...groups.values()];
    return (this.#changes = changes);
  }

  *#watchEach(items: Iterable<never>, findEntry: (item: never) => unknown): IterableIterator<unknown> {
    for (const item of items) {
      this.#watch(findEntry(item));
      yield item;
    }
  }

  /** Makes reads of removed fields fail. The trap is a prototype, so it costs nothing for the fields that exist. */
  #watch(entry: unknown): void {
    if (!isObject(entry) || this.#listChanges().length === 0) return;
    this.#watched.forEach((changes) => {
      const trap = new Proxy(Object.prototype, {
        get: (target, name, object): unknown => {
          if (name in target) return Reflect.get(target, name, object);
          if (name !== "toJSON" && name !== "then") changes.forEach((each) => this.#checkMiss(each, entry, name));
          return undefined;
        },
      });
      someAt(entry, changes[0].path, (each) => {
        if (isObject(each) && !Array.isArray(each)) Object.setPrototypeOf(each, trap);
      });
    });
  }

  #checkMiss(
    { version, path, removed, added, movesRest, isNew }: ObjectChange,
    entry: Fields,
    name: PropertyKey,
  ): void {
    if (name === Symbol.toPrimitive && isNew) this.#fail("computes with", path, `${version} turns into an object`);
    if (typeof name !== "string" || !(removed.includes(name) || (movesRest && !added.includes(name)))) return;
    const restore = (copy: unknown) =>
      someAt(copy, path, (each) => {
        for (const field of [...removed, name]) (Object(each) as Fields)[field] ??= ANY_STUB;
      });
    if (!someAt(this.#convert(entry, ANY_STUB, restore), path, (each) => hasField(each, name)))
      this.#fail("reads", [...path, name], `${version} removes`);
  }

  #checkWrite(entries: Collection<unknown>, key: string, entry: unknown): void {
    this.#listChanges().forEach(({ version, path, removed, demanded }) => {
      // The stored entry has the present form, so whatever the written one shares with it is right.
      const differs = (test: (object: unknown) => boolean): boolean =>
        someAt(entry, path, test) && !someAt(entries.get(key), path, test);
      removed.forEach((name) => {
        const has = (object: unknown): boolean => hasField(object, name);
        if (differs(has) && !someAt(this.#convert(entry, key), path, has))
          this.#fail("writes", [...path, name], `${version} removes`);
      });
      demanded.forEach((name) => {
        const lacks = (object: unknown): boolean => !hasField(object, name);
        if (!differs(lacks)) return;
        const converted = this.#convert(entry, key);
        if (someAt(converted, path, isObject) && !someAt(converted, path, lacks))
          this.#fail("writes an entry without", [...path, name], `${version} adds`);
      });
    });
  }

  /** Passes a copy of an entry through the migrations; undefined if one of them throws. */
  #convert(entry: unknown, key: unknown, edit?: (copy: unknown) => unknown): unknown {
    return tryOnStubs(() => {
      const copy: unknown = JSON.parse(JSON.stringify(entry));
      edit?.(copy);
      return this.#migrations.reduce((value, each) => each.convert(value, key), copy);
    });
  }

  #fail(use: string, path: readonly string[], change: string): never {
    const field = formatField(this.#collection, path);
    const remedy = this.#title === "admit" ? "make it handle both forms" : "define it again in the newest version";
    return failTransaction(
      "OLD_FORM",
      `the inherited ${this.#title} ${use} ${field}, which version ${change}; ${remedy}`,
    );
  }
}

/** Whether a test holds for any of the values to which a path leads. */
function someAt(value: unknown, path: readonly string[], test: (found: unknown) => boolean | void, depth = 0): boolean {
  if (depth === path.length) return value !== undefined && value !== null && test(value) === true;
  if (!isObject(value)) return false;
  const name = path[depth] as string;
  if (name === ANY_MEMBER) return Object.values(value).some((member) => someAt(member, path, test, depth + 1));
  return Object.hasOwn(value, name) && someAt(value[name], path, test, depth + 1);
}
