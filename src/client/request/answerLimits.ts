/**
 * Sizes up to which the client reads answers. They follow from the limits of nodes: an answer that is thrown away may
 * tell of work that is done, or be the only way past a block.
 */
import { RECEIPT_MAX_BYTES } from "../../application/json.ts";

/** An error, with its message and details. */
export const ERROR_BYTES = 64 * 1024;
/** The result of one transaction: its receipt, and id, place or message around it. */
export const RESULT_LINE_BYTES = RECEIPT_MAX_BYTES + 16 * 1024;
/**
 * Any other answer, and an event of a stream. Only the length of strings in JavaScript sets this limit, because each of
 * the 20,000 transactions of a block may have the largest receipt.
 */
export const ANSWER_BYTES = 500 * 1024 * 1024;
/**
 * An answer or a file with a proof of the state. A page has 8 MiB and one more entry, which may have the 64 MiB that a
 * transaction can write. Beside the proof, JSON repeats the entries in up to seven times their size.
 */
export const STATE_PROOF_BYTES = 192 * 1024 * 1024;
