/**
 * The outcomes of calls with an idempotency key, which the chain writes together with their effects [O3]. The application
 * never sees a key, so no code can lose or change a record.
 */
import { encodeFailure, isFailureReceipt } from "../execution/failureReceipt.ts";
import type { StateAccess } from "../execution/application.ts";
import { findLibraryRecord } from "../legacy/libraryKeys.ts";
import { encodeTextPart } from "../state/keyParts.ts";
import { describeUsedKey, type KeyUse } from "./keyedCalls.ts";
import { hashOperations } from "./operationsHash.ts";
import type { KeyedPayload } from "./keyedPayload.ts";
import { listOwners } from "./keyOwners.ts";
import { type OutcomeRecord, readCalendar, readRecords, type RecordReader, writeRecord } from "./recordStore.ts";
import { readSeenHeight } from "./seenHeight.ts";

/** The place of a transaction that is being executed, and the time of its block, ms. */
export type RecordPlace = Omit<OutcomeRecord, "hash" | "receipt"> & { readonly time: number };

interface CallRecords {
  /** A success from before version 9 of the rules has no receipt. */
  readonly success: OutcomeRecord | (KeyUse & { readonly receipt?: undefined }) | undefined;
  readonly lastFailure: OutcomeRecord | undefined;
  /** The name of the call's next record. */
  readonly name: string;
}

/** @param time of the block that reads, ms */
export function findCallRecords(
  state: RecordReader,
  { author, key }: Pick<KeyedPayload, "author" | "key">,
  time: number,
): CallRecords {
  const owners = listOwners(state, author, time);
  const ownedKeys = owners.map((owner) => encodeTextPart(owner) + encodeTextPart(key));
  const names = ownedKeys.map((ownedKey) => `k${ownedKey}`);
  const calendar = readCalendar(state);
  const records = readRecords(state, names, calendar).sort((a, b) => b.height - a.height);
  const earlier = calendar.lacksLibraryKeys ? undefined : findLibraryRecord(state, ownedKeys, time);
  return {
    success: records.find(({ receipt }) => !isFailureReceipt(receipt)) ?? earlier,
    lastFailure: records.find(({ receipt }) => isFailureReceipt(receipt)),
    name: names[0] as string,
  };
}

/**
 * Executes an attempt of a call unless a record decides it, and records its outcome. A failure decides every attempt whose
 * sender had not seen that failure's block, so that no attempt which is still under way can contradict it.
 * @returns the attempt's receipt
 */
export function executeAttempt(
  state: StateAccess,
  call: KeyedPayload,
  nonce: Uint8Array,
  place: RecordPlace,
  execute: (payload: Uint8Array) => Uint8Array,
): Uint8Array {
  const { success, lastFailure, name } = findCallRecords(state, call, place.time);
  const hash = hashOperations(call.operations);
  if (success !== undefined)
    return encodeFailure({ code: "TRANSACTION_FAILED", message: describeUsedKey(success, hash) });
  if (lastFailure !== undefined && readSeenHeight(nonce) < lastFailure.height) return lastFailure.receipt.slice();
  const receipt = execute(call.payload);
  writeRecord(state, name, { ...place, hash, receipt }, place.time);
  return receipt;
}
