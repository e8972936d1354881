/** Checks a payload before it enters a block, in the form in which the application will get it. */
import { err } from "../../base/result.ts";
import {
  type Application,
  type Checked,
  type ScreenContext,
  type StateView,
  UNSEEN_DATA_NOTE,
} from "../execution/application.ts";
import { STRICT_INPUT_RULES } from "../versions.ts";
import { findCallRecords } from "./callRecords.ts";
import { describeUsedKey } from "./keyedCalls.ts";
import { readKeyedPayload } from "./keyedPayload.ts";
import { hashOperations } from "./operationsHash.ts";
import { keepsOutcomes, type RecordReader } from "./recordStore.ts";

/**
 * Runs the application's checks. A call whose key is used is refused before them, because neither a schema nor a lost role
 * may hide its outcome, and it needs no block.
 * @param finalState a state that cannot be undone
 */
export function checkPayload(
  application: Application,
  whole: Uint8Array,
  state: StateView,
  context: ScreenContext & { readonly rules: number },
  finalState: RecordReader = state,
): Checked {
  const { author, time, version, rules } = context;
  const keyed = keepsOutcomes(application, rules) ? readKeyedPayload(whole, author) : undefined;
  if (keyed?.ok === false) return keyed;
  const success = keyed && findCallRecords(finalState, keyed.value, time).success;
  if (keyed && success)
    return err({
      code: "TRANSACTION_FAILED",
      message: describeUsedKey(success, hashOperations(keyed.value.operations)),
    });
  const payload = keyed?.value.payload ?? whole;
  const checked =
    application.screen?.(payload, state, context) ?? application.check(payload, state, version, rules, time);
  if (!checked.ok || checked.value === undefined || rules < STRICT_INPUT_RULES) return checked;
  // Only code that knows no rules 9 still warns.
  return err({ code: "UNKNOWN_FIELD", message: checked.value.replace(UNSEEN_DATA_NOTE, "") });
}
