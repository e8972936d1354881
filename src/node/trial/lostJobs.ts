/** Finds the running and failed jobs whose place or total does not survive a migration. */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import { type StoredTotal, TOTAL_QUERY } from "../../application/jobs/definition.ts";
import { type JobRecord, readJobRecord } from "../../application/jobs/jobRecords.ts";
import { findJobCollection, listJobRecords } from "../../application/jobs/lostPlaces.ts";
import { decodeJson } from "../../application/json.ts";
import { ask, askAboutEach, type Subject } from "../../storage/entries/entryQueries.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { type Comparison, MESSAGE_CHARACTERS } from "./pendingWorkChecks.ts";
import type { CollectionChange } from "./trialState.ts";
import { changeStart, listValuesOnlyIn, replaceAt } from "./valueVariants.ts";

/** Number of the changed values that are probed in the totals of all jobs with one name. */
const VALUES_MAX = 200;

const answersSchema = z.array(z.object({ total: z.unknown().optional(), error: z.string().optional() }));

/**
 * Adds such jobs to the losses.
 * @param from the version that serves before the upgrade
 * @returns descriptions of what was not checked
 */
export function findLostJobs(comparison: Comparison, from: number, changes: readonly CollectionChange[]): string[] {
  const { proposed, stored, losses, onProgress } = comparison;
  const probedValues = new Map<string, number>();
  const unchecked = new Set<string>();

  const describeLostPlace = (before: JobRecord, after: JobRecord): string | undefined => {
    const collection = findJobCollection(before);
    if (collection === undefined) return undefined;
    const hasDeletions = after.hasLostPlace ?? changes.some(({ name, deleted }) => name === collection && deleted > 0);
    return hasDeletions ? `its place in ${collection}, whose entries the migration moves or deletes` : undefined;
  };

  const describeLostTotal = (record: JobRecord): string | undefined => {
    const { name } = record;
    // The proposal is not to blame for the conversions of earlier versions.
    const inForce = record.version < from ? comparison.loadInForce() : undefined;
    const earlier = inForce && convertTotal(inForce, record);
    if (earlier?.error !== undefined) return undefined;
    const [total, version] = earlier ? [earlier.total, from] : [record.total, record.version];
    if (total === undefined) return undefined;
    const usual = convertTotal(proposed, { name, version, total });
    if (usual?.error !== undefined) return `its total, whose conversion fails: ${usual.error}`;
    if (usual === undefined) return void unchecked.add(name);
    const bytes = utf8(JSON.stringify(total));
    for (const [path, value] of listValuesOnlyIn(total, usual.total)) {
      const count = probedValues.get(name) ?? 0;
      if (count === VALUES_MAX) return void unchecked.add(name);
      probedValues.set(name, count + 1);
      const leavesTrace = [changeStart(value), undefined].some((other) => {
        const variant = decodeJson(replaceAt(bytes, path, () => other));
        return !isDeepStrictEqual(usual, convertTotal(proposed, { name, version, total: variant }));
      });
      if (!leavesTrace) return path.length === 0 ? "its total" : `the field ${path.join(".")} of its total`;
    }
    return undefined;
  };

  for (const before of listJobRecords(stored)) {
    onProgress({ phase: "calls", done: 0, total: 0 });
    const after = readJobRecord(proposed.state, before);
    // The upgrade may cancel a job, and start it again.
    if (after?.height !== before.height || before.hasLostPlace) continue;
    const lost = describeLostPlace(before, after) ?? describeLostTotal(before);
    const text = `the progress of the job ${before.name} ${JSON.stringify(before.id)}: ${lost}`;
    if (lost !== undefined) losses.add("calls", before.name, text.slice(0, MESSAGE_CHARACTERS));
  }
  return Array.from(unchecked, (name) => `whether the jobs ${name} keep all values of their totals`);
}

/** @returns undefined if the code cannot say, such as a file of release 0.8.0 */
function convertTotal(subject: Subject, { name, version, total }: StoredTotal) {
  const onError = (error: unknown) => ({ error: getErrorMessage(error) });
  const askSome = (some: readonly StoredTotal[]) => ask(subject, TOTAL_QUERY, some);
  return askAboutEach([{ name, version, total }], askSome, answersSchema, onError)?.[0];
}
