/**
 * Checks inherited code in the trusted files that release 0.6.0 has packed, whose blocks must keep their results. Such
 * code gets a checked view of each collection that was declared again and migrated since.
 */
import { INHERITANCE_RULES } from "../../../chain/versions.ts";
import type { Inheritance, Query, VersionDefinition } from "../definition/versionDefinition.ts";
import { CollectionMigration } from "../inheritance/formChange.ts";
import { type DefinedJob, listJobParts } from "../jobs/definition.ts";
import type { Operation, TransactionScope } from "../running/operations.ts";
import { FormCheck } from "./formCheck.ts";

/** For each call of `nextVersion`, oldest first, the paths of the optional fields, such as `orders.lines.*.note`. */
export type OptionalFields = readonly (readonly string[])[];

type CheckState = <State>(state: State) => State;

/** For each checked copy of inherited code: its definition, and the migrations since. */
const origins = new WeakMap<object, { readonly code: object; readonly migrations: readonly CollectionMigration[] }>();

/** Returns an operation, a query or a job as its version has defined it. */
export function toOriginal<T extends object | undefined>(code: T): T {
  return (origins.get(code as object)?.code ?? code) as T;
}

/** Turns the checks on, before any call. A list that does not match the versions is ignored. */
export function checkInheritedCode(newest: VersionDefinition, fields: OptionalFields): void {
  const heirs = newest.listVersions().filter((each) => each.inherited !== undefined);
  for (const [index, heir] of heirs.entries())
    wrapInheritedCode(heir, fields.length === heirs.length ? fields[index] : undefined);
}

function wrapInheritedCode(heir: VersionDefinition, optionalFields: readonly string[] | undefined): void {
  const earlier = heir.earlier as VersionDefinition;
  const { migrated, migration, admitCount } = heir.inherited as Inheritance;
  const added = migrated.map((name) => new CollectionMigration(name, heir.version, migration, optionalFields));
  const inherit = <T extends object>(title: string, given: T, wrap: (code: T, check: CheckState) => T): T => {
    const before = origins.get(given)?.migrations;
    if (before === undefined && added.length === 0) return given;
    const [code, migrations] = [toOriginal(given), (before ?? []).concat(added)];
    const checked = wrap(code, createStateCheck(title, migrations, heir));
    origins.set(checked, { code, migrations });
    return checked;
  };
  for (const [name, each] of earlier.operations)
    if (heir.operations.get(name) === toOriginal(each))
      heir.operations.set(name, inherit(`operation ${name}`, each, wrapOperation));
  for (const [name, each] of earlier.queries)
    if (heir.queries.get(name) === toOriginal(each)) heir.queries.set(name, inherit(`query ${name}`, each, wrapQuery));
  for (const [name, each] of listJobParts(earlier.parts))
    if (heir.parts[name] === toOriginal(each))
      heir.parts = { ...heir.parts, [name]: inherit(`job ${name}`, each, wrapJob) };
  const admits = earlier.admits
    .slice(0, admitCount)
    .map((each) =>
      inherit("admit", each, (admit, check) => (names, state, context) => admit(names, check(state), context)),
    );
  heir.admits = [...admits, ...heir.admits.slice(admitCount)];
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
