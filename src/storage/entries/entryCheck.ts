/** Checks every entry of a state against the schemas, indexes and counters of proposed code. */
import { isDeepStrictEqual } from "node:util";
import { fromUtf8 } from "../../../base/bytes.ts";
import type { EntryCheck } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { readStateNumber, toCountKey, toIndexPrefix } from "../../application/indexes.ts";
import { splitCollections } from "../../application/libraryCollections.ts";
import { MisfitList } from "./misfits.ts";
import {
  askIndexValues,
  askSchemaProblems,
  describeMisfit,
  describeSchemaMisfit,
  listEntryKeys,
  listRows,
  type Subject,
  toBatches,
} from "./entryQueries.ts";

/** The name under which a description lists the counters of a collection among its indexes. */
const COUNTERS = "count()";

/** Is told how many entries of a collection are done. */
type OnChecked = (collection: string, done: number) => void;

interface CheckOptions {
  readonly onChecked?: OnChecked;
  /** Whether the result names every misfit, and not only the first few. */
  readonly listsAll?: boolean | undefined;
  /** Whether the chain has run the proposed code before. It then tolerates the fields that later code has added. */
  readonly goesBack?: boolean | undefined;
}

/** Matches the problem of an entry that has a field which its schema lacks. Packed code of every release words it so. */
const SURPLUS_FIELD_PATTERN = /^the schema would drop the stored field /;

/**
 * Checks the state after the upgrade, in memory that does not grow with it.
 * @param loadInForce returns the code in force with the state before the upgrade; undefined if the node lacks that code
 */
export function checkEntries(
  proposed: Subject,
  loadInForce: () => Subject | undefined,
  options: CheckOptions = {},
): EntryCheck {
  return new EntryChecker(proposed, loadInForce, options).run();
}

/** The application's answers for some encoded keys of one collection. */
type AskAbout<T> = (subject: Subject, keys: readonly string[]) => readonly T[] | undefined;

/** A misfit of the entry with an encoded key, and the application's answer from which it follows. */
interface Finding<T> {
  readonly key: string;
  readonly answer: T;
  readonly text: string;
}

class EntryChecker {
  readonly #proposed: Subject;
  readonly #loadInForce: () => Subject | undefined;
  readonly #onChecked: OnChecked;
  readonly #misfits: MisfitList;
  readonly #earlierMisfits: MisfitList;
  /** Undefined unless the chain goes back to earlier code. */
  readonly #newerFields: MisfitList | undefined;
  readonly #unchecked = new Set<string>();

  constructor(
    proposed: Subject,
    loadInForce: () => Subject | undefined,
    { onChecked, listsAll, goesBack }: CheckOptions,
  ) {
    this.#proposed = proposed;
    this.#loadInForce = loadInForce;
    this.#onChecked = onChecked ?? (() => undefined);
    this.#misfits = new MisfitList(listsAll);
    this.#earlierMisfits = new MisfitList(listsAll);
    this.#newerFields = goesBack ? new MisfitList(listsAll) : undefined;
  }

  run(): EntryCheck {
    const { application, context } = this.#proposed;
    const {
      collections,
      removed = [],
      valueSchemas = {},
      indexes = [],
      versioned = [],
    } = application.describe?.(context.version) ?? {};
    if (collections === undefined) this.#unchecked.add("all entries, because the code describes no collections");
    const checked: EntryCheck["collections"][number][] = [];
    const withoutSchema: string[] = [];
    const ofLibraries = [...splitCollections(collections ?? []).internal, ...versioned.map(toHistoryName)];
    for (const name of new Set(collections).difference(new Set(removed))) {
      const hasSchema = Object.hasOwn(valueSchemas, name);
      const own = indexes.flatMap((each) => (each.startsWith(`${name}.`) ? each.slice(name.length + 1) : []));
      if (!hasSchema && !ofLibraries.includes(name) && this.#hasEntries(name)) withoutSchema.push(name);
      if (hasSchema || own.length > 0) checked.push(this.#checkCollection(name, hasSchema, own));
    }
    if (collections !== undefined) this.#findAbandonedCollections(collections);
    return {
      collections: checked,
      withoutSchema,
      unchecked: [...this.#unchecked],
      misfits: this.#misfits.found,
      earlierMisfits: this.#earlierMisfits.found,
      ...(this.#newerFields?.found.count && { newerFields: this.#newerFields.found }),
    };
  }

  /** Finds the collections whose entries no code would reach, as after a renaming. */
  #findAbandonedCollections(declared: readonly string[]): void {
    const inForce = this.#loadInForce();
    for (const name of inForce?.application.describe?.(inForce.context.version).collections ?? [])
      if (!declared.includes(name) && this.#hasEntries(name))
        this.#add(`the collection ${name} has entries, but the code does not declare it`, false);
  }

  #hasEntries(collection: string): boolean {
    const prefix = toCollectionPrefix(collection);
    return this.#proposed.state.range(prefix, `${prefix}\xff`, 1).length > 0;
  }

  #checkCollection(name: string, hasSchema: boolean, declared: readonly string[]): EntryCheck["collections"][number] {
    const { state } = this.#proposed;
    const { length } = toCollectionPrefix(name);
    /** The number of stored rows that belong in each index. */
    const rightRows = new Map(
      declared.flatMap((index) => (index === COUNTERS ? [] : [[index, 0] as const])) as [string, number][],
    );
    let entries = 0;
    for (const keys of toBatches(listEntryKeys(state, name).map((key) => key.slice(length)))) {
      hasSchema &&= this.#checkSchema(name, keys);
      for (const [index, count] of rightRows) {
        const found = this.#findIndexRows(name, index, keys);
        if (found === undefined) rightRows.delete(index);
        else rightRows.set(index, count + found);
      }
      this.#onChecked(name, (entries += keys.length));
    }
    const isCounted = declared.includes(COUNTERS);
    if (isCounted && readStateNumber(state, toCountKey(name)) !== entries) this.#noteWrongCount(name, name);
    for (const [index, count] of rightRows) {
      const stored = this.#countIndexRows(name, index, isCounted, () => this.#onChecked(name, entries));
      if (stored > count) this.#findSurplusRows(name, index, () => this.#onChecked(name, entries));
    }
    return { name, entries, schema: hasSchema, indexes: [...rightRows.keys()] };
  }

  /** @returns false if the code does not answer */
  #checkSchema(collection: string, keys: readonly string[]): boolean {
    const prefix = toCollectionPrefix(collection);
    const ask: AskAbout<string | null> = (subject, some) =>
      askSchemaProblems(
        subject,
        some.map((key) => prefix + key),
      );
    const problems = ask(this.#proposed, keys);
    if (problems === undefined) this.#unchecked.add(`the values of ${collection}, because the code does not answer`);
    const findings = keys.flatMap((key, at) => {
      const answer = problems?.[at] ?? null;
      if (answer === null) return [];
      const text = describeSchemaMisfit(prefix + key, answer);
      if (this.#newerFields && SURPLUS_FIELD_PATTERN.test(answer)) this.#newerFields.add(text);
      else return { key, answer, text };
      return [];
    });
    this.#note(collection, findings, ask);
    return problems !== undefined;
  }

  /**
   * Looks up the rows that some entries must have in an index.
   * @returns the number of those that are stored; undefined if the code does not answer
   */
  #findIndexRows(collection: string, index: string, keys: readonly string[]): number | undefined {
    const ask: AskAbout<string[] | null> = (subject, some) => askIndexValues(subject, collection, index, some);
    const answers = ask(this.#proposed, keys);
    if (answers === undefined) {
      this.#unchecked.add(`the indexes of ${collection}, because release 0.5.0 or an earlier one has packed the code`);
      return undefined;
    }
    const [rows, prefix] = [toIndexPrefix(collection, index), toCollectionPrefix(collection)];
    let found = 0;
    const findings = keys.flatMap((key, at) => {
      const answer = answers[at] ?? null;
      const stored = answer?.filter((value) => this.#proposed.state.get(rows + value + key) !== undefined).length;
      found += stored ?? 0;
      if (answer?.length === stored && answer !== null) return [];
      const problem = answer === null ? "makes the function of" : "would be missing under its new value in";
      const text = describeMisfit(prefix + key, `${problem} the index ${index}${answer === null ? " throw" : ""}`);
      return { key, answer, text };
    });
    this.#note(collection, findings, ask);
    return found;
  }

  /** Counts the rows of an index, and compares the counter of each value with them. */
  #countIndexRows(collection: string, index: string, isCounted: boolean, onBatch: () => void): number {
    const { state } = this.#proposed;
    let [count, values, current, run, areCountsRight] = [0, 0, "", 0, true];
    const endRun = (): void => {
      if (isCounted && run > 0)
        areCountsRight &&= readStateNumber(state, toCountKey(collection, index, current)) === run;
    };
    for (const batch of toBatches(this.#listIndexRows(collection, index))) {
      for (const { value } of batch) {
        if (value !== current) {
          endRun();
          [current, run, values] = [value, 0, values + 1];
        }
        run++;
      }
      count += batch.length;
      onBatch();
    }
    endRun();
    const countCounters = () => listRows(state, toCountKey(collection, index)).reduce((sum) => sum + 1, 0);
    if (isCounted && (!areCountsRight || countCounters() !== values))
      this.#noteWrongCount(collection, `the index ${index} of ${collection}`);
    return count;
  }

  /** Names the entries that an index lists under a value which its function does not give. */
  #findSurplusRows(collection: string, index: string, onBatch: () => void): void {
    const ask: AskAbout<string[] | null> = (subject, some) => askIndexValues(subject, collection, index, some);
    const [rows, prefix] = [toIndexPrefix(collection, index), toCollectionPrefix(collection)];
    for (const batch of toBatches(this.#listIndexRows(collection, index))) {
      const answers = ask(
        this.#proposed,
        batch.map(({ key }) => key),
      );
      const findings = batch.flatMap(({ key, value }, at) => {
        const answer = answers?.[at] ?? null;
        // An entry that lacks a row, or whose function throws, is named already.
        const isNamed = answer?.every((each) => this.#proposed.state.get(rows + each + key) !== undefined) !== true;
        if (isNamed || answer?.includes(value) === true) return [];
        return {
          key,
          answer,
          text: describeMisfit(prefix + key, `would stay under an old value in the index ${index}`),
        };
      });
      this.#note(collection, findings, ask);
      onBatch();
    }
  }

  /** Yields the encoded value and the entry's encoded key of each row of an index. */
  #listIndexRows(collection: string, index: string): Iterable<{ readonly value: string; readonly key: string }> {
    const prefix = toIndexPrefix(collection, index);
    return listRows(this.#proposed.state, prefix).map((row) => {
      const end = prefix.length + Number(fromUtf8(row.value));
      return { value: row.key.slice(prefix.length, end), key: row.key.slice(end) };
    });
  }

  /** Records misfits. One is not the proposal's fault if its entry is unchanged, and the code in force answers alike. */
  #note<T>(collection: string, findings: readonly Finding<T>[], ask: AskAbout<T>): void {
    if (findings.length === 0) return;
    const inForce = this.#loadInForce();
    const answers =
      inForce &&
      ask(
        inForce,
        findings.map(({ key }) => key),
      );
    for (const [at, { key, answer, text }] of findings.entries()) {
      const read = (subject: Subject | undefined) => {
        const value = subject?.state.get(toCollectionPrefix(collection) + key);
        return value && fromUtf8(value);
      };
      // Code up to release 0.7.0 names only the first fault of an entry, which later code may name last.
      const earlier = answers?.[at];
      const endsAlike = typeof answer === "string" && typeof earlier === "string" && answer.endsWith(`; ${earlier}`);
      this.#add(text, (endsAlike || isDeepStrictEqual(earlier, answer)) && read(inForce) === read(this.#proposed));
    }
  }

  #noteWrongCount(collection: string, counted: string): void {
    const inForce = this.#loadInForce();
    const declared = inForce?.application.describe?.(inForce.context.version).indexes;
    this.#add(
      `the counter of ${counted} differs from its entries`,
      declared?.includes(`${collection}.${COUNTERS}`) === true,
    );
  }

  #add(text: string, isEarlier: boolean): void {
    (isEarlier ? this.#earlierMisfits : this.#misfits).add(text);
  }
}
