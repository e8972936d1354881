/** Hands the code of one version on to the next, which `nextVersion` has made. */
import type { VersionDefinition } from "../definition/versionDefinition.ts";
import type { Converters } from "../history/versionConversion.ts";

export type AnyMigration = Converters | ((state: never) => Iterator<unknown>);

/** What a version inherits, and what may have changed under that code. */
export interface Inheritance {
  /** The operations and queries of the previous version. */
  readonly calls: ReadonlySet<unknown>;
  /** Number of the previous version's `admit` functions. */
  readonly admitCount: number;
  readonly migration: AnyMigration;
  /** The collections that are declared again and migrated. The compiler has checked the code against their old types. */
  readonly migrated: readonly string[];
}

export function inheritCode(earlier: VersionDefinition, next: VersionDefinition, migration: AnyMigration = {}): void {
  for (const [name, each] of earlier.operations) next.operations.set(name, each);
  for (const [name, each] of earlier.queries) next.queries.set(name, each);
  next.admits = earlier.admits;
  next.inherited = {
    calls: new Set([...next.operations.values(), ...next.queries.values()]),
    admitCount: earlier.admits.length,
    migration,
    migrated: Object.keys(earlier.parts)
      .filter((name) => earlier.parts[name] !== next.parts[name] && next.parts[name]?.kind === "collection")
      .filter((name) => typeof migration === "function" || Object.hasOwn(migration, name)),
  };
}
