/** Hands the code of one version on to the next, which `nextVersion` has made. */
import type { AnyMigration, VersionDefinition } from "../definition/versionDefinition.ts";

export function inheritCode(
  earlier: VersionDefinition,
  next: VersionDefinition,
  migration: AnyMigration = {},
  checked: readonly string[] = [],
): void {
  for (const [name, each] of earlier.operations) next.operations.set(name, each);
  for (const [name, each] of earlier.queries) next.queries.set(name, each);
  next.admits = earlier.admits;
  next.inherited = {
    calls: new Set([...next.operations.values(), ...next.queries.values()]),
    admitCount: earlier.admits.length,
    migration,
    checked,
    migrated: Object.keys(earlier.parts)
      .filter((name) => earlier.parts[name] !== next.parts[name] && next.parts[name]?.kind === "collection")
      .filter((name) => typeof migration === "function" || Object.hasOwn(migration, name)),
  };
}
