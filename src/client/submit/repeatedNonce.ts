/**
 * Signs a transaction whose nonce its caller has chosen, and may have used before. A signature is bound to one chain, so
 * after a recovery a new one would give an executed transaction a second id, under which it would run again.
 */
import type { ChainIdentity } from "../chainIdentity.ts";
import { ClientError } from "../errors.ts";
import type { ReadOptions, WithDeadline } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { retryUntil } from "../request/retryUntil.ts";
import { readKeyedOperations } from "./keyedOperations.ts";
import { signEncodedTransaction, type Signer } from "./signer.ts";
import { attachTransactionId, type EncodedTransaction } from "./transactionEncoding.ts";
import { findTransactionOnAnyNode } from "./transactionState.ts";

/** Returns the transaction as an earlier chain has executed it, or else signed for the present one. Throws ClientError. */
export async function signOnce(
  { bytes, isNew }: EncodedTransaction,
  signer: Signer,
  { chainId, continues, latestOldExpiry }: ChainIdentity,
  caller: HttpCaller,
  options: ReadOptions & WithDeadline,
): Promise<Uint8Array> {
  if (isNew === true || continues === undefined) return signEncodedTransaction(bytes, signer, chainId);
  const { expiresAt } = attachTransactionId(bytes);
  const isKeyless = readKeyedOperations(bytes) === undefined;
  // After a reset of the time, an old transaction can have any expiry. One with a key is recognised by that.
  const isEarly = expiresAt <= latestOldExpiry;
  const earlierChains = new Set(isKeyless || isEarly ? [continues] : []);
  for (const earlierChain of earlierChains) {
    const { id, bytes: earlier } = attachTransactionId(await signEncodedTransaction(bytes, signer, earlierChain));
    const state = await retryUntil({ deadline: 0, ...options }, caller.platform, () =>
      findTransactionOnAnyNode(id, options, caller),
    );
    if (state.status === "irreversible") return earlier;
    if (state.status !== "unknown") continue;
    // A node without the earlier outcomes rules out no expiry, which must not keep every new call from being signed.
    if (isKeyless && isEarly && expiresAt < (state.unrecordedBefore ?? 0)) {
      const message = `transaction ${id} may have run before the chain's recovery; ask a node whose genesis.state tells`;
      throw new ClientError("OUTCOME_UNKNOWN", message, { id });
    }
    // The genesis names only the last of several recoveries.
    if (earlierChain === continues) for (const older of state.olderChains ?? []) earlierChains.add(older);
  }
  return signEncodedTransaction(bytes, signer, chainId);
}
