/** The internal, type-erased definition of a job. */
import type { Key } from "../key.ts";
import { findNonJsonValue } from "../json.ts";
import type { Parts } from "../parts.ts";
import type { Operation } from "../running/operations.ts";
import type { Schema } from "../schema.ts";
import type { JobRecord } from "./jobRecords.ts";
import type { JobDefinition } from "./types.ts";

export type AnyJobDefinition = JobDefinition<unknown, unknown, unknown, unknown, unknown, Key, Key> & {
  readonly migrate?: (total: unknown) => unknown;
};

export interface DefinedJob extends AnyJobDefinition, Operation {
  readonly kind: "job";
  /** The application version that has defined the job. */
  readonly owner: { readonly version: number };
  /** Finds the earlier version's job of the same name. The lookup is lazy, because `after` may be called later. */
  readonly findEarlier: () => DefinedJob | undefined;
}

export function defineJob(
  name: string,
  schema: Schema,
  definition: AnyJobDefinition,
  owner: DefinedJob["owner"],
  findEarlier: DefinedJob["findEarlier"],
): DefinedJob {
  const { over, each, done, total } = definition;
  if (typeof over !== "function" || typeof each !== "function")
    throw new TypeError(`job ${name}: it needs the functions over and each`);
  const lost = findNonJsonValue(total);
  if (lost !== undefined) throw new TypeError(`job ${name}: its total${lost}, which JSON cannot represent`);
  // Runs the whole job as one operation. Only the check for uses of removed fields calls this, with stub arguments.
  const run = (input: unknown, state: unknown, context: unknown): void => {
    for (const entry of over(input, state).entries()) each(entry, state, context as never);
    done?.(context, state, context as never);
  };
  return { ...definition, kind: "job", schema, run, owner, findEarlier };
}

export function findJob(parts: Parts, name: string): DefinedJob | undefined {
  return parts[name]?.kind === "job" ? (parts[name] as DefinedJob) : undefined;
}

export function listJobParts(parts: Parts): Map<string, DefinedJob> {
  return new Map(Object.entries(parts).filter((each): each is [string, DefinedJob] => each[1].kind === "job"));
}

/** The query by which the trial of an upgrade converts a list of {@link StoredTotal}. */
export const TOTAL_QUERY = "cairn.totals";

export type StoredTotal = Pick<JobRecord, "name" | "version" | "total">;

export function answerTotalQuery(parts: Parts, stored: StoredTotal): { readonly total: unknown } {
  const job = findJob(parts, stored.name);
  return { total: job ? convertTotal(job, stored) : stored.total };
}

/** Migrates a job's stored running total to the current version of the job. */
export function convertTotal(job: DefinedJob, record: StoredTotal): unknown {
  if (job.owner.version <= record.version) return record.total;
  const earlier = job.findEarlier();
  const total = earlier === undefined ? record.total : convertTotal(earlier, record);
  return job.migrate === undefined ? total : job.migrate(total);
}
