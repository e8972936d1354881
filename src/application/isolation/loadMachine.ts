/** Loads isolated code into a machine. */
import { CALL_STEPS_MAX } from "../../../chain/execution/isolation.ts";
import { hostOf } from "./border.ts";
import { type GuestModule, modulesOf } from "./guestModules.ts";
import { Machine } from "./machine.ts";
import { Stopped } from "./stops.ts";

export interface IsolatedCode {
  readonly name: string;
  readonly version: number;
  readonly code: string;
  /** Whether its first line allows it to propose producers. */
  readonly changesProducers?: boolean | undefined;
  readonly entry: string;
  readonly modules: readonly GuestModule[];
}

/** Most machines that stay in memory. A node that replays many upgrades loads an earlier one again if it needs it. */
const MACHINES_MAX = 4;
/** Machines by the hashes of their code, the one that was used last at the end. */
const machines = new Map<string, Machine>();

/** Throws Stopped if the code cannot be loaded. */
export function machineOf({ code, entry, modules }: IsolatedCode): Machine {
  let machine = machines.get(code);
  if (machine === undefined) {
    const host = hostOf({}, () => undefined);
    machine = Machine.load(modulesOf(entry, modules), host);
    try {
      machine.call(["warmUp", "", "[]"], CALL_STEPS_MAX, host);
      machine.keep();
    } catch (error) {
      // The application then is only slower.
      if (!(error instanceof Stopped)) throw error;
      machine.reset();
    }
  }
  machines.delete(code);
  machines.set(code, machine);
  for (const old of machines.keys()) if (machines.size > MACHINES_MAX) machines.delete(old);
  return machine;
}
