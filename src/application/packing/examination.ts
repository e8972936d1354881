/** Runs an application in the engine before it is packed. `../guest/examine.ts` is the other side, whose answers are untrusted. */
import { z } from "zod";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolation.ts";
import { hostOf } from "../isolation/border.ts";
import { modulesOf } from "../isolation/guestModules.ts";
import { type Host, Machine } from "../isolation/machine.ts";
import { Stopped } from "../isolation/stops.ts";
import type { OldFormUse } from "../oldForm.ts";
import type { Bundle } from "./bundle.ts";
import { isolateForExamination } from "./guestLibrary.ts";
import { loadWithParsedPackages } from "./parsedPackages.ts";

/** Most attempts of inherited operations in one search, and most searches, each of which leaves out one more stopped attempt. */
const ATTEMPTS_MAX = 100_000;
const SEARCHES_MAX = 25;

const exportsSchema = z.object({
  /** The error with which the application has failed to load, and its stack. */
  failure: z.string().optional(),
  /** The members of each package; null if it has failed to load. */
  members: z.array(z.array(z.string()).nullable()),
  applications: z.array(
    z.object({ name: z.string(), version: z.number(), exported: z.tuple([z.string()], z.string()), stack: z.string() }),
  ),
});
const oldFormSchema = z.array(
  z.object({
    call: z.string(),
    collection: z.string(),
    kind: z.enum(["field", "index"]),
    name: z.string(),
    version: z.number(),
    isSeen: z.boolean(),
  }),
);

export interface Examination extends z.output<typeof exportsSchema> {
  /** Gives undefined if the engine stops too many attempts. */
  readonly findOldForm: (exported: string) => OldFormUse[] | undefined;
}

const HOST = hostOf({}, () => undefined);

/** Throws Stopped. @param packages paths of the modules whose members are listed */
export async function examineBundle(bundle: Bundle, packages: readonly string[]): Promise<Examination> {
  const { entry, modules } = await isolateForExamination(bundle, packages);
  const machine = loadWithParsedPackages({ entry, modules }) ?? Machine.load(modulesOf(entry, modules), HOST);
  const answer = exportsSchema.parse(JSON.parse(machine.call(["exports", "", ""], CALL_STEPS_MAX, HOST)));
  return { ...answer, findOldForm: (exported) => searchOldForm(machine, exported) };
}

function searchOldForm(machine: Machine, exported: string): OldFormUse[] | undefined {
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
      return oldFormSchema.parse(JSON.parse(machine.call(["oldForm", exported, ""], CALL_STEPS_MAX, host)));
    } catch (error) {
      if (!(error instanceof Stopped)) throw error;
      if (stopped.has(attempt)) break;
      stopped.add(attempt);
    }
  }
  return undefined;
}
