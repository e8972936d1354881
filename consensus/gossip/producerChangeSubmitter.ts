/** Submits the change of an approved proposal as a transaction of this node, and finds out whether the chain refuses it. */
import { equalBytes } from "../../base/bytes.ts";
import { getElement } from "../../chain/block/byteList.ts";
import { encodeTransaction, prepareForSigning } from "../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../chain/constants.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import { listAcceptedChanges } from "../../chain/producers/governedSettings.ts";
import { CHANGE_REFUSALS, decodeChangeReceipt } from "../../chain/producers/producerChange.ts";
import { listTransactionSignatures } from "../../chain/producers/transactionSignatures.ts";
import type { TransactionIntake } from "../mempool/transactionIntake.ts";
import type { AcceptedChange } from "./storedProposals.ts";
import { encodeProposalText } from "./signedProposal.ts";
import type { GossipContext } from "./context.ts";

/**
 * Lifetime of the transaction that submits a proposal, ms. Kept short, because withdrawing the proposal cannot stop the
 * transaction.
 */
const SUBMISSION_TTL_MS = 10_000;
/** Fixed nonce that marks a change as submitted by a node. Retries still differ, because each has its own expiry. */
const NODE_NONCE = new Uint8Array(NONCE_BYTES);
/**
 * Refusal codes that allow a retry: they mean only that another transaction came first, or that the submission expired.
 */
const TRANSIENT_REFUSALS: ReadonlySet<string> = new Set([
  "BASE_REPLACED",
  "CHANGE_UNDER_WAY",
  "PROPOSAL_EXPIRED",
  "TRANSACTION_EXPIRED",
]);

/** Receives the reason why the chain has refused a change for good. */
type RefusalCallback = (why: string) => void;

export class ProducerChangeSubmitter {
  readonly #core: GossipContext;
  readonly #intake: TransactionIntake;
  /** The last transaction, and the time after which this node stops waiting for it. */
  #lastSubmission: { readonly id: string; readonly until: number; readonly refuse: RefusalCallback } | undefined;

  constructor(core: GossipContext, intake: TransactionIntake) {
    this.#core = core;
    this.#intake = intake;
  }

  /** Whether the last transaction may still get into the chain. */
  get isWaiting(): boolean {
    const last = this.#lastSubmission;
    return last !== undefined && this.#core.now() < last.until && this.#core.mempool.get(last.id) !== undefined;
  }

  /**
   * Submits a change. The node signs the transaction only if the chain requires signatures.
   * @param latest the latest expiry of the transaction, ms since the epoch
   */
  submit(payload: Uint8Array, latest: number, refuse: RefusalCallback): void {
    const { options, getCommonTime, now, ledger } = this.#core;
    const { chainId } = options.genesis;
    const limits = ledger.nextLimits;
    const lifetimeMs = Math.min(SUBMISSION_TTL_MS, limits.expiryAheadMs / 2);
    const expiresAt = Math.min(latest, Math.floor(getCommonTime() + lifetimeMs));
    const content = { payload, nonce: NODE_NONCE, expiresAt };
    const { digest, encode } = prepareForSigning(chainId, content, options.self);
    const bytes = limits.signaturesRequired ? encode(options.sign(digest)) : encodeTransaction(content);
    // Verify the approvals now: they may come from a damaged disk, and a node's own transaction is not checked before
    // it enters a block.
    if (!listTransactionSignatures(chainId, bytes).every(options.verify)) return refuse("a stored approval is damaged");
    const answer = this.#intake.submitInternalTransaction(bytes);
    this.#lastSubmission = { id: answer.id, until: now() + 2 * SUBMISSION_TTL_MS, refuse };
    if (answer.status === "invalid") this.#onRefused(answer.code, answer.detail);
  }

  /**
   * Checks the receipt of the last submitted transaction for a refusal. Call before the mempool drops these blocks'
   * transactions.
   */
  onIrreversible(nodes: readonly BlockNode[]): void {
    const place = this.#lastSubmission && this.#core.mempool.get(this.#lastSubmission.id)?.place;
    const node = place && nodes.find(({ height }) => height === place.height);
    const receipt = node && decodeChangeReceipt(listReceipts(node)[place.index] as Uint8Array);
    if (receipt?.ok !== false) return;
    const detail = (CHANGE_REFUSALS as Readonly<Record<string, string>>)[receipt.code];
    this.#onRefused(receipt.code, detail ?? "the chain refuses the change");
  }

  #onRefused(code: string, detail: string): void {
    if (!TRANSIENT_REFUSALS.has(code)) this.#lastSubmission?.refuse(`${detail} (${code})`);
  }
}

/** Lists the producer changes that these executed blocks have accepted. */
export function listChangesAcceptedIn(nodes: readonly BlockNode[]): AcceptedChange[] {
  return nodes.flatMap((node) =>
    listAcceptedChanges(node.block.transactions, listReceipts(node)).map(({ proposal, approvals, id, nonce }) => ({
      proposal: encodeProposalText(proposal),
      approvals,
      transaction: { id, height: node.height, byNode: equalBytes(nonce, NODE_NONCE) },
    })),
  );
}

function listReceipts({ execution }: BlockNode): Uint8Array[] {
  if (execution === undefined) return [];
  const { receipts } = execution;
  return Array.from({ length: receipts.count }, (_, index) => getElement(receipts, index));
}
