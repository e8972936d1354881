/** Tells the packer what only running code can tell. `../packing/examination.ts` is the other side. No packed file has this. */
import type { Lineage } from "../define.ts";
import { findOldForm } from "../oldForm.ts";
import { isOwnFrame, listCallers } from "./clock.ts";
import { definitionStacks } from "./definitionStacks.ts";
import { defineGlobals, host } from "./host.ts";

type Exports = Readonly<Record<string, unknown>>;
type Loader = () => Promise<Exports>;

/** Loads an application, and then lists the members of its CommonJS packages, to which it may have added some. */
export async function examine(loadApplication: Loader, loadPackages: readonly Loader[]): Promise<void> {
  Error.stackTraceLimit = 50;
  guardGlobals();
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
  defineGlobals({
    cairnGuest: (kind: "exports" | "oldForm", exported: string): string =>
      JSON.stringify(
        kind === "exports"
          ? { failure, members, applications: listApplications(exports) }
          : tryInherited(exports[exported]),
      ),
  });
}

function listApplications(exports: Exports): object[] {
  return [...new Set(Object.values(exports))].flatMap((value) => {
    const { name, version, execute } = Object(value) as Exports;
    if (typeof name !== "string" || typeof version !== "number" || typeof execute !== "function") return [];
    const exported = Object.keys(exports).filter((each) => exports[each] === value);
    return { name, version, exported, stack: definitionStacks.get(value as object) ?? "" };
  });
}

/** Code cannot catch a stop of the engine. So the host counts the attempts, and says which of them are left out. */
function tryInherited(application: unknown): unknown {
  const { lineage } = application as { readonly lineage?: Lineage };
  if (lineage === undefined) return [];
  return findOldForm(lineage, (run) => {
    if (host.get("attempt") !== undefined) run();
  });
}

/** While modules load, the engine gives packages a fixed time and fixed random numbers. In own files, using them is a mistake. */
function guardGlobals(): void {
  const guard = <F extends (...given: never[]) => unknown>(original: F, what: string): F =>
    new Proxy(original, {
      apply: (target, self, given) => (refuseOwnCaller(what), Reflect.apply(target, self, given) as unknown),
      construct(target, given, newTarget) {
        if (given.length === 0) refuseOwnCaller(`new ${what}`);
        return Reflect.construct(target, given, newTarget) as object;
      },
    });
  Date.now = guard(Date.now, "Date.now()");
  Math.random = guard(Math.random, "Math.random()");
  defineGlobals({ Date: guard(Date, "Date()") });
}

function refuseOwnCaller(what: string): void {
  if (!("cairnGuest" in globalThis) && isOwnFrame(listCallers()[0]))
    throw new Error(`${what} differs among nodes; use a constant, or the input or context of an operation`);
}
