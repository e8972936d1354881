/** The refusal of a transaction that is larger than a node takes. */

/** Default of the setting `production.transactionBytes`. */
export const NODE_TRANSACTION_BYTES = 64 * 1024;

export const KEEP_A_HASH = "keep documents elsewhere, and only their hashes on the chain (docs/guides/applications.md)";

/**
 * @param ofNode bytes that the node takes
 * @param ofChain bytes that the chain allows
 */
export function tooLargeText(bytes: number, ofNode: number, ofChain: number): string {
  const setting =
    ofNode < ofChain
      ? `its setting production.transactionBytes can be raised to ${ofChain}, the chain's limit`
      : "that is the chain's limit, which the setting production.transactionBytes cannot exceed";
  return `the transaction has ${bytes} bytes, this node takes at most ${ofNode}: ${setting}. Better ${KEEP_A_HASH}`;
}
