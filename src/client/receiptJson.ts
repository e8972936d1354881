/** Reads the JSON of a receipt, whose form depends on the application. */
import { isObject } from "../../base/jsonGuards.ts";

/** Returns whether a JSON receipt reports success; undefined if the receipt has no `ok` field. */
export function isSuccessReceipt(receipt: unknown): boolean | undefined {
  return isObject(receipt) && "ok" in receipt ? receipt["ok"] === true : undefined;
}
