/**
 * The cost of a transaction in steps: the steps of its sandboxed code, plus fees for its size, its signature and its
 * handling.
 */
import { toBinaryString } from "../../base/bytes.ts";
import { hasSignatureField } from "../block/transaction.ts";

/**
 * Fees in steps. A signature costs about the time of its verification. A byte costs more than its CPU time, because
 * every link and disk carries it: 20 MB cost as much as one second of execution.
 */
export const FEES = { transaction: 400, byte: 4, signature: 8_000 } as const;

/** Fee of an encoded transaction, whatever its result, in steps. */
export function computeFee(bytes: Uint8Array, start = 0, end = bytes.length): number {
  return FEES.transaction + FEES.byte * (end - start) + (hasSignatureField(bytes, start, end) ? FEES.signature : 0);
}

const NAME_BYTES = 64;
const COLON = 0x3a;

/** Returns a key that payloads of similar cost share: the name of the first operation in JSON, and the size class. */
export function classifyPayload(payload: Uint8Array): string {
  const start = payload.subarray(0, NAME_BYTES);
  return toBinaryString(start.subarray(0, start.indexOf(COLON) + 1)) + Math.clz32(payload.length);
}
