/** Writes the initial state of an application, and brings a state to a later version. */
import { utf8 } from "../../../base/bytes.ts";
import type { Application, MigrationPlace, StateAccess } from "../../../chain/execution/application.ts";
import { toCallIndexKey } from "../../../chain/execution/calls/scheduleRecords.ts";
import { PIECE_RULES, STRICT_INPUT_RULES } from "../../../chain/versions.ts";
import { listVersionedCollections } from "../history/declarations.ts";
import { HistoryRecorder } from "../history/historyRecorder.ts";
import { VERSION_KEY } from "../indexes.ts";
import { trySchedulePiece } from "../jobs/pieces.ts";
import type { Parts } from "../parts.ts";
import { type Schema, validate } from "../schema.ts";
import { isSurelyKept } from "../shortcuts.ts";
import { adaptLibraryToRules, library } from "../libraryMode.ts";
import { dropUnknownFields, formatFieldNames } from "../unknownFields.ts";
import { Migrator } from "../upgrading/migrator.ts";
import { MIGRATION_KEY, readStateVersion } from "../upgrading/migrationRecord.ts";
import { migrateInOneStep, runMigrationSteps, type MigrationSteps, type Upgrade } from "../upgrading/upgrade.ts";
import type { VersionDefinition } from "./versionDefinition.ts";

export function initializeState(
  definition: VersionDefinition,
  initialState: unknown,
  access: StateAccess,
  version: number,
  rules: number,
): void {
  const { application, states, genesis } = definition;
  if (version < definition.version)
    return getPreviousVersion(definition, version).initialize(initialState, access, version, rules);
  const [first, ...heirs] = definition.listVersions(
    (later) => later.inherited !== undefined && later.genesis === undefined,
  );
  if (heirs.length > 0) {
    // Refuse a state that is already migrated: an initial state may be loaded line by line, and migrating after each
    // line would convert earlier entries twice.
    const repeated = heirs.findLast((each) => readStateVersion(access) >= each.version);
    if (repeated !== undefined)
      throw new Error(
        `an initial state of several lines needs a genesis() in version ${repeated.version} of ${application.name}`,
      );
    initializeState(first, initialState, access, first.version, rules);
    for (const each of heirs) for (const _ of upgradeState(each, access, 1, { height: 0 }, initialState));
    return;
  }
  if (definition.previous !== undefined) access.put(VERSION_KEY, utf8(String(version)));
  states.scope = library.context = undefined;
  states.recorder.begin({ height: 0, version });
  for (const name of listVersionedCollections(definition.parts)) states.recorder.beginHistory(access, name, true);
  const state = states.getState(access, 1);
  const versions = definition.listVersions((later) => later.inherited !== undefined);
  const setUps = versions.flatMap((each) => each.genesisSetUps ?? each.setUps);
  for (const run of setUps) run(state, initialState);
  if (genesis === undefined) return;
  const read = validate(genesis.schema, initialState);
  if ("problem" in read) throw new Error(`genesis initialState: ${read.problem}`);
  if (rules >= STRICT_INPUT_RULES) requireKnownFields(genesis.schema, initialState, read.value, setUps.length > 0);
  genesis.run(read.value as never, state as never, undefined as never);
}

/**
 * Throws if the schema of `genesis` would drop a field of the initial state, such as a misspelt column of an import.
 * @param isShared whether functions of `setUp` read the initial state too, so that its top level has their fields
 */
function requireKnownFields(schema: Schema, initialState: unknown, output: unknown, isShared: boolean): void {
  if (isSurelyKept(initialState, output)) return;
  const all = dropUnknownFields(schema, JSON.parse(JSON.stringify(initialState ?? null)), output);
  const paths = isShared ? all.filter((path) => !Object.hasOwn(initialState as object, path)) : all;
  if (paths.length === 0) return;
  const remedy = "Correct or remove that, or declare it in the schema of genesis()";
  throw new Error(`genesis initialState: its schema does not have ${formatFieldNames(paths)}. ${remedy}`);
}

export function prepareState(
  definition: VersionDefinition,
  access: StateAccess,
  version: number,
  rules: number,
  place?: MigrationPlace,
): Iterator<unknown> | undefined {
  // Trusted code is prepared before every block, and a packed file only when it takes effect.
  if (library.isIsolated && library.followsRules9 && place?.scheduler) {
    const planned = definition.application.backgroundCall?.planCatchUp(definition.states.getView(access) as never);
    if (planned && !access.get(toCallIndexKey(planned.call.key)))
      trySchedulePiece(place.scheduler, planned.call, planned.at);
  }
  if (definition.previous === undefined) return undefined;
  const canUseMigrator = rules >= PIECE_RULES && place && !definition.findHandWritten();
  if (canUseMigrator && definition.findInForce(version).version === version)
    return getMigrator(definition).prepare(access, version, rules, place);
  if (version < definition.version)
    return getPreviousVersion(definition, version).prepare?.(access, version, rules, place);
  return readStateVersion(access) >= version ? undefined : upgradeState(definition, access, rules, place);
}

function* upgradeState(
  definition: VersionDefinition,
  access: StateAccess,
  rules: number,
  place: MigrationPlace | undefined,
  initialState?: unknown,
): MigrationSteps {
  yield* runMigrationSteps(definition.previous?.prepare?.(access, definition.previous.version, rules, place));
  yield* migrateInOneStep(describeUpgrade(definition, initialState), access, rules, place);
}

/** Returns the previous version. Throws if the application has skipped the number `version`. */
function getPreviousVersion(definition: VersionDefinition, version: number): Application {
  const previous = definition.previous as Application;
  if (version <= previous.version) return previous;
  throw new Error(
    `${definition.application.name} has no version ${version}: ${definition.version} follows ${previous.version}`,
  );
}

/** Returns the state as this version sees it during a migration; undefined if an earlier version is still active. */
export function openStateDuringMigration(definition: VersionDefinition, access: StateAccess): StateAccess | undefined {
  const migration = access.get(MIGRATION_KEY);
  if (migration === undefined) return access;
  const migrator = getMigrator(definition);
  return migrator.open(access, migration) === definition.version ? migrator.state : undefined;
}

export function getMigrator(definition: VersionDefinition): Migrator {
  if (definition.cachedMigrator) return definition.cachedMigrator;
  const upgraded = definition.listVersions().slice(1);
  return (definition.cachedMigrator = new Migrator(upgraded.map((each) => describeUpgrade(each))));
}

function describeUpgrade(definition: VersionDefinition, initialState?: unknown): Upgrade {
  const { application, version, parts, converters, states } = definition;
  return {
    version,
    before: definition.earlier?.parts ?? {},
    parts,
    migrate: definition.migrate?.bind(application),
    converters,
    declaredChanges: definition.declaredChanges,
    findEarlierPart: (name) => findPartInEarlierVersions(definition, name),
    isNewPart: (name) => !definition.findHandWritten() && findPartInEarlierVersions(definition, name) === undefined,
    makeState: (...given) => {
      states.scope = undefined;
      return states.createState(...given);
    },
    setUp: (access, rules, place) => {
      adaptLibraryToRules(rules);
      const recorder = new HistoryRecorder(place && { ...place, version });
      const createState = () => states.createState(access, rules, () => recorder);
      states.scope =
        place?.time === undefined ? undefined : { context: { ...place, time: place.time, version, rules } };
      for (const run of definition.setUps) run(createState(), initialState);
      if (place?.scheduler) application.upgradeHook?.onSwitch(application as never, createState() as never);
    },
  };
}

/** Finds the newest definition of a collection, event or job among the earlier versions. */
function findPartInEarlierVersions(definition: VersionDefinition, name: string): Parts[string] | undefined {
  const hasPart = (each: VersionDefinition): boolean => each !== definition && Object.hasOwn(each.parts, name);
  const [found] = definition.listVersions((later) => !hasPart(later));
  return hasPart(found) ? found.parts[name] : undefined;
}
