/** Compares the frozen copies and the stored types of a proposed file with the code in force, without running either. */
import { isDeepStrictEqual } from "node:util";
import type { PackedContent } from "../runtime/loading/packedFile.ts";
import { getFrozenVersion, readEvents, readTypes } from "../runtime/packing/reviewLayout.ts";
import { isMembers, type StoredType, UNKNOWN } from "../runtime/packing/storedTypes.ts";
import { diffFrozenCopy } from "./packedDifference.ts";

export interface Mistake {
  /** The text quotes names from the files, which are untrusted. */
  readonly problem: string;
  readonly remedy: string;
}

export interface SourceComparison {
  /** Whether each frozen version of the proposed file is known to equal the chain's code for that version. */
  readonly frozen: readonly { readonly version: number; readonly verified: boolean }[];
  readonly mistakes: readonly Mistake[];
  /** The changes that the stored entries may or may not fit. They quote untrusted names. */
  readonly warnings?: readonly string[];
}

/**
 * Compares by the versions in the two files, because the chain can name a version that does not serve.
 * @param removed the collections that only the code in force has
 * @param serving the version that serves after a failed migration; the later ones have stored nothing
 * @param addedEvents the events that only the proposed code has
 */
export function compareSources(
  current: PackedContent | undefined,
  proposed: PackedContent,
  removed: readonly string[],
  serving = Number.POSITIVE_INFINITY,
  addedEvents: readonly string[] = [],
): SourceComparison {
  const mistakes: Mistake[] = [];
  const warnings: string[] = [];
  const frozen = listFrozenVersions(proposed, proposed.version).map((version) => {
    const differing = current && diffFrozenCopy(current, proposed, version);
    if (current === undefined || differing === undefined) return { version, verified: false };
    const { changed, isCertain } = compareTypes(current, proposed, version);
    const problem = `the frozen copy of version ${version} differs from the code in force, in`;
    const places = changed.map((name) => `the type of ${name}`);
    const remedy = `${version === current.version ? "run cairn freeze on" : "check out"} the sources that are in force and take that copy`;
    if (isCertain && version <= serving)
      mistakes.push({
        problem: `${problem} ${places.join(", ")}`,
        remedy: `Nothing would convert the entries, so ${remedy}, or override with --force`,
      });
    else if (differing.length > 0)
      warnings.push(
        `${problem} ${[...differing, ...places].join(", ")}. If it was frozen after an edit, or lacks a bug fix, ${remedy}`,
      );
    return { version, verified: differing.length === 0 };
  });
  if (current?.version === proposed.version && proposed.version <= serving) {
    const { changed, isCertain } = compareTypes(current, proposed, proposed.version);
    const names = [...new Set([...removed, ...changed])].join(", ");
    if (isCertain)
      mistakes.push({
        problem: `the stored form of ${names} changes within version ${proposed.version}, so nothing converts the entries`,
        remedy:
          "Put your edits aside, run cairn freeze, and bring them back. If all stored entries fit, override with --force",
      });
    else if (names !== "")
      warnings.push(
        `the type of ${names} changes within version ${proposed.version}, and nothing converts the entries. ` +
          "Unless all of them fit, run cairn freeze before this edit",
      );
  }
  const places = current ? listChangedEvents(current, proposed, serving, addedEvents) : [];
  if (places.length > 0)
    mistakes.push({
      problem: `the data of events changes at ${places.join(", ")}, so readers would take the earlier events for the new form`,
      remedy:
        "Give each changed event a new name, or keep its fields and add only optional ones. " +
        "If all readers check applicationVersion, override with --force",
    });
  return { frozen, mistakes, ...(warnings.length > 0 && { warnings }) };
}

function listFrozenVersions({ modules }: PackedContent, below: number): number[] {
  const versions = new Set(modules.map(({ path }) => getFrozenVersion(path)));
  return [...versions].filter((version) => version > 0 && version < below).sort((a, b) => a - b);
}

/** Reads the declarations of the events that the chain may have emitted, as far as the two files list them. */
function readEmittedEvents(current: PackedContent, proposed: PackedContent, serving: number): Map<string, StoredType> {
  const newest = Math.min(current.version, serving);
  const inForce = (current.version === newest ? readEvents(current, 0) : undefined) ?? readEvents(proposed, newest);
  // A name that the version in force has given up still has the events of earlier versions.
  const earlier = listFrozenVersions(proposed, newest).map((version) => readEvents(proposed, version));
  return new Map([...earlier, inForce].flatMap((each) => Object.entries(each ?? {})));
}

/** Whether the proposal keeps a version whose file lists no events. It has none, or release 0.8.0 has packed it. */
function keepsUnlistedVersion(current: PackedContent, proposed: PackedContent, serving: number): boolean {
  return readEvents(current, 0) === undefined && proposed.version <= Math.min(current.version, serving);
}

/** Whether a packed file lists the declaration of an event, in its own version or in a frozen one. */
export function listsEvent(packed: PackedContent, name: string): boolean {
  const versions = [0, ...listFrozenVersions(packed, packed.version)];
  return versions.some((version) => Object.hasOwn(readEvents(packed, version) ?? {}, name));
}

/** Lists the proposed events whose earlier and new types are both known in whole, so that every change shows. */
export function listComparedEvents(current: PackedContent, proposed: PackedContent, serving = Infinity): string[] {
  if (keepsUnlistedVersion(current, proposed, serving)) return [];
  const known = readEmittedEvents(current, proposed, serving);
  return Object.entries(readEvents(proposed, 0) ?? {}).flatMap(([name, declarations]) =>
    isWhole(declarations) && isWhole(known.get(name) ?? UNKNOWN) ? name : [],
  );
}

/** Lists where an event that the chain may have emitted does not fit the proposed type of its name. */
function listChangedEvents(
  current: PackedContent,
  proposed: PackedContent,
  serving: number,
  added: readonly string[],
): string[] {
  const known = readEmittedEvents(current, proposed, serving);
  const isUnlisted = keepsUnlistedVersion(current, proposed, serving);
  const listData = (declarations: StoredType = []): StoredType[] =>
    [declarations].flat().flatMap((each) => (isMembers(each) ? [each["value"] ?? UNKNOWN] : []));
  return Object.entries(readEvents(proposed, 0) ?? {}).flatMap(([name, declarations]) => {
    // Changes before the version in force are not this proposal's.
    if (isUnlisted && !added.includes(name)) return [];
    const [olds, nexts] = [listData(known.get(name)), listData(declarations)];
    // After `nextVersion`, a name can have several declarations, whose order is unknown.
    if (olds.length === 0)
      return (
        nexts.flatMap((a) => nexts.map((b) => findMisfit(a, b, name) && findMisfit(b, a, name))).find(Boolean) ?? []
      );
    const others = nexts.filter((next) => !olds.some((old) => isDeepStrictEqual(old, next)));
    const misfits = others.map((next) => olds.map((old) => findMisfit(old, next, name)));
    return misfits.find((each) => each.every(Boolean))?.[0] ?? [];
  });
}

/** Whether a packed file lists the type of a collection of its own version, without an unknown part. */
export function listsWholeType(packed: PackedContent, collection: string): boolean {
  return isWhole(readTypes(packed, 0)?.[collection] ?? UNKNOWN);
}

function isWhole(type: StoredType): boolean {
  return typeof type === "string" ? type !== UNKNOWN : Object.values(type).every(isWhole);
}

/** Lists where the types of one version differ in two files. `isCertain` means that no entry of a collection fits. */
function compareTypes(current: PackedContent, proposed: PackedContent, version: number) {
  const [before, after] = [current, proposed].map((each) => readTypes(each, each.version === version ? 0 : version));
  const pairs = Object.entries(before ?? {}).map(([name, old]) => ({ name, old, next: after?.[name] ?? UNKNOWN }));
  return {
    changed: pairs.flatMap(({ name, old, next }) => findMisfit(old, next, name) ?? []),
    isCertain: pairs.some(({ old, next }) => !canFit(old, next)),
  };
}

/** Returns the path of a member at which a value of the old type does not fit the new one, or is lost to it. */
function findMisfit(old: StoredType, next: StoredType, path: string): string | undefined {
  if (old === next || old === UNKNOWN || next === UNKNOWN) return undefined;
  if (Array.isArray(old)) return old.map((each) => findMisfit(each, next, path)).find(Boolean);
  if (Array.isArray(next)) {
    const misfits = next.map((each) => findMisfit(old, each, path));
    return misfits.includes(undefined) ? undefined : (misfits.at(-1) ?? path);
  }
  if (!isMembers(old)) return widenLiteral(old) === next ? undefined : path;
  if (!isMembers(next)) return path;
  return Object.keys({ ...old, ...next })
    .map((name) => {
      const [inner, type] = [name.startsWith("[") ? path + name : `${path}.${name}`, next[name]];
      if (type === undefined) return inner;
      if (Object.hasOwn(old, name)) return findMisfit(old[name] as StoredType, type, inner);
      return [type].flat().includes("undefined") ? undefined : inner;
    })
    .find(Boolean);
}

/** Whether some value of the old type fits the new one, apart from an empty list or record. */
function canFit(old: StoredType, next: StoredType): boolean {
  if (old === UNKNOWN || next === UNKNOWN) return true;
  if (Array.isArray(old)) return old.some((each) => canFit(each, next));
  if (Array.isArray(next)) return next.some((each) => canFit(old, each));
  if (!isMembers(old) && !isMembers(next))
    return old === next || widenLiteral(old) === next || widenLiteral(next) === old;
  if (!isMembers(old) || !isMembers(next)) return false;
  if ([old, next].some((each) => "[]" in each || "[key]" in each))
    return Object.entries(next).every(([name, type]) => canFit(old[name] ?? UNKNOWN, type));
  return Object.entries(next).every(([name, type]) => canFit(old[name] ?? "undefined", type));
}

function widenLiteral(type: string): string {
  if (type === "true" || type === "false") return "boolean";
  return type.startsWith('"') ? "string" : /^\d/.test(type) ? "number" : type;
}
