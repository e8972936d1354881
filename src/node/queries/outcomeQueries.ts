/** Answers the queries about calls and requests from the chain's records, whatever code is in force. */
import { isHexId, isObject, toFields } from "../../../base/jsonGuards.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application, ApplicationRefusal, QueryContext, StateView } from "../../../chain/execution/application.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { findCallRecords } from "../../../chain/outcomes/callRecords.ts";
import { IDEMPOTENCY_KEY, isValidKey, KEY_RULE, REQUEST_QUERY } from "../../../chain/outcomes/keyedCalls.ts";
import { findRequestRecord } from "../../../chain/outcomes/requestRecords.ts";
import { toDisplayReceipt } from "../../application/displayJson.ts";
import { decodeJson, PLAIN_FORM } from "../../application/json.ts";

/** Returns undefined for a query that is left to the application. docs/reference/http.md has the answers. */
export function answerOutcomeQuery(
  application: Application,
  name: string,
  input: unknown,
  state: StateView,
  context: QueryContext,
): Result<unknown, ApplicationRefusal> | undefined {
  const { author, key, withFailure, request } = isObject(input) ? input : {};
  if (name === REQUEST_QUERY) {
    if (!isHexId(request)) return err({ code: "INVALID_INPUT", message: "it takes request, 64 hex digits" });
    const record = findRequestRecord(state, request);
    const askApplication = () => application.ask?.("requestStatus", { request }, state, context);
    if (record === undefined) return askApplication();
    const approval = decodeJson(record.receipt) as { readonly status: string; readonly reason?: string };
    const { status, reason } = approval;
    if (status === "executed") return ok({ status, endHeight: record.height, hash: record.hash, approval });
    // A record never changes, but a later call can release the reservation.
    const present = askApplication();
    const { isUnreleased } = toFields(present?.ok && present.value);
    return ok({ status, endHeight: record.height, reason, isUnreleased });
  }
  if (name !== IDEMPOTENCY_KEY) return undefined;
  if (!isValidKey(author) || !isValidKey(key))
    return err({ code: "INVALID_INPUT", message: `it takes author, a public key, and key, ${KEY_RULE}` });
  const { success, lastFailure } = findCallRecords(state, { author, key }, context.time);
  const record = success ?? (withFailure === true ? lastFailure : undefined);
  if (record?.receipt === undefined) return ok(record ?? null);
  const failure = decodeFailure(record.receipt);
  const receipt = failure
    ? { ok: false, ...failure }
    : toDisplayReceipt(record.receipt, application.json ?? PLAIN_FORM);
  return ok({ ...record, receipt });
}
