/** Asks an application what its schemas and index functions make of stored entries. Its answers are untrusted. */
import { z } from "zod";
import type { Application, QueryContext, StateView } from "../../../chain/execution/application.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { SCHEMA_QUERY } from "../../application/entrySchemas.ts";
import { isEntryKey } from "../../application/indexes.ts";
import { INDEX_QUERY } from "../../application/upgrading/indexComparison.ts";
import { formatEntryLabel } from "../../application/upgrading/migrationScans.ts";
import { toPrintable } from "../../system/displayText.ts";
import { getErrorMessage } from "../../system/systemError.ts";

/** Number of entries in one query. Each call of isolated code initializes its schemas anew. */
const BATCH_ENTRIES = 256;
/** Number of rows that are read at a time. Each can have a megabyte. */
const PAGE_ROWS = 32;
const PROBLEM_CHARACTERS = 300;

/** An application with the state about which it is asked. */
export interface Subject {
  readonly application: Application;
  readonly state: StateView;
  readonly context: QueryContext;
}

export function* listRows(state: StateView, prefix: string): Generator<ReturnType<StateView["range"]>[number]> {
  const readPage = (start: string) => state.range(start, `${prefix}\xff`, PAGE_ROWS);
  for (let rows = readPage(prefix); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`)) yield* rows;
}

/** Yields the state keys of a collection's entries. */
export function listEntryKeys(state: StateView, collection: string): IteratorObject<string, undefined> {
  return listRows(state, toCollectionPrefix(collection)).map(({ key }) => key);
}

export function* toBatches<T>(items: Iterable<T>): Generator<T[]> {
  let batch: T[] = [];
  for (const item of items)
    if (batch.push(item) === BATCH_ENTRIES) {
      yield batch;
      batch = [];
    }
  if (batch.length > 0) yield batch;
}

const problemsSchema = z.array(z.string().nullable());
const indexValuesSchema = z.array(z.array(z.string()).nullable());

/** Returns for each state key why its entry does not fit its schema, or null. Undefined if the code lacks the query. */
export function askSchemaProblems(subject: Subject, keys: readonly string[]): (string | null)[] | undefined {
  const onError = (error: unknown): string => `its check fails: ${getErrorMessage(error)}`;
  return askAboutEach(keys, (some) => ask(subject, SCHEMA_QUERY, some), problemsSchema, onError);
}

/**
 * Returns for each entry its encoded values in an index, or null if the function throws. Undefined if the code lacks the
 * query, as that of release 0.5.0 does.
 * @param keys encoded keys, without the collection's prefix
 */
export function askIndexValues(
  subject: Subject,
  collection: string,
  index: string,
  keys: readonly string[],
): (string[] | null)[] | undefined {
  const askSome = (some: readonly string[]) => ask(subject, INDEX_QUERY, { collection, index, keys: some });
  return askAboutEach(keys, askSome, indexValuesSchema, () => null);
}

export function ask({ application, state, context }: Subject, query: string, input: unknown): unknown {
  const answer = application.ask?.(query, input, state, context);
  return answer?.ok === true ? answer.value : undefined;
}

/** Halves a batch that exceeds a limit of one call, until the error belongs to a single entry. */
export function askAboutEach<T, K>(
  keys: readonly K[],
  askSome: (keys: readonly K[]) => unknown,
  schema: z.ZodType<T[]>,
  onError: (error: unknown) => T,
): T[] | undefined {
  try {
    const answers = schema.safeParse(askSome(keys)).data;
    return answers?.length === keys.length ? answers : undefined;
  } catch (error) {
    if (error instanceof NodeFault) throw error;
    if (keys.length <= 1) return keys.map(() => onError(error));
    const middle = keys.length >> 1;
    const first = askAboutEach(keys.slice(0, middle), askSome, schema, onError);
    const second = first && askAboutEach(keys.slice(middle), askSome, schema, onError);
    return second && [...first, ...second];
  }
}

/** Names the entry at a state key, and says what is wrong with it. */
export function describeMisfit(key: string, problem: string): string {
  const end = key.indexOf("\0");
  const label = formatEntryLabel(key.slice(0, end), key.slice(end + 1));
  return `${toPrintable(label.slice(0, PROBLEM_CHARACTERS))} ${toPrintable(problem.slice(0, PROBLEM_CHARACTERS))}`;
}

export function describeSchemaMisfit(key: string, problem: string): string {
  return describeMisfit(key, `does not fit its schema: ${problem}`);
}

/** Describes the first entry among some state keys that does not fit its schema; undefined if all fit. */
export function findSchemaMisfit(subject: Subject, keys: Iterable<string>): string | undefined {
  for (const batch of toBatches(Iterator.from(keys).filter(isEntryKey)))
    for (const [at, problem] of askSchemaProblems(subject, batch)?.entries() ?? [])
      if (problem !== null) return describeSchemaMisfit(batch[at] as string, problem);
  return undefined;
}

const collectionsWithSchemas = new WeakMap<Application, readonly string[]>();

/** Lists the collections that have a schema in the newest version of an application. */
export function listCollectionsWithSchemas(application: Application): readonly string[] {
  return collectionsWithSchemas.getOrInsertComputed(application, () =>
    Object.keys(application.describe?.().valueSchemas ?? {}),
  );
}
