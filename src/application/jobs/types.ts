/** The types with which an author defines a job, and with which operations and queries use it. */
import type { Entries, Range } from "../collection.ts";
import type { Key } from "../key.ts";

/** A job that has not ended. */
export interface JobProgress<Input = unknown, Total = unknown> {
  readonly status: "running" | "failed";
  readonly input: Input;
  /** The accumulated value after the entries processed so far. */
  readonly total: Total;
  /** Number of entries processed so far. */
  readonly entries: number;
  /** Time of the block that has started the job, ms. */
  readonly startedAt: number;
  /**
   * The job's error, whose message ends with the entry's key. Absent if newer failures have evicted it from the state.
   */
  readonly failure?: { readonly code: string; readonly message: string };
}

/** Read-only access to a job's progress, as in a query. Several instances can run at once, under different ids. */
export interface JobView<Input, Total> {
  /** Undefined if the job was never started, is done, or was cancelled. */
  get(id: string): JobProgress<Input, Total> | undefined;
}

/** A job as operations access it: they can also start, cancel and retry it. */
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

/** A job's declaration in an application's definition, with the types of its input and its accumulated total. */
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
  /** Processes one entry. Returns the new total, or nothing if the total was modified in place or is unchanged. */
  readonly each: (
    entry: [key: K, value: V],
    state: State,
    context: Context & JobContext<Input, Total>,
  ) => NoInfer<Total> | void;
  /** Runs once, after the last entry. */
  readonly done?: (total: Total, state: State, context: Context & JobContext<Input, Total>) => void;
}

/**
 * Requires a `migrate` function if a redefined job changes the type of its total, to convert the totals of unfinished
 * jobs.
 */
export type TotalMigration<Part, Total> =
  Part extends JobPart<infer _Input, infer Old>
    ? { readonly migrate?: (total: Old) => Total } & ([Old] extends [Total] ? unknown : { readonly migrate: unknown })
    : unknown;
