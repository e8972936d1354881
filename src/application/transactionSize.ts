/** Error message for a transaction that exceeds a node's size limit. */

/** Default of the setting `production.transactionBytes`. */
export const NODE_TRANSACTION_BYTES = 64 * 1024;

export const STORE_HASH_HINT =
  "keep documents elsewhere, and only their hashes on the chain (docs/guides/applications.md)";

/**
 * Builds the error message for an oversized transaction.
 * @param ofNode the node's size limit, in bytes
 * @param ofChain the chain's size limit, in bytes
 */
export function describeTransactionTooLarge(bytes: number, ofNode: number, ofChain: number): string {
  const setting =
    ofNode < ofChain
      ? `its setting production.transactionBytes can be raised to ${ofChain}, the chain's limit`
      : "that is the chain's limit, which the setting production.transactionBytes cannot exceed";
  return `the transaction has ${bytes} bytes, this node takes at most ${ofNode}: ${setting}. Better ${STORE_HASH_HINT}`;
}
