/**
 * Saves, restores and numbers the states of a graph of objects, so that a search can return to any state of a real
 * engine. It sees private fields only because `run.ts` loads the sources with `$` in place of `#`.
 */

/** The content of one object: its entries if it is a collection, and otherwise its fields. */
interface SavedObject {
  readonly object: object;
  readonly content: readonly unknown[];
}
export type SavedState = readonly SavedObject[];

/** Decides which differences between two states matter. */
export interface Abstraction {
  isIgnored(className: string, field: string): boolean;
  /** Returns what stands for a value of this field, or for an element of it. */
  simplify(value: unknown, field: string): unknown;
}

/** A frozen object stands for a constant: it is not saved, and equals only itself. */
function isMutable(value: unknown): value is object {
  return typeof value === "object" && value !== null && !(value instanceof Uint8Array) && !Object.isFrozen(value);
}

function listContent(object: object): unknown[] {
  if (Array.isArray(object) || object instanceof Set) return [...object];
  const content: unknown[] = [];
  if (object instanceof Map) for (const [key, value] of object) content.push(key, value);
  else for (const key in object) content.push(key, (object as Record<string, unknown>)[key]);
  return content;
}

function setContent({ object, content }: SavedObject): void {
  if (Array.isArray(object)) return void object.splice(0, object.length, ...content);
  if (object instanceof Set || object instanceof Map) {
    if (object.size > 0) object.clear();
    if (object instanceof Set) for (const value of content) object.add(value);
    else for (let i = 0; i < content.length; i += 2) object.set(content[i], content[i + 1]);
    return;
  }
  const fields = object as Record<string, unknown>;
  // Fields are only ever added, so the saved ones come first.
  let index = 1;
  for (const key in fields) {
    fields[key] = content[index];
    index += 2;
  }
}

export class ObjectStates {
  readonly #abstraction: Abstraction;
  readonly #numbers = new Map<unknown, number>();
  readonly #numbersOfBytes = new WeakMap<Uint8Array, number>();
  readonly #numbersOfContents = new Map<string, number>();
  /** Most objects stay the same from one state to the next, so states share their saved contents. */
  readonly #lastSaved = new WeakMap<object, SavedObject>();
  #count = 0;

  constructor(abstraction: Abstraction) {
    this.#abstraction = abstraction;
  }

  save(root: object): SavedState {
    const objects = new Set([root]);
    const state: SavedObject[] = [];
    for (const object of objects) {
      const content = listContent(object);
      for (const value of content) if (isMutable(value)) objects.add(value);
      let saved = this.#lastSaved.get(object);
      if (saved?.content.length !== content.length || saved.content.some((value, i) => value !== content[i]))
        this.#lastSaved.set(object, (saved = { object, content }));
      state.push(saved);
    }
    return state;
  }

  /** Restores the objects in place, because their closures refer to them. */
  restore(state: SavedState): void {
    for (const saved of state) setContent(saved);
  }

  /** Returns a number that two states share only if they are equal, apart from the order in maps and sets. */
  identify(root: object): number {
    return this.#identify(root, "", new Map());
  }

  #identify(given: unknown, field: string, seen: Map<object, number>): number {
    const value = this.#abstraction.simplify(given, field);
    if (value instanceof Uint8Array) return this.#identifyBytes(value);
    if (!isMutable(value)) return this.#intern(this.#numbers, value);
    const known = seen.get(value);
    if (known !== undefined) return known;
    seen.set(value, -1);
    const number = this.#intern(this.#numbersOfContents, this.#describe(value, field, seen));
    seen.set(value, number);
    return number;
  }

  #describe(object: object, field: string, seen: Map<object, number>): string {
    const identify = (value: unknown): number => this.#identify(value, field, seen);
    if (Array.isArray(object)) return `[${object.map(identify).join()}`;
    if (object instanceof Set)
      return `<${Array.from(object, identify)
        .sort((a, b) => a - b)
        .join()}`;
    if (object instanceof Map)
      return `(${Array.from(object, ([key, value]) => `${identify(key)}:${identify(value)}`)
        .sort()
        .join()}`;
    const { name } = object.constructor;
    const parts: number[] = [];
    for (const key in object) {
      const value = (object as Record<string, unknown>)[key];
      if (value === undefined || typeof value === "function" || this.#abstraction.isIgnored(name, key)) continue;
      parts.push(this.#intern(this.#numbers, key), this.#identify(value, key, seen));
    }
    return parts.join();
  }

  #identifyBytes(bytes: Uint8Array): number {
    let number = this.#numbersOfBytes.get(bytes);
    if (number === undefined) {
      number = this.#intern(this.#numbersOfContents, `"${Buffer.from(bytes).toString("latin1")}`);
      this.#numbersOfBytes.set(bytes, number);
    }
    return number;
  }

  #intern<Key>(numbers: Map<Key, number>, key: Key): number {
    let number = numbers.get(key);
    if (number === undefined) numbers.set(key, (number = this.#count++));
    return number;
  }
}
