/**
 * Finds the fields that the earlier versions of entries lose on their way through the new converters. The probe reads a
 * version again with another value in its place. If the answer is the same, nothing of the value remains.
 */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { EntryVersions } from "../../application/history/entryVersions.ts";
import { HISTORY_QUERY } from "../../application/history/versionedCollection.ts";
import { decodeJson } from "../../application/json.ts";
import { decodeKey } from "../../application/key.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import { ask, type Subject } from "../../storage/entries/entryQueries.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { FieldSurvey, findLostSample, type ValueProbe } from "./fieldSurvey.ts";
import type { LossList } from "./losses.ts";

const versionSchema = z.object({
  number: z.int(),
  applicationVersion: z.int().optional(),
  value: z.unknown().optional(),
  converted: z.object({ value: z.unknown() }).optional(),
  unconverted: z.string().optional(),
});
const pageSchema = z.object({ versions: z.array(versionSchema) });
export type ReadVersion = z.infer<typeof versionSchema>;

/** Reads the versions of an entry through some code, the newest first. A query that fails gives one with the number 0. */
export function readVersions(subject: Subject, collection: string, key: string, only?: number): ReadVersion[] {
  const all: ReadVersion[] = [];
  const [first, last, range] = only === undefined ? [1, Number.MAX_SAFE_INTEGER - 1, {}] : [only, only, { limit: 1 }];
  try {
    for (let before = last + 1; before > first;) {
      const answer = ask(subject, HISTORY_QUERY, { collection, key: decodeKey(key), before, ...range });
      const versions = pageSchema.safeParse(answer).data?.versions ?? [];
      all.push(...versions);
      before = Math.min(before - 1, versions.at(-1)?.number ?? 0);
    }
  } catch (error) {
    if (error instanceof NodeFault) throw error;
    all.push({ number: 0, unconverted: getErrorMessage(error) });
  }
  return all;
}

/** Returns the value that `asOf` gives for a version; undefined if it gives none. */
function getValue(version: ReadVersion | undefined): unknown {
  return version?.unconverted === undefined ? (version?.converted ?? version)?.value : undefined;
}

interface VersionKey {
  readonly collection: string;
  /** The encoded key of the entry. */
  readonly key: string;
  readonly number: number;
}

export class PastValueSurvey {
  readonly #proposed: Subject;
  readonly #inForce: Subject | undefined;
  readonly #from: number;
  readonly #surveys = new Map<string, FieldSurvey<VersionKey>>();

  /** @param from the application version that serves before the upgrade */
  constructor(proposed: Subject, inForce: Subject | undefined, from: number) {
    this.#proposed = proposed;
    this.#inForce = inForce;
    this.#from = from;
  }

  /** Compares an entry's versions, as the proposed code reads them, with those that the code in force reads. */
  add(collection: string, key: string, versions: readonly ReadVersion[]): void {
    const survey = this.#surveys.getOrInsertComputed(collection, () => new FieldSurvey());
    let earlier: Map<number, ReadVersion> | undefined;
    // A field that an earlier upgrade has dropped is not lost by this one.
    const readInForce = (number: number): unknown => {
      const read = (code: Subject) => readVersions(code, collection, key).map((each) => [each.number, each] as const);
      earlier ??= new Map(this.#inForce && read(this.#inForce));
      return getValue(earlier.get(number));
    };
    for (const { number, applicationVersion = 1, value, converted } of versions) {
      const before = converted && (applicationVersion < this.#from ? readInForce(number) : value);
      if (converted && before !== undefined)
        survey.add({ collection, key, number }, utf8(JSON.stringify(before)), converted.value);
    }
  }

  /** Adds the lost fields to a list. @returns descriptions of what was not checked */
  findLosses(losses: LossList): string[] {
    const unchecked: string[] = [];
    for (const [collection, survey] of this.#surveys) {
      for (const { name, what, samples } of survey.listFields(collection)) {
        const entries = new Map(samples.map(({ key, entry }) => [key, entry]));
        const dependsOn: ValueProbe<VersionKey>["dependsDirectlyOn"] = (key, variants) => {
          const usual = this.#readWith(key, entries.get(key) as Uint8Array);
          return variants.some((variant) => !isDeepStrictEqual(this.#readWith(key, variant), usual));
        };
        const lost = findLostSample(samples, { dependsOn, dependsDirectlyOn: dependsOn }, false)?.key;
        if (lost === undefined) continue;
        const text = `${what} in its history, as in version ${lost.number} of the entry ${JSON.stringify(decodeKey(lost.key))}`;
        if (losses.isDeclared("history", collection)) losses.add("history", collection, text);
        else losses.add("fields", name, text);
      }
      unchecked.push(...survey.listUnchecked(`the history of ${collection}`));
    }
    return unchecked;
  }

  /** Reads a version as if the code in force had stored another value in it. */
  #readWith({ collection, key, number }: VersionKey, value: Uint8Array): unknown {
    const { state: migrated } = this.#proposed;
    const versions = new EntryVersions(migrated, collection, key);
    const version = { ...versions.get(number), applicationVersion: this.#from, value: decodeJson(value) };
    const state: StateView = {
      get: (each) => (each === versions.keyOf(number) ? utf8(JSON.stringify(version)) : migrated.get(each)),
      range: (...bounds) => migrated.range(...bounds),
    };
    const read = () => readVersions({ ...this.#proposed, state }, collection, key, number);
    return getValue(redirectConsole(() => undefined, read)[0]);
  }
}
