/** Checks the changes that `upgradeFrom` declares against the collections and jobs of both versions. */
import type { Converters } from "../history/versionConversion.ts";
import { findJob, listJobParts } from "../jobs/definition.ts";
import type { Parts } from "../parts.ts";

type Part = Parts[string];

/** Marks a collection that stays in the state of all later versions, although their code does not declare it. */
export function markRetained<T extends Part>(part: T): T {
  return { ...part, isRetained: true };
}

export function listRemovedCollections(parts: Parts): string[] {
  return Object.entries(parts).flatMap(([name, part]) => ("isRemoved" in part ? name : []));
}

/** Lists the names in the option `loses`. Throws a TypeError if it has another shape. */
export function listDeclaredLosses(loses: object): { readonly kind: string; readonly name: string }[] {
  return Object.entries(loses).flatMap(([kind, names]: [string, unknown]) => {
    if (!Array.isArray(names) || names.some((name) => typeof name !== "string"))
      throw new TypeError('the option loses has lists of names, as in { fields: ["payees.iban"] }');
    return names.map((name: string) => ({ kind, name }));
  });
}

interface ResolvedChanges {
  /** The new version's parts with the retained collections, and with the conversions of the jobs' totals. */
  readonly parts: Parts;
  readonly converters: Converters;
}

/** Throws a TypeError for a change that is missing, or that does not fit its collection or job. */
export function resolveChanges(
  before: Parts,
  declared: Parts,
  changes: Readonly<Record<string, unknown>>,
  hasGenerator: boolean,
): ResolvedChanges {
  const refuse = (name: string, why: string): never => {
    throw new TypeError(`upgradeFrom, ${name}: ${why}`);
  };
  if (typeof changes !== "object")
    refuse("second argument", "it must be an object, such as {}. A generator is the option migrate");
  const parts = { ...declared };
  const converters: Record<string, Converters[string]> = {};
  for (const [name, job] of listJobParts(declared))
    if (job.migrate) refuse(name, "the job's migrate would run in every upgrade. Move it to the second argument");
  for (const [name, part] of Object.entries(before)) {
    if (part.kind !== "collection") continue;
    if ("isRetained" in part) {
      if (Object.hasOwn(declared, name)) refuse(name, "a removed collection keeps its name. Choose another one");
      parts[name] = part;
    } else if (!Object.hasOwn(declared, name)) {
      if (changes[name] !== "removed")
        refuse(
          name,
          `this collection is gone. Write ${name}: "removed", and move the entries that you need with the option migrate`,
        );
      parts[name] = markRetained({ ...part, isRemoved: true });
    } else if (declared[name]?.kind !== "collection") refuse(name, "a collection has this name. Choose another one");
  }
  for (const [name, change] of Object.entries(changes)) {
    if (change === "empty" && !Object.hasOwn(before, name) && Object.hasOwn(declared, name)) continue;
    const job = findJob(before, name) && findJob(declared, name);
    if (job && typeof change === "function") parts[name] = { ...job, migrate: change } as Part;
    else if (before[name]?.kind !== "collection") refuse(name, "the previous version has no such collection");
    else if (!Object.hasOwn(declared, name)) continue;
    else if (hasGenerator) {
      if (change !== "migrated") refuse(name, `convert it in migrate, too, and write ${name}: "migrated"`);
    } else if (typeof change === "function") converters[name] = change as Converters[string];
    else refuse(name, "it needs a function that converts a value, or the option migrate");
  }
  return { parts, converters };
}
