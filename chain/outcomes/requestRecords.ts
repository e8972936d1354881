/**
 * The ends of approval requests [O5]. A call that waits for approvals gets its result in somebody else's transaction, so
 * the chain records that under the request's id. It knows the requests by the fixed events of accounts.
 */
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { type Fields, isHexId, toFields } from "../../base/jsonGuards.ts";
import type { StateAccess } from "../execution/application.ts";
import type { RecordPlace } from "./callRecords.ts";
import { indexExecutions } from "./executedApproval.ts";
import { hashOperations } from "./operationsHash.ts";
import { findNonJsonValueAt, parseJsonOrNothing } from "./operationsJson.ts";
import { type OutcomeRecord, readRecords, type RecordReader, writeRecord } from "./recordStore.ts";

/** Levels of nesting that a receipt adds to the results and events in it. */
const RECEIPT_LEVELS = 8;

/**
 * Finds the record of a request's end. Its `receipt` is JSON with the `status` and its `reason`, or with the other fields of the approval
 * if that has run the operation. Its `hash` is that of the operation with the input that the event names.
 */
export function findRequestRecord(state: RecordReader, request: string): OutcomeRecord | undefined {
  return readRecords(state, [`r${request}`])[0];
}

export function recordEndedRequests(state: StateAccess, receipt: Uint8Array, getPlace: () => RecordPlace): void {
  const text = fromUtf8(receipt);
  if (!text?.includes('"requestEnded"') && !text?.includes('"approvalGiven"')) return;
  const json = parseJsonOrNothing(text);
  const { result, events } = toFields(json);
  if (!Array.isArray(events) || findNonJsonValueAt(json, -RECEIPT_LEVELS) !== undefined) return;
  const ends = new Map(events.map((event) => readEnd(toFields(event))).map((end) => [end["request"], end]));
  const executions = indexExecutions(result);
  for (const { request, status, reason, approvedBy, operation, input } of ends.values()) {
    if (!isHexId(request) || typeof status !== "string" || typeof operation !== "string") continue;
    const approval = status === "executed" && { approvedBy, missing: 0, ...executions.get(request) };
    const hash = hashOperations([{ name: operation, value: input }]);
    const place = getPlace();
    const record = { ...place, hash, receipt: utf8(JSON.stringify({ status, request, reason, ...approval })) };
    writeRecord(state, `r${request}`, record, place.time);
  }
}

/** Version 1 of accounts has no event for an end, and runs a request with its last approval. */
function readEnd({ requestEnded, approvalGiven }: Fields): Fields {
  const given = toFields(approvalGiven);
  return given["missing"] === 0 ? { ...given, status: "executed" } : toFields(requestEnded);
}
