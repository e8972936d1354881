/** Dry runs: a node runs a transaction without submitting it. */
import { readVoidApproval, readWaitingRequests } from "../../application/approvalRequestSteps.ts";
import { toTransactionFailure } from "../../application/failureCode.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { type WithDeadline, readWithFailover, type ReadResult } from "../request/failoverReads.ts";
import { isNonNegativeInteger, isObject } from "../../../base/jsonGuards.ts";
import type { DryRun, DryRunOptions } from "../typedApplication.ts";

/** Requests a dry run, trying each node until one answers from a state at or above `minHeight`. Throws ClientError. */
export function fetchDryRun(
  operations: unknown,
  options: DryRunOptions & WithDeadline,
  caller: HttpCaller,
): Promise<DryRun> {
  const { author, at = "irreversible", linearizable = false, minHeight = caller.writtenHeight } = options;
  const take = (body: unknown): ReadResult<DryRun> => {
    if (!isObject(body) || typeof body["ok"] !== "boolean" || !isNonNegativeInteger(body["height"]))
      return { kind: "invalid" };
    const height = body["height"];
    if (height < minHeight) return { kind: "behind", height, minHeight };
    const voided = readVoidApproval(body);
    const verdict = voided ? { ok: false, error: toTransactionFailure(voided) } : readWaitingRequests(body);
    return { kind: "value", value: { ...body, ...verdict } as never };
  };
  const signed = author === undefined ? "" : `&author=${encodeURIComponent(author)}`;
  const scheduled = options.scheduled === true ? "&scheduled=true" : "";
  const time = options.time === undefined ? "" : `&time=${Number(options.time)}`;
  const path = `/v1/dry-run?at=${at}${linearizable ? "&linearizable=true" : ""}${signed}${scheduled}${time}`;
  return readWithFailover(
    path,
    { current: true, ...options, method: "POST", body: JSON.stringify(operations) },
    caller,
    take,
  );
}
