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
 * Default size limit of a response or a streamed event. It is near JavaScript's maximum string length, because each of
 * a block's 20,000 transactions may have a maximum-size receipt.
 */
export const RESPONSE_MAX_BYTES = 500 * 1024 * 1024;
/**
 * Size limit of a response or file with a state proof. A page holds 8 MiB plus one entry of up to 64 MiB, a
 * transaction's write limit. The JSON repeats the entries beside the proof, at up to seven times their size.
 */
export const STATE_PROOF_BYTES = 192 * 1024 * 1024;
