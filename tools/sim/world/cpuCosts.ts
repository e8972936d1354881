/**
 * CPU costs of a node's work in a run with the option `costs`. Times are medians of a thread's CPU time over warm
 * batches, on the machine on which `STEPS_PER_MS` was measured. Frames, hashes and the state tree cost nothing.
 */
import type { Application } from "../../../chain/execution/application.ts";
import { STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import { countChargedOperations } from "./application.ts";

/**
 * Time to make and to verify one signature of a digest with libsodium, microseconds. Measured in 11 batches of 1,000.
 */
export const SIGNATURE_US = { sign: 39, verify: 104 } as const;

/** Metered steps of one `pay` operation of examples/trade, as packed by release 0.4.0. */
export const OPERATION_STEPS = { check: 37_000, execute: 67_000 } as const;

/**
 * Wraps an application so that it meters steps and checks forwarded transactions, like sandboxed code with accounts.
 */
export function withStepMetering(application: Application): Application {
  let steps = 0;
  const check: Application["check"] = (payload, ...rest) => {
    steps += countChargedOperations(payload) * OPERATION_STEPS.check;
    return application.check(payload, ...rest);
  };
  return {
    ...application,
    usedSteps: () => steps,
    check,
    screen: (payload, state, { version, rules }) => check(payload, state, version, rules),
    execute: (payload, ...rest) => {
      steps += countChargedOperations(payload) * OPERATION_STEPS.execute;
      return application.execute(payload, ...rest);
    },
  };
}

/**
 * Wraps an application so that it calls `spend` with the virtual duration of each check, execution and migration batch,
 * in microseconds, computed from the metered steps.
 */
export function withStepCpuTime(application: Application, spend: (us: number) => void): Application {
  const { usedSteps, screen } = application;
  if (usedSteps === undefined) return application;
  const timeCall = <T>(call: () => T): T => {
    const before = usedSteps();
    try {
      return call();
    } finally {
      spend((1_000 * (usedSteps() - before)) / STEPS_PER_MS);
    }
  };
  return {
    ...application,
    check: (...given) => timeCall(() => application.check(...given)),
    screen: screen && ((...given) => timeCall(() => screen(...given))),
    execute: (...given) => timeCall(() => application.execute(...given)),
    prepare: (...given) => {
      const pieces = timeCall(() => application.prepare?.(...given));
      return pieces && { next: () => timeCall(() => pieces.next()) };
    },
  };
}
