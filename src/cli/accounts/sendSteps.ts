/** Sends the calls of `cairn requests` and `cairn accounts`, and tells how each has ended. */
import { isObject, isText, toFields } from "../../../base/jsonGuards.ts";
import type { TransactionInput } from "../../client/index.ts";
import type { SubmitAnswer, TransactionSubmitter } from "../transactions/submit.ts";
import type { Call } from "./accountReader.ts";

/** The request or the account that a call is about, or both. */
interface Subject {
  readonly request?: string | undefined;
  readonly account?: string | undefined;
}

/** A call that the user is asked to sign. */
export interface Step extends Call, Subject {
  /** Lines that say what the call means. */
  readonly notes?: readonly string[];
}

interface CallError {
  readonly code: string;
  readonly message: string;
}

export interface StepOutcome extends Subject {
  /** The operation that was signed; absent if there was nothing to sign. */
  readonly operation?: string;
  /**
   * `done`: the call has succeeded, and a request that it has opened or approved has run. `waiting`: that request needs
   * further approvals. `unknown`: the call may still take effect.
   */
  readonly status: "done" | "unchanged" | "waiting" | "failed" | "unknown" | "unsent";
  readonly transaction?: string | undefined;
  readonly missing?: number;
  readonly result?: unknown;
  readonly error?: CallError;
}

/** The limit of `approveEach`. */
const BATCH_SIZE = 100;

/**
 * Sends the steps, and yields each with its outcome. It stops sending when an outcome is unknown.
 * @param canBatch whether the application has `approveEach`
 */
export async function* sendSteps(
  submitter: Pick<TransactionSubmitter, "submitMany">,
  steps: readonly Step[],
  canBatch: boolean,
): AsyncGenerator<readonly [Step, StepOutcome]> {
  const isBatched = (step: Step) => canBatch && step.operation === "approve";
  let batched = steps.filter(isBatched);
  const single = steps.filter((step) => !isBatched(step));
  while (batched.length > 1) {
    const batch = batched.slice(0, BATCH_SIZE);
    const [answer] = await submitter.submitMany([
      toTransaction("approveEach", { requests: batch.map((step) => step.request) }),
    ]);
    const { result } = toFields(answer!.receipt);
    batched = batched.slice(BATCH_SIZE);
    // One request can use up the steps of the whole transaction, and must not keep the others from running.
    if (answer!.status === "rejected") single.push(...batch);
    else if (!Array.isArray(result)) {
      for (const step of batch) yield [step, toOutcome(step, answer!, undefined)];
      return;
    } else {
      const skipped: Step[] = [];
      for (const [index, step] of batch.entries()) {
        const { status, error } = toFields(result[index]);
        // The chain never skips the first request. Sending it alone keeps this loop finite, whatever a node answers.
        if (status === "skipped") (index > 0 ? skipped : single).push(step);
        else if (toFields(error)["code"] === "RECEIPT_TOO_LARGE") single.push(step);
        else yield [step, toOutcome(step, answer!, result[index])];
      }
      batched = [...skipped, ...batched];
    }
  }
  single.push(...batched);
  for (let at = 0; at < single.length; at += BATCH_SIZE) {
    const some = single.slice(at, at + BATCH_SIZE);
    const answers = await submitter.submitMany(some.map(({ operation, input }) => toTransaction(operation, input)));
    const outcomes = answers.map((answer, index) =>
      toOutcome(some[index]!, answer, toFields(answer.receipt)["result"]),
    );
    yield* outcomes.map((outcome, index) => [some[index]!, outcome] as const);
    if (outcomes.some(({ status }) => status === "unknown")) return;
  }
}

function toTransaction(operation: string, input: unknown): TransactionInput {
  return { [operation]: input } as unknown as TransactionInput;
}

/** @param result the operation's result, or the step's part of the result of `approveEach` */
function toOutcome(step: Step, answer: SubmitAnswer, result: unknown): StepOutcome {
  const { status, request, missing, reason, error, result: returned } = toFields(result);
  const { account, operation } = step;
  const subject = { account, request: step.request, operation, transaction: answer.id };
  const fail = (failure: CallError): StepOutcome => ({ ...subject, status: "failed", error: failure });
  if (answer.error !== undefined) {
    const failure = toCallError(answer.error);
    return answer.status === "unknown" || answer.status === "pending"
      ? { ...fail(failure), status: "unknown" }
      : fail(failure);
  }
  if (!isObject(answer.receipt))
    return { ...fail({ code: "OUTCOME_UNKNOWN", message: "no node has the receipt" }), status: "unknown" };
  if (status === "failed") return fail(error as CallError);
  if (status === "void") return fail({ code: String(reason), message: "the request is void, and will not run" });
  if (status === "waiting" && isText(request)) return { ...subject, request, status, missing: Number(missing) };
  return { ...subject, status: "done", ...(returned !== undefined && { result: returned }) };
}

/** Gives an error the form that `approveEach` has: the application's own code, which the message does not repeat. */
export function toCallError({
  code,
  applicationCode = code,
  message,
}: CallError & { readonly applicationCode?: string }): CallError {
  return { code: applicationCode, message: message.replace(`${applicationCode}: `, "") };
}
