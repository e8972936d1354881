/** Bulk approvals after answers that a healthy node with trusted code does not give. */
import { expect, test } from "vitest";
import { sendSteps } from "../../../src/cli/accounts/sendSteps.ts";
import type { SubmitAnswer } from "../../../src/cli/transactions/submit.ts";

const EXECUTED = { status: "irreversible", receipt: { ok: true, result: { status: "executed" } } } as const;
const OUT_OF_STEPS = { status: "rejected", error: { code: "OUT_OF_STEPS", message: "too costly" } };

/** Approves the requests "0", "1" and so on. @returns the status of each that has got an outcome */
async function approve(count: number, answer: (transaction: { approve?: { request: string } }) => SubmitAnswer) {
  const steps = Array.from({ length: count }, (_, index) => `${index}`).map((request) => ({
    operation: "approve",
    input: { request },
    request,
  }));
  const submitMany = (inputs: readonly unknown[]) => Promise.resolve(inputs.map((input) => answer(input as never)));
  return (await Array.fromAsync(sendSteps({ submitMany }, steps, true))).map(([, { status }]) => status);
}

test("A request that uses up the steps of a batch does not keep the others from running", async () => {
  const statuses = await approve(3, (each) => (each.approve && each.approve.request !== "1" ? EXECUTED : OUT_OF_STEPS));
  expect(statuses).toEqual(["done", "failed", "done"]);
});

test("A batch with an unknown outcome is not repeated, and no further batch is sent", async () => {
  const statuses = await approve(150, () => ({
    status: "pending",
    error: { code: "OUTCOME_UNKNOWN", message: "late" },
  }));
  expect(statuses).toEqual(Array(100).fill("unknown"));
});
