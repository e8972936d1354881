/** Generates correctly signed transactions with boundary values in the payload, nonce or expiry. */
import { encodeTransaction, type Transaction, toAuthorSignatureClaim } from "../../../chain/block/transaction.ts";
import { NONCE_BYTES, SIGNATURE_BYTES } from "../../../chain/constants.ts";
import { encodeProducerChange, producerChangeMessage } from "../../../chain/producers/producerChange.ts";
import { drawExtremeMessage, drawBoundaryInteger } from "./fields.ts";
import type { MemberSource } from "./chainFieldSource.ts";
import { drawExtremeKvPayload, drawExtremePayload } from "./payloads.ts";

/** Maximum size of a transaction without its payload, in bytes. */
const OVERHEAD_BYTES = 131;

/**
 * Generates a transaction with boundary values, and registers it with the simulator's checks.
 * @param time timestamp of the block for which the transaction is meant, ms
 */
export function drawTransaction(source: MemberSource, time = source.toolkit.timeMs): Uint8Array {
  const { random, toolkit } = source;
  const { expiryAheadMs, transactionBytes } = toolkit.ledger.nextLimits;
  const payload = drawPayload(source, Math.min(source.maxBytes, transactionBytes - OVERHEAD_BYTES));
  const expiresAt = random.chance(0.7)
    ? time + random.pick([0, 2_000, expiryAheadMs])
    : drawBoundaryInteger(source, time);
  const filler = random.pick([0, 0xff, undefined]);
  const unsigned = {
    payload: payload.length > 0 ? payload : Uint8Array.of(0),
    nonce: Uint8Array.from({ length: NONCE_BYTES }, () => filler ?? random.below(256)),
    expiresAt: Math.max(1, Math.min(expiresAt, Number.MAX_SAFE_INTEGER)),
  };
  const bytes = random.chance(0.2) ? encodeTransaction(unsigned) : signTransaction(source, unsigned);
  toolkit.recordTransaction(bytes);
  return bytes;
}

function drawPayload(source: MemberSource, maxBytes: number): Uint8Array {
  const { random } = source;
  if (random.chance(0.3)) return encodeProducerChange(drawExtremeMessage(source, producerChangeMessage));
  return random.pick([drawExtremePayload, drawExtremeKvPayload])(random, maxBytes);
}

function signTransaction({ random, toolkit }: MemberSource, unsigned: Transaction): Uint8Array {
  const blank: Transaction = {
    ...unsigned,
    author: toolkit.key,
    signature: new Uint8Array(SIGNATURE_BYTES),
    ...(random.chance(0.3) && { isTextSigned: true }),
  };
  const claim = toAuthorSignatureClaim(toolkit.chainId, encodeTransaction(blank), blank);
  return encodeTransaction({ ...blank, ...(claim && { signature: toolkit.sign(claim.digest) }) });
}
