/** The types with which an author defines a job, and with which operations and queries use it. */
import type { Entries, Range } from "../collection.ts";
import type { Key } from "../key.ts";

/** A job that has not ended. */
export interface JobProgress<Input = unknown, Total = unknown> {
  readonly status: "running" | "failed";
  readonly input: Input;
  /** The total after the entries that are done. */
  readonly total: Total;
  /** Number of entries that are done. */
  readonly entries: number;
  /** Time of the block that has started the job, ms. */
  readonly startedAt: number;
  /**
   * The job's error, whose message ends with the entry's key. Absent if newer failures have evicted it from the state.
   */
  readonly failure?: { readonly code: string; readonly message: string };
}

/** A job in a query. Several can run at once, under different ids. */
export interface JobView<Input, Total> {
  /** Undefined if the job was never started, is done, or was cancelled. */
  get(id: string): JobProgress<Input, Total> | undefined;
}

/** A job in an operation. */
export interface Job<Input, Total> extends JobView<Input, Total> {
  /**
   * Schedules the job to begin in a later block. Fails with `JOB_EXISTS` if a job with this id is running or has
   * failed.
   */
  start(id: string, input: Input): void;
  /**
   * Ends the job without calling `done`. Changes to processed entries are not undone. @returns whether the job existed
   */
  cancel(id: string): boolean;
  /** Resumes a failed job from the entry at which it failed. @returns whether it had failed */
  retry(id: string): boolean;
}

/** A job among the parts of an application. */
export interface JobPart<Input, Total> {
  readonly kind: "job";
  readonly types?: readonly [Input, Total];
}

/** The fields that a job adds to the context of a scheduled call. */
export interface JobContext<Input, Total> {
  readonly id: string;
  readonly input: Input;
  readonly total: Total;
}

/** Defines which entries a job iterates, and how it processes them. */
export interface JobDefinition<State, Context, Input, Total, V, K extends Key, Bound> {
  /** Returns a collection, or the result of its `by`. */
  readonly over: (input: Input, state: State) => Entries<V, K, Bound>;
  /**
   * Returns the range of keys to iterate. Default: all entries. The union's second type only makes TypeScript infer
   * tuples.
   */
  readonly range?: (input: Input) => NoInfer<Range<K, Bound>> | Range<readonly [never]>;
  /**
   * Initial value of the accumulator that is passed from entry to entry. It must be JSON, because it is stored between
   * blocks.
   */
  readonly total?: Total;
  /** Works on an entry. It returns the new total, or nothing if it has changed the total in place or left it alone. */
  readonly each: (
    entry: [key: K, value: V],
    state: State,
    context: Context & JobContext<Input, Total>,
  ) => NoInfer<Total> | void;
  /** Runs once, after the last entry. */
  readonly done?: (total: Total, state: State, context: Context & JobContext<Input, Total>) => void;
}

/** A job that replaces an inherited one has to convert the totals of unfinished jobs, if their type changes. */
export type TotalMigration<Part, Total> =
  Part extends JobPart<infer _Input, infer Old>
    ? { readonly migrate?: (total: Old) => Total } & ([Old] extends [Total] ? unknown : { readonly migrate: unknown })
    : unknown;
