/**
 * Hands the code of one version on to the next. The compiler has checked that code against earlier types, so it gets a
 * checked view of each collection that was declared again and migrated since. All other code runs as it is.
 */
import { INHERITANCE_RULES } from "../../../chain/versions.ts";
import type { Query, VersionDefinition } from "../definition/versionDefinition.ts";
import { type DefinedJob, listJobParts } from "../jobs/definition.ts";
import type { Operation, TransactionScope } from "../running/operations.ts";
import { type AnyMigration, CollectionMigration, type OptionalFields } from "./formChange.ts";
import { FormCheck } from "./formCheck.ts";

type CheckState = <State>(state: State) => State;

/** For each checked copy of inherited code: its definition, and the migrations since. */
const origins = new WeakMap<object, { readonly code: object; readonly migrations: readonly CollectionMigration[] }>();

/** Returns an operation, a query or a job as its version has defined it. */
export function toOriginal<T extends object | undefined>(code: T): T {
  return (origins.get(code as object)?.code ?? code) as T;
}

/** The versions that `nextVersion` has made. */
const heirs = new WeakSet<VersionDefinition>();

/**
 * Tells the checks which fields are optional, before any call. A list that does not match the versions is ignored.
 * @param fields undefined turns the checks off, for source files and for files that releases up to 0.5.0 have packed
 */
export function setOptionalFields(newest: VersionDefinition, fields: OptionalFields | undefined): void {
  const versions = newest.listVersions().filter((each) => heirs.has(each));
  versions.forEach(({ migrations }, index) => {
    for (const migration of migrations)
      if (fields === undefined) migration.ignoreChanges();
      else if (fields.length === versions.length) migration.optionalFields = fields[index] ?? [];
  });
}

export function inheritCode(earlier: VersionDefinition, next: VersionDefinition, migration: AnyMigration = {}): void {
  heirs.add(next);
  next.migrations = Object.keys(earlier.parts)
    .filter((name) => earlier.parts[name] !== next.parts[name] && next.parts[name]?.kind === "collection")
    .filter((name) => typeof migration === "function" || Object.hasOwn(migration, name))
    .map((name) => new CollectionMigration(name, next.version, migration));
  const inherit = <T extends object>(title: string, given: T, wrap: (code: T, check: CheckState) => T): T => {
    const before = origins.get(given)?.migrations;
    if (before === undefined && next.migrations.length === 0) return given;
    const [code, migrations] = [toOriginal(given), (before ?? []).concat(next.migrations)];
    const checked = wrap(code, createStateCheck(title, migrations, next));
    origins.set(checked, { code, migrations });
    return checked;
  };
  for (const [name, each] of earlier.operations)
    next.operations.set(name, inherit(`operation ${name}`, each, wrapOperation));
  for (const [name, each] of earlier.queries) next.queries.set(name, inherit(`query ${name}`, each, wrapQuery));
  for (const [name, each] of listJobParts(earlier.parts))
    if (next.parts[name] === each) next.parts = { ...next.parts, [name]: inherit(`job ${name}`, each, wrapJob) };
  next.admits = earlier.admits.map((each) =>
    inherit("admit", each, (admit, check) => (names, state, context) => admit(names, check(state), context)),
  );
  next.inherited = new Set([...next.operations.values(), ...next.queries.values()]);
}

function createStateCheck(title: string, migrations: CollectionMigration[], heir: VersionDefinition): CheckState {
  let checks: (readonly [string, FormCheck])[] | undefined;
  const listChecks = () =>
    (checks ??= Array.from(new Set(migrations.map(({ collection }) => collection)), (name) => {
      const own = migrations.filter(({ collection }) => collection === name);
      return [name, new FormCheck(title, name, own)] as const;
    }));
  const views = new WeakMap<object, object>();
  const createView = (state: object): object => {
    const view: Record<string, object> = { ...state };
    for (const [name, check] of listChecks()) view[name] = check.wrap(view[name] as object);
    views.set(state, view);
    return view;
  };
  heir.warmUps.push((states) => {
    for (const [, check] of listChecks()) check.prepare();
    states.forEach(createView);
  });
  return (state) => {
    const scope = heir.states.scope as TransactionScope | undefined;
    if (scope && scope.state === state && (scope.context.rules < INHERITANCE_RULES || scope.context.isCodeUnnamed))
      return state;
    return (views.get(state as object) ?? createView(state as object)) as never;
  };
}

function wrapOperation(operation: Operation, check: CheckState): Operation {
  const { schema, guard } = operation;
  return {
    schema,
    run: (input, state, context) => operation.run(input, check(state), context),
    guard: guard && {
      ...guard,
      ...(guard.source !== undefined && { source: guard.source }),
      ...(guard.admit && { admit: (input, state, context) => guard.admit?.(input, check(state), context) }),
      run: (call, state, context, next) => guard.run(call, check(state), context, next),
    },
  };
}

function wrapQuery(query: Query, check: CheckState): Query {
  return { ...query, run: (input, state, context) => query.run(input, check(state), context) };
}

function wrapJob(job: DefinedJob, check: CheckState): DefinedJob {
  return {
    ...job,
    over: (input, state) => job.over(input, check(state)),
    each: (entry, state, context) => job.each(entry, check(state), context),
    done: (total, state, context) => job.done?.(total, check(state), context),
  };
}
