/**
 * Size limits for responses. They cover whatever nodes can send, because dropping a valid response could lose an
 * outcome or block a stream.
 */
import { RECEIPT_MAX_BYTES } from "../../application/json.ts";

/** Size limit of an error response. */
export const ERROR_BYTES = 64 * 1024;
/** Size limit of one transaction's result: its receipt, id, position and message. */
export const RESULT_LINE_BYTES = RECEIPT_MAX_BYTES + 16 * 1024;
/**
 * Default size limit of a response or a streamed event. Only the length of strings in JavaScript sets this limit,
 * because each of the 20,000 transactions of a block may have the largest receipt.
 */
export const RESPONSE_MAX_BYTES = 500 * 1024 * 1024;
/**
 * Size limit of a response or file with a state proof. A page has 8 MiB and one more entry, which may have the 64 MiB
 * that a transaction can write. Beside the proof, JSON repeats the entries in up to seven times their size.
 */
export const STATE_PROOF_BYTES = 192 * 1024 * 1024;
