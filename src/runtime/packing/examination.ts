/**
 * Loads an application in the QuickJS runtime to inspect it before packing. `../guest/examine.ts` runs inside the
 * runtime, and its responses are untrusted.
 */
import { z } from "zod";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { createHostFunctions } from "../isolation/hostFunctions.ts";
import { loadProgram, type Program } from "../isolation/largeStackLoading.ts";
import type { Host, Machine } from "../isolation/machine.ts";
import { Stopped } from "../isolation/runtimeErrors.ts";
import type { InheritanceReport } from "../../application/inheritance/removedFields.ts";
import type { Bundle } from "./bundle.ts";
import { buildExaminationProgram } from "./guestLibrary.ts";
import { loadWithParsedPackages } from "./parsedPackages.ts";

/**
 * Maximum number of trial handler runs in one search for uses of removed fields, and of searches. Each new search skips
 * one more run that the runtime aborted.
 */
const ATTEMPTS_MAX = 100_000;
const SEARCHES_MAX = 25;

const exportsSchema = z.object({
  /** The error with which the application has failed to load, and its stack. */
  failure: z.string().optional(),
  /** Whether a package read the clock on behalf of the application's own code while it was loading. */
  hasReadClock: z.boolean(),
  /** The export names of each package; null if the package failed to load. */
  members: z.array(z.array(z.string()).nullable()),
  applications: z.array(
    z.object({ name: z.string(), version: z.number(), exported: z.tuple([z.string()], z.string()), stack: z.string() }),
  ),
});
const removedFieldSchema = z.object({
  call: z.string(),
  collection: z.string(),
  kind: z.enum(["field", "index"]),
  name: z.string(),
  version: z.number(),
});
const conversionSchema = z.object({
  version: z.number(),
  collection: z.string(),
  onlyAdds: z.array(z.string()).optional(),
  calls: z.array(z.string()),
});
const inheritanceSchema = z.object({ conversions: z.array(conversionSchema), uses: z.array(removedFieldSchema) });

export interface Examination extends z.output<typeof exportsSchema> {
  /**
   * Finds inherited handlers that use fields which a later version removed; undefined if the runtime aborts too many
   * trial runs.
   */
  readonly findOldForm: (exported: string) => InheritanceReport | undefined;
  readonly loadsDeeply: Program["loadsDeeply"];
  /** Lists the operations, queries and jobs whose schemas always validate asynchronously. */
  readonly listAsynchronous: (exported: string) => readonly string[];
  /** Returns, by name, the JSON of the top-level variables and of the applications' schemas. */
  readonly readValues: () => Readonly<Record<string, string>>;
}

const HOST = createHostFunctions({}, () => undefined);

/**
 * Loads a bundle in the runtime to inspect its exports. Throws Stopped.
 * @param packages paths of the modules whose export names are listed
 * @param time the clock's value while modules load
 */
export async function examineBundle(bundle: Bundle, packages: readonly string[], time = 0): Promise<Examination> {
  const { machine, loadsDeeply } = loadWithLargeStackFallback(await buildExaminationProgram(bundle, packages, time));
  const answer = exportsSchema.parse(JSON.parse(machine.call(["exports", "", ""], CALL_STEPS_MAX, HOST)));
  return {
    ...answer,
    findOldForm: (exported) => searchRemovedFieldUses(machine, exported),
    loadsDeeply,
    listAsynchronous: (exported) => z.array(z.string()).parse(tryCallGuest(machine, "asynchronous", exported) ?? []),
    readValues: () => z.record(z.string(), z.string()).parse(tryCallGuest(machine, "values", "") ?? {}),
  };
}

function loadWithLargeStackFallback(program: Program): { readonly machine: Machine; readonly loadsDeeply?: true } {
  try {
    return { machine: loadWithParsedPackages(program) ?? loadProgram(program) };
  } catch (error) {
    if (!(error instanceof Stopped) || error.code !== "TOO_DEEP") throw error;
    return { machine: loadProgram({ ...program, loadsDeeply: true }), loadsDeeply: true };
  }
}

/** Calls the inspected application, and parses its JSON response; undefined if the runtime aborts the call. */
function tryCallGuest(machine: Machine, kind: string, input: string): unknown {
  machine.reset();
  try {
    return JSON.parse(machine.call([kind, input, ""], CALL_STEPS_MAX, HOST));
  } catch (error) {
    if (!(error instanceof Stopped)) throw error;
    return undefined;
  }
}

function searchRemovedFieldUses(machine: Machine, exported: string): InheritanceReport | undefined {
  const stopped = new Set<number>();
  while (stopped.size < SEARCHES_MAX) {
    let attempt = 0;
    const host: Host = (name, first, second) => {
      if (name !== "get") return HOST(name, first, second);
      if (++attempt <= ATTEMPTS_MAX) machine.renewSteps();
      return stopped.has(attempt) ? undefined : "run";
    };
    machine.reset();
    try {
      return inheritanceSchema.parse(JSON.parse(machine.call(["oldForm", exported, ""], CALL_STEPS_MAX, host)));
    } catch (error) {
      if (!(error instanceof Stopped)) throw error;
      if (stopped.has(attempt)) break;
      stopped.add(attempt);
    }
  }
  return undefined;
}
