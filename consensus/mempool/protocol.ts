/** Nodes forward transactions to the leader, and remind the producers of those that wait too long. */
import { toHex } from "../../base/bytes.ts";
import type { PeerKey } from "../../base/key.ts";
import { toVoucherSignatureClaim } from "../../chain/block/usageBill.ts";
import { CAP_RULES } from "../../chain/versions.ts";
import { BACKLOG_STEPS, WEIGHT_MAX_STEPS } from "./backlog.ts";
import type { MempoolContext } from "./context.ts";
import { SUSPECTS_MAX } from "./disputedTransactions.ts";
import { MEMPOOL_MESSAGES } from "./messages.ts";
import type { TransactionIntake } from "./transactionIntake.ts";
import type { TransactionRebroadcast } from "./transactionRebroadcast.ts";
import { TRANSACTION_CACHE_SIZE, type VerifiedTransactions, listForwardedSignatures } from "./verifiedTransactions.ts";
import { type Protocol, accept } from "../protocol/protocol.ts";
import type { Flow } from "../peers/peerWorkLimiter.ts";

export interface MempoolParts {
  readonly intake: TransactionIntake;
  readonly rebroadcast: TransactionRebroadcast;
  readonly verifiedTransactions: VerifiedTransactions<Flow>;
}

export const MEMPOOL_PROTOCOL: Protocol<typeof MEMPOOL_MESSAGES, MempoolContext & MempoolParts> = {
  messages: MEMPOOL_MESSAGES,
  createHandlers(parts) {
    const { chainId } = parts.options.genesis;
    const isKnown = (id: Uint8Array): boolean =>
      parts.mempool.get(toHex(id)) !== undefined || parts.ledger.findTransaction(id) !== undefined;
    return {
      transactionForward({ transactions, vouchers = [] }, { from }) {
        // Vouchers serve usage caps, so no honest node sends one under rules that lack caps.
        if (vouchers.length > 0 && parts.ledger.nextVersions.rules < CAP_RULES) return "drop";
        const findClaims = () => listForwardedSignatures(chainId, transactions, isKnown, parts.verifiedTransactions);
        const take = (source: PeerKey): void =>
          parts.intake.onForwardedTransactions(source, transactions, from, vouchers);
        const found = findClaims();
        for (const voucher of vouchers) found.claims.push(toVoucherSignatureClaim(chainId, voucher));
        return { ...found, isStillDuplicate: () => findClaims().claims.length === 0, take };
      },
      transactionIds: ({ ids }) => accept((source) => parts.rebroadcast.onTransactionIds(source, ids)),
    };
  },
  bounds: {
    mempoolCount: { size: (parts) => parts.mempool.count, max: ({ settings }) => settings.mempoolTransactions },
    mempoolBytes: { size: (parts) => parts.mempool.bytes, max: ({ settings }) => settings.mempoolBytes },
    submittedSteps: { size: (parts) => parts.mempool.backlog.steps, max: BACKLOG_STEPS + WEIGHT_MAX_STEPS },
    suspectedTransactions: { size: (parts) => parts.mempool.suspected, max: SUSPECTS_MAX },
    verifiedTransactions: { size: (parts) => parts.verifiedTransactions.size, max: 2 * TRANSACTION_CACHE_SIZE },
  },
};
