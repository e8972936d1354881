/**
 * The test application for simulated transaction floods. Each payload declares its own cost in steps, and changes no
 * state.
 */
import { err, ok } from "../../../base/result.ts";
import { type Application, TransactionFailed } from "../../../chain/execution/application.ts";
import { OPERATION_STEPS } from "../world/cpuCosts.ts";

export interface Work {
  /** Cost in steps of checking the transaction, and of executing it. */
  readonly check: number;
  readonly execute: number;
  readonly bytes?: number;
  readonly failsIn?: "check" | "execute";
}

export const RECEIPT = Uint8Array.of(1);

/** Payload layout: one byte for the outcome, then the step costs of the check and of the execution. */
const OUTCOME = { success: 1, check: 2, execute: 3 };
const OFFSET = { check: 1, execute: 5, end: 9 };

/** Returns the step costs of checking and executing this many ordinary operations. */
export function computeStepCosts(operations: number): Work {
  return { check: operations * OPERATION_STEPS.check, execute: operations * OPERATION_STEPS.execute };
}

export function encodeCostPayload({ check, execute, bytes = OFFSET.end, failsIn }: Work): Uint8Array {
  const view = new DataView(new ArrayBuffer(bytes));
  view.setUint8(0, OUTCOME[failsIn ?? "success"]);
  view.setUint32(OFFSET.check, check);
  view.setUint32(OFFSET.execute, execute);
  return new Uint8Array(view.buffer);
}

export function createDeclaredCostApplication(): Application {
  let steps = 0;
  /**
   * Charges the steps that a payload declares for its check or execution.
   * @returns whether that phase succeeds
   */
  const run = (phase: "check" | "execute", payload: Uint8Array, stepsMax = Infinity): boolean => {
    const needed = new DataView(payload.buffer, payload.byteOffset).getUint32(OFFSET[phase]);
    steps += Math.min(needed, stepsMax);
    return needed <= stepsMax && payload[0] !== OUTCOME[phase];
  };
  const check = (payload: Uint8Array, stepsMax?: number) =>
    run("check", payload, stepsMax) ? ok(undefined) : err({ code: "NOT_ADMITTED", message: "the payload says so" });
  return {
    name: "work",
    version: 1,
    initialize: () => undefined,
    usedSteps: () => steps,
    check: (payload) => check(payload),
    screen: (payload, _, { stepsMax }) => check(payload, stepsMax),
    execute(payload, _, { stepsMax }) {
      if (run("execute", payload, stepsMax)) return RECEIPT;
      throw new TransactionFailed("FAILED", "the payload says so");
    },
  };
}
