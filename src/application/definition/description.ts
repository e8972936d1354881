/** Describes an application: its schemas for clients, and its functions for the tool that packs its code. */
import type { ApplicationDescription } from "../../../chain/execution/application.ts";
import { listHistoryKeyNames, listVersionedCollections } from "../history/declarations.ts";
import { toHistoryName } from "../history/entryVersions.ts";
import type { Kept } from "../indexes.ts";
import { listJobParts } from "../jobs/definition.ts";
import { listEventSchemas, getEntrySchemas, getIndexDefinitions, listKeyNames, type Parts } from "../parts.ts";
import type { Operation } from "../running/operations.ts";
import { describeStoredPart, toJsonSchema, type Schema } from "../schema.ts";
import { listRemovedCollections } from "./changes.ts";
import { VersionDefinition, type Query } from "./versionDefinition.ts";

/**
 * The collections, events, jobs and functions of an application version, linked to the versions from which it inherits.
 */
export interface Lineage {
  readonly version: number;
  readonly parts: Parts;
  readonly calls: readonly (Operation & { readonly title: string })[];
  readonly inherited: VersionDefinition["inherited"];
  readonly previous: Lineage | undefined;
}

export function describeVersionHistory(definition: VersionDefinition): Lineage {
  const listCalls = (what: string, all: ReadonlyMap<string, Operation | Query>): Lineage["calls"] =>
    Array.from(all, ([name, call]) => ({ ...(call as Operation), title: `${what} ${name}` }));
  let lineage: Lineage | undefined;
  for (const each of definition.listVersions((later) => later.inherited !== undefined))
    lineage = {
      version: each.version,
      parts: each.parts,
      calls: [
        ...listCalls("operation", each.operations),
        ...listCalls("query", each.queries),
        ...listCalls("job", listJobParts(each.parts)),
      ],
      inherited: each.inherited,
      previous: lineage,
    };
  return lineage as Lineage;
}

export function describeApplication(definition: VersionDefinition, version: number): ApplicationDescription {
  const inForce = definition.findInForce(version);
  let earlier: ApplicationDescription | undefined;
  if (inForce !== definition)
    earlier =
      inForce instanceof VersionDefinition ? describeApplication(inForce, version) : inForce.describe?.(version);
  const toJsonSchemas = (all: ReadonlyMap<string, { readonly schema: Schema }>) =>
    Object.fromEntries([...all].map(([name, { schema }]) => [name, toJsonSchema(schema) ?? {}]));
  const { collections, keyNames, versioned } = describeCollections(
    definition.listVersions().map((each) => each.parts),
    definition.findHandWritten()?.describe?.(),
  );
  const removed = earlier === undefined ? listRemovedCollections(definition.parts) : (earlier.removed ?? []);
  const versionedNow = earlier === undefined ? versioned : (earlier.versioned ?? []);
  const valueSchemas = earlier === undefined ? listValueSchemas(definition.parts, removed) : earlier.valueSchemas;
  const losses = definition
    .listVersions()
    .flatMap((each) => each.declaredLosses.map((loss) => ({ version: each.version, ...loss })));
  return {
    operations: earlier?.operations ?? toJsonSchemas(definition.operations),
    queries: earlier?.queries ?? toJsonSchemas(definition.queries),
    events: earlier?.events ?? listEventSchemas(definition.parts),
    failures: earlier?.failures ?? [...definition.codes],
    ...((earlier ? earlier.hasIdempotencyKeys : definition.hasIdempotencyKeys) && { hasIdempotencyKeys: true }),
    collections,
    ...(removed.length > 0 && { removed }),
    ...(earlier && { upcoming: collections.filter((name) => earlier.collections?.includes(name) === false) }),
    keyNames,
    ...(valueSchemas && { valueSchemas }),
    ...(versionedNow.length > 0 && { versioned: versionedNow }),
    ...(definition.previous && { conversions: listConversions(definition) }),
    ...(losses.length > 0 && { losses }),
    indexes:
      earlier?.indexes ??
      listCollections(definition.parts).flatMap((name) =>
        listIndexNames(name, getIndexDefinitions(definition.parts, name)),
      ),
  };
}

function listValueSchemas(parts: Parts, removed: readonly string[]): ApplicationDescription["valueSchemas"] {
  const all = Object.keys(parts).flatMap((name) => {
    const schemas = removed.includes(name) ? undefined : getEntrySchemas(parts, name);
    return schemas ? [[name, toJsonSchema(schemas.value, describeStoredPart) ?? {}] as const] : [];
  });
  return all.length > 0 ? Object.fromEntries(all) : undefined;
}

function listConversions(definition: VersionDefinition): ApplicationDescription["conversions"] {
  return definition.listVersions().flatMap(({ previous, version, parts, converters, declaredChanges }) => {
    // A generator that declares no changes may change every collection.
    const changed = converters ? Object.keys(converters) : declaredChanges;
    return previous
      ? { version, collections: listCollections(parts).filter((name) => changed?.includes(name) ?? true) }
      : [];
  });
}

function listCollections(parts: Parts): string[] {
  return Object.keys(parts).filter((name) => parts[name]?.kind === "collection");
}

/**
 * Describes the collections of all versions, since the state can still have entries of each.
 * @param versions the collections, events and jobs of each version, oldest first
 * @param before the description of an earlier version that implements `Application` directly
 */
function describeCollections(versions: readonly Parts[], before: Partial<ApplicationDescription> = {}) {
  let { collections = [], keyNames = {}, versioned = [] } = before;
  for (const parts of versions) {
    versioned = [...new Set([...listVersionedCollections(parts), ...versioned])];
    collections = [...new Set([...listCollections(parts), ...versioned.map(toHistoryName), ...collections])];
    keyNames = { ...keyNames, ...listKeyNames(parts), ...listHistoryKeyNames(parts) };
  }
  return { collections, keyNames, versioned };
}

function listIndexNames(collection: string, { indexes, isCounted }: Kept): string[] {
  return [...Object.keys(indexes), ...(isCounted ? ["count()"] : [])].map((name) => `${collection}.${name}`);
}
