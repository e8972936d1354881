/** The time that trusted code and its packages get from `Date`. */
import { CLOCK_RULES, RULES_VERSION } from "../../../chain/versions.ts";
import { readFixedTime } from "../../application/running/fixedClock.ts";
import { intercept } from "./hiding.ts";

type Clock = () => number | undefined;

let running: Clock | undefined;

function withClock<T>(clock: Clock | undefined, run: () => T): T {
  const before = running;
  running = clock;
  try {
    return run();
  } finally {
    running = before;
  }
}

/**
 * Creates a function that runs a call with `Date` reading a given clock. Under rules before `CLOCK_RULES`, no clock is
 * set.
 */
export function bindClock(application: object): <T>(rules: number | undefined, clock: Clock, run: () => T) => T {
  const readFixed = (application as { readonly readFixedTime?: Clock }).readFixedTime ?? readFixedTime;
  return (rules, clock, run) =>
    (rules ?? RULES_VERSION) >= CLOCK_RULES ? withClock(() => readFixed() ?? clock(), run) : run();
}

/** Returns the time that `Date` reports in the current application call; undefined outside a call. */
export function readCallTime(): number | undefined {
  // Unset the call's clock while reading it, because the clock function may itself read the real `Date`.
  return running && withClock(undefined, running);
}

/** Makes `Date` use the current call's clock. Patches the whole process, as packages share `Date` with the node. */
export function installClock(): void {
  const { now } = Date;
  const read = (): number => readCallTime() ?? now();
  intercept(Date, "now", read);
  globalThis.Date = Date.prototype.constructor = new Proxy(Date, {
    apply: (Native) => new Native(read()).toString(),
    construct: (Native, parts, made) => Reflect.construct(Native, parts.length > 0 ? parts : [read()], made) as Date,
  });
}
