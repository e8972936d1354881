/**
 * Inspects a loaded application inside the runtime, for the tool that packs it. `../packing/examination.ts` is the host
 * side. Packed files omit this module.
 */
import type { Application } from "../../../chain/execution/application.ts";
import type { Lineage } from "../../application/definition/description.ts";
import { tryInheritedCode } from "../../application/inheritance/removedFields.ts";
import { isPromise, type Schema } from "../../application/schema.ts";
import { isApplicationFrame, listCallers } from "./callers.ts";
import { clock } from "./clock.ts";
import { definitionStacks } from "./definitionStacks.ts";
import { defineGlobals, host } from "./host.ts";

type Exports = Readonly<Record<string, unknown>>;
type Loader = () => Promise<Exports>;

/**
 * Loads an application for inspection, and lists the exports of its CommonJS packages afterwards, since loading may add
 * some.
 */
export async function examine(loadApplication: Loader, loadPackages: readonly Loader[], time: number): Promise<void> {
  Error.stackTraceLimit = 50;
  forbidClockAndRandom();
  let hasReadClock = false;
  clock.read = () => ((hasReadClock ||= listCallers().some(isApplicationFrame)), time);
  const variables: [name: string, value: unknown][] = [];
  defineGlobals({
    cairnVariables: (path: string, values: Exports): void => {
      for (const [name, value] of Object.entries(values)) variables.push([`${name} in ${path}`, value]);
    },
  });
  let failure: string | undefined;
  const exports = await loadApplication().catch((error: unknown): Exports => {
    failure = `${String(error)}\n${(Object(error) as Error).stack ?? ""}`;
    return {};
  });
  const members: (string[] | null)[] = [];
  for (const load of loadPackages)
    members.push(
      await load().then(
        (each) => Object.keys(Object(each["default"]) as object),
        () => null,
      ),
    );
  clock.read = () => 0;
  const calls = {
    exports: () => ({ failure, hasReadClock, members, applications: listApplications(exports) }),
    oldForm: probeInheritedHandlers,
    asynchronous: listAsyncSchemas,
    values: () => {
      const schemas = Object.values(exports).map((each) => (Object(each) as Partial<Application>).describe?.());
      const values = [...variables, ["a schema", schemas] as const];
      return Object.fromEntries(values.map(([name, value]) => [name, stringifyData(value)]));
    },
  };
  defineGlobals({
    cairnGuest: (kind: keyof typeof calls, exported: string): string => JSON.stringify(calls[kind](exports[exported])),
  });
}

/**
 * Serializes plain data. Class instances without `toJSON` are omitted, because packages may store timestamps in them.
 */
function stringifyData(data: unknown): string | undefined {
  try {
    return JSON.stringify(data, (_, value: unknown) => {
      if (typeof value !== "object" || value === null) return String(value);
      if (Array.isArray(value) || value instanceof Map || value instanceof Set)
        return [...(value as Iterable<unknown>)];
      return Object.getPrototypeOf(value) === Object.prototype ? value : null;
    });
  } catch {
    return undefined;
  }
}

function listAsyncSchemas(application: unknown): string[] {
  const { lineage } = application as { readonly lineage?: Lineage };
  return (lineage?.calls ?? []).filter(({ schema }) => isAsyncSchema(schema)).map(({ title }) => title);
}

function isAsyncSchema({ "~standard": standard }: Schema): boolean {
  try {
    // Exclude Zod, which also returns a promise if a function of the schema throws for these inputs.
    return standard.vendor !== "zod" && [null, {}].every((input) => isPromise(standard.validate(input)));
  } catch {
    return false;
  }
}

function listApplications(exports: Exports): object[] {
  return [...new Set(Object.values(exports))].flatMap((value) => {
    const { name, version, execute } = Object(value) as Exports;
    if (typeof name !== "string" || typeof version !== "number" || typeof execute !== "function") return [];
    const exported = Object.keys(exports).filter((each) => exports[each] === value);
    return { name, version, exported, stack: definitionStacks.get(value as object) ?? "" };
  });
}

/**
 * Probes inherited operations for uses of removed fields. A probe that aborts the runtime cannot be caught, so the host
 * says which probes to skip.
 */
function probeInheritedHandlers(application: unknown): unknown {
  return tryInheritedCode(application, (run) => {
    if (host.get("attempt") !== undefined) run();
  });
}

/** Makes the clock and `Math.random` throw in the application's own files during loading. Packages get fixed values. */
function forbidClockAndRandom(): void {
  const guard = <F extends (...given: never[]) => unknown>(original: F, what: string): F =>
    new Proxy(original, {
      apply: (target, self, given) => (throwIfCalledByApplication(what), Reflect.apply(target, self, given) as unknown),
      construct(target, given, newTarget) {
        if (given.length === 0) throwIfCalledByApplication(`new ${what}`);
        return Reflect.construct(target, given, newTarget) as object;
      },
    });
  Date.now = guard(Date.now, "Date.now()");
  Math.random = guard(Math.random, "Math.random()");
  defineGlobals({ Date: guard(Date, "Date()") });
}

function throwIfCalledByApplication(what: string): void {
  if (!("cairnGuest" in globalThis) && isApplicationFrame(listCallers()[0]))
    throw new Error(`${what} differs among nodes; use a constant, or the input or context of an operation`);
}
