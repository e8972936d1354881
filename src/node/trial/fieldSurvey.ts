/** Picks samples of the values that an upgrade changes, and finds the fields of which something is lost. */
import { decodeJson } from "../../application/json.ts";
import { changeEnd, changeStart, listValuesOnlyIn, type Path, replaceAt, type Scalar } from "./valueVariants.ts";

/** Number of the changed fields that are probed in a collection, whose users may choose the names. */
const FIELDS_MAX = 100;
/** Number of the different values that are probed besides the richest, for each field and each way in which it changes. */
const VALUES_MAX = 3;

/** A value that its entry does not have in the same place after the migration. */
export interface Sample<Key> {
  readonly key: Key;
  /** The whole value of the entry before the migration. */
  readonly entry: Uint8Array;
  readonly path: Path;
  readonly value: Scalar;
  /** `dropped` means that the entry gets no other value. */
  readonly fate: "gone with its entry" | "dropped" | "converted";
}

/** Tells whether the upgrade ends differently if an entry has one of some other values. */
export interface ValueProbe<Key> {
  dependsOn(key: Key, variants: readonly Uint8Array[], isExpected: boolean): boolean;
  dependsDirectlyOn(key: Key, variants: readonly Uint8Array[]): boolean;
}

export class FieldSurvey<Key> {
  readonly #fields = new Map<string, Sample<Key>[]>();
  readonly #richest = new Map<string, Sample<Key>>();
  #hasMoreFields = false;

  /**
   * Compares an entry before and after the migration.
   * @param after undefined if the entry is gone
   * @returns the fields and values that are not in their places afterwards
   */
  add(key: Key, entry: Uint8Array, after: unknown): [string, Scalar][] {
    const before = decodeJson(entry);
    const gains = listValuesOnlyIn(after, before).next().done === false;
    const fate = after === undefined ? "gone with its entry" : gains ? "converted" : "dropped";
    const changed: [string, Scalar][] = [];
    for (const [path, value] of listValuesOnlyIn(before, after)) {
      const field = path.map((part) => (typeof part === "number" ? "*" : part)).join(".");
      if (!this.#fields.has(field) && this.#fields.size === FIELDS_MAX) {
        this.#hasMoreFields = true;
        continue;
      }
      const [sample, samples] = [{ key, entry, path, value, fate } as const, this.#fields.getOrInsert(field, [])];
      const alike = samples.filter((each) => each.fate === fate);
      if (alike.length < VALUES_MAX && alike.every((each) => each.value !== value)) samples.push(sample);
      else if (rankRichness(sample) > rankRichness(this.#richest.get(field) ?? (alike[0] as Sample<Key>)))
        this.#richest.set(field, sample);
      changed.push([field, value]);
    }
    return changed;
  }

  /** Lists the changed fields of a collection, each with its name in `loses.fields` and in a sentence. */
  listFields(collection: string): { name: string; what: string; samples: Sample<Key>[] }[] {
    return [...this.#fields].map(([field, samples]) => ({
      name: field === "" ? collection : `${collection}.${field}`,
      what: field === "" ? `the values of ${collection}` : `the field ${field} of ${collection}`,
      samples: samples.concat(this.#richest.get(field) ?? []),
    }));
  }

  listUnchecked(subject: string): string[] {
    return this.#hasMoreFields
      ? [`whether ${subject} loses other fields than the first ${FIELDS_MAX} that change`]
      : [];
  }
}

/**
 * Returns one of a field's samples that is lost, or cut short.
 * @param isExpected whether the loss is declared
 */
export function findLostSample<Key>(
  samples: readonly Sample<Key>[],
  probe: ValueProbe<Key>,
  isExpected: boolean,
): Sample<Key> | undefined {
  return (
    findLostValue(samples, (each) => leavesTrace(each, probe, isExpected)) ??
    samples.find((each) => isCutShort(each, probe))
  );
}

/** Ranks a value by how likely a conversion cuts it short: first by its place in lists, and then by its length. */
function rankRichness({ path, value }: Sample<unknown>): number {
  const place = path.reduce<number>((sum, part) => (typeof part === "number" ? sum + part : sum), 0);
  return place + 1 - 1 / (1 + String(value).replaceAll("0", "").length);
}

/**
 * Returns a value that leaves no trace, if the field is lost. A single such value among others is no loss, because it is
 * the one that remains when all others are ruled out, as in `isGold: kind === "gold"`.
 */
function findLostValue<Key>(
  samples: readonly Sample<Key>[],
  leavesTrace: (sample: Sample<Key>) => boolean,
): Sample<Key> | undefined {
  let first: Sample<Key> | undefined;
  let hasTrace = false;
  for (const sample of samples)
    if (leavesTrace(sample)) hasTrace = true;
    else if ((first ??= sample).value !== sample.value) return first;
  return hasTrace ? undefined : first;
}

/** Whether the migration ends differently with a similar value in the sample's place, or without any. */
function leavesTrace<Key>({ key, entry, path }: Sample<Key>, probe: ValueProbe<Key>, isExpected: boolean): boolean {
  const variants = [changeEnd, changeStart, () => undefined];
  return probe.dependsOn(
    key,
    variants.map((each) => replaceAt(entry, path, each)),
    isExpected,
  );
}

/** Whether the migration reads the start of a value but not its end, or the start of its list but not this element. */
function isCutShort<Key>({ key, entry, path }: Sample<Key>, probe: ValueProbe<Key>): boolean {
  const reads = (place: Path, replace: (old: never) => unknown): boolean =>
    probe.dependsDirectlyOn(key, [replaceAt(entry, place, replace)]);
  if (reads(path, changeEnd)) return false;
  if (reads(path, changeStart)) return true;
  const at = path.findLastIndex((part) => typeof part === "number" && part > 0);
  const readsFrom = (index: number) => reads(path.slice(0, at), (list: unknown[]) => list.slice(0, index));
  return at >= 0 && !readsFrom(path[at] as number) && readsFrom(0);
}
