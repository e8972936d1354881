/**
 * Converts history versions to the current application version's format on read. Stored versions never change, so that
 * their proofs stay valid.
 */
import type { StateView } from "../../../chain/execution/application.ts";
import { toCountKey } from "../indexes.ts";
import { findNonJsonValue } from "../json.ts";
import { decodeKey } from "../key.ts";
import { toHistoryName, type Version, type EntryVersions } from "./entryVersions.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";

type Converter = (value: unknown, key: unknown) => unknown;
export type Converters = Readonly<Record<string, Converter | undefined>>;

/** An application upgrade that may change the format of a collection's values. */
export interface FormChange {
  readonly version: number;
  /** Converts one value to the new format; undefined if a generator function migrates the data instead. */
  readonly convert: Converter | undefined;
}

/** The format changes of each versioned collection by name, oldest first. */
export type FormChangesByCollection = ReadonlyMap<string, readonly FormChange[]>;

/**
 * Appends an upgrade's value converters to the format changes of each versioned collection.
 * @param versioned the collections that had a history before the upgrade
 */
export function appendUpgradeConverters(
  forms: FormChangesByCollection,
  versioned: readonly string[],
  { version, converters, migrated }: { version: number; converters: Converters; migrated: readonly string[] },
): FormChangesByCollection {
  const extended = new Map(forms);
  for (const name of versioned) {
    const convert = Object.hasOwn(converters, name) ? converters[name] : undefined;
    if (convert !== undefined || migrated.includes(name))
      extended.set(name, [...(forms.get(name) ?? []), { version, convert }]);
  }
  return extended;
}

/** Returns the key of the marker that an upgrade's migration function (a generator) left a collection unchanged. */
export function toUnchangedMarkerKey(collection: string, version: number): string {
  return toCountKey(toHistoryName(collection), "spared", `${version}`);
}

/**
 * A historical value in the current format, or the reason why it cannot be converted. Both are absent if the value
 * needs no conversion.
 */
export interface Conversion {
  readonly converted?: { readonly applicationVersion: number; readonly value: unknown };
  readonly unconverted?: string;
}

/**
 * Passes a value through the converters of all later versions. The failure texts can appear in receipts, so they must
 * not change.
 * @param restartedBy the application version that gave the entries new keys, if one did
 */
export function convertVersion(
  state: StateView,
  versions: EntryVersions,
  stored: Version,
  changes: readonly FormChange[],
  restartedBy = 0,
): Conversion {
  let { applicationVersion = 1 } = stored;
  if (!stored.deleted && applicationVersion < restartedBy && !survivedUpgrade(versions, stored, restartedBy))
    return { unconverted: `version ${restartedBy} gave the entries new keys, so this value may be of another entry` };
  if (stored.deleted || applicationVersion >= (changes.at(-1)?.version ?? 0)) return {};
  const original = JSON.stringify(stored.value);
  let text = original;
  for (const { version, convert } of changes) {
    if (version <= applicationVersion) continue;
    if (convert !== undefined) {
      const next = tryConvertValue(convert, text, versions.key);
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

function tryConvertValue(convert: Converter, text: string, key: string): string | undefined {
  try {
    const read = (): unknown => JSON.parse(text);
    const value = callWithFixedClock(convert, read(), decodeKey(key), read);
    return findNonJsonValue(value) === undefined ? JSON.stringify(value) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Whether a history version was still the entry's newest after an upgrade's migration, and so is valid in the upgraded
 * format.
 */
function survivedUpgrade(versions: EntryVersions, { number }: Version, upgrade: number): boolean {
  if (number === versions.count()) return true;
  const { applicationVersion = 1, transaction } = versions.get(number + 1);
  return applicationVersion > upgrade || (applicationVersion === upgrade && transaction !== undefined);
}
