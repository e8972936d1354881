/**
 * Converts history versions to the current application version's format on read. Stored versions never change, so that
 * their proofs stay valid.
 */
import type { StateView } from "../../../chain/execution/application.ts";
import { toCountKey } from "../indexes.ts";
import { findNonJson } from "../json.ts";
import { decodeKey } from "../key.ts";
import { toHistoryName, type Version, type EntryVersions } from "./entryVersions.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";

type Converter = (value: unknown, key: unknown) => unknown;
export type Converters = Readonly<Record<string, Converter | undefined>>;

/** An upgrade that may change the form of a collection's values. */
export interface FormChange {
  readonly version: number;
  /** Converts one value; undefined if the migration is a generator. */
  readonly convert: Converter | undefined;
}

/** The changes of each versioned collection, oldest first. */
export type FormChangesByCollection = ReadonlyMap<string, readonly FormChange[]>;

/**
 * Appends an upgrade's converters to those of each versioned collection.
 * @param versioned the collections that had a history before it
 */
export function appendFormChanges(
  forms: FormChangesByCollection,
  versioned: readonly string[],
  { version, converters, isGenerator }: { version: number; converters: Converters; isGenerator: boolean },
): FormChangesByCollection {
  const extended = new Map(forms);
  for (const name of versioned) {
    const convert = Object.hasOwn(converters, name) ? converters[name] : undefined;
    if (convert !== undefined || isGenerator) extended.set(name, [...(forms.get(name) ?? []), { version, convert }]);
  }
  return extended;
}

/** Returns the state key which marks that a version's migration generator has not changed a collection. */
export function toUnchangedMarkerKey(collection: string, version: number): string {
  return toCountKey(toHistoryName(collection), "spared", `${version}`);
}

/** The value of a version in the present form, or the reason why there is none. Both are absent if the form is the same. */
export interface Conversion {
  readonly converted?: { readonly applicationVersion: number; readonly value: unknown };
  readonly unconverted?: string;
}

/**
 * Passes a value through the converters of all later versions. The failure texts can appear in receipts, so they must
 * not change.
 */
export function convertVersion(
  state: StateView,
  versions: EntryVersions,
  stored: Version,
  changes: readonly FormChange[],
): Conversion {
  let { applicationVersion = 1 } = stored;
  if (stored.deleted || applicationVersion >= (changes.at(-1)?.version ?? 0)) return {};
  const original = JSON.stringify(stored.value);
  let text = original;
  for (const { version, convert } of changes) {
    if (version <= applicationVersion) continue;
    if (convert !== undefined) {
      const next = tryConvert(convert, text, versions.key);
      if (next === undefined)
        return createFailedConversion(`the converter of version ${version} fails on it`, versions);
      text = next;
    } else if (
      !state.get(toUnchangedMarkerKey(versions.collection, version)) &&
      !survivedUpgrade(versions, stored, version)
    )
      return createFailedConversion(`version ${version} migrates with a generator`, versions);
    applicationVersion = version;
  }
  return text === original ? {} : { converted: { applicationVersion, value: JSON.parse(text) as unknown } };
}

function createFailedConversion(cause: string, { collection }: EntryVersions): Conversion {
  return { unconverted: `${cause}; give its nextVersion the option { history: { ${collection}: (old) => ... } }` };
}

function tryConvert(convert: Converter, text: string, key: string): string | undefined {
  try {
    const read = (): unknown => JSON.parse(text);
    const value = callWithFixedClock(convert, read(), decodeKey(key), read);
    return findNonJson(value) === undefined ? JSON.stringify(value) : undefined;
  } catch {
    return undefined;
  }
}

/** Whether a value remained current after the migration to a version, and so is valid in that version's format. */
function survivedUpgrade(versions: EntryVersions, { number }: Version, upgrade: number): boolean {
  if (number === versions.count()) return true;
  const { applicationVersion = 1, transaction } = versions.get(number + 1);
  return applicationVersion > upgrade || (applicationVersion === upgrade && transaction !== undefined);
}
