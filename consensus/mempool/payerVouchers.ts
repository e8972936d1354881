/**
 * While a usage cap is in force, a forwarded transaction carries a voucher signed by the producer that pays for it
 * [M1]. A follower's voucher counts only at a producer that admits it, which then submits the transaction itself.
 */
import { NO_VOUCHER, type Voucher, VOUCHER_IDS_MAX, hashPayerVoucher } from "../../chain/block/usageBill.ts";
import { encodeList } from "../../chain/block/byteList.ts";
import { isMember } from "../../chain/producers/producerSets.ts";
import type { PoolEntry } from "./mempool.ts";
import { encodeTransactionForward } from "./messages.ts";
import type { Core } from "../protocol/context.ts";
import { hasUsageCaps } from "../peers/payers.ts";

/** The producers that can pay for the transactions of a node. */
export function listPayingProducers({ ledger, options }: Core, node: string): readonly string[] {
  const sets = ledger.head.setsAfter;
  return isMember(sets, node)
    ? [node]
    : (options.findAdmittingProducers?.(node) ?? []).filter((key) => isMember(sets, key));
}

/** Returns the follower that signed a voucher; undefined if the signer is a producer or no cap is in force. */
export function findSigningFollower(core: Core, voucher: Voucher | undefined): string | undefined {
  if (voucher === undefined || !hasUsageCaps(core)) return undefined;
  return isMember(core.ledger.head.setsAfter, voucher.signer) ? undefined : voucher.signer;
}

/**
 * Lists the nodes to which this node forwards its transactions: the reachable producers that pay for it while usage
 * caps apply, otherwise the leader.
 */
export function listForwardTargets(core: Core, leader: string, reaches: (node: string) => boolean): string[] {
  const { self } = core.options;
  const sponsors = hasUsageCaps(core)
    ? listPayingProducers(core, self).filter((key) => key !== self && reaches(key))
    : [];
  return sponsors.length > 0 ? sponsors : [leader];
}

/**
 * Encodes transactions for forwarding. While usage caps apply, signs a voucher (an agreement to pay) for the locally
 * submitted ones that have none yet.
 */
export function encodeForwardedBatch(core: Core, entries: readonly PoolEntry[]): Uint8Array {
  const list = encodeList(entries.map(({ bytes }) => bytes));
  if (!hasUsageCaps(core)) return encodeTransactionForward(list);
  const { options } = core;
  const unsigned = entries.filter(({ source, voucher }) => source === undefined && voucher?.signer !== options.self);
  for (let at = 0; at < unsigned.length; at += VOUCHER_IDS_MAX) {
    const batch = unsigned.slice(at, at + VOUCHER_IDS_MAX);
    const ids = batch.map(({ id }) => id);
    const voucher = {
      signer: options.self,
      ids,
      signature: options.sign(hashPayerVoucher(options.genesis.chainId, ids)),
    };
    for (const entry of batch) entry.voucher = voucher;
  }
  return encodeTransactionForward(list, [...new Set(entries.flatMap(({ voucher }) => voucher ?? []))]);
}

/**
 * Indexes a frame's vouchers by transaction id. They are copied, because a subarray would keep the whole frame in
 * memory.
 */
export function indexVouchers(vouchers: readonly Voucher[]): Map<string, Voucher> {
  const copies = vouchers.map((voucher) => ({ ...voucher, signature: Uint8Array.from(voucher.signature) }));
  return new Map(copies.flatMap((voucher) => voucher.ids.map((id) => [id, voucher])));
}

/**
 * Returns the voucher that says which producer is charged for a transaction in this node's block; undefined if this
 * node pays.
 */
export function chooseVoucher({ source, voucher }: PoolEntry): Voucher | undefined {
  return source === undefined ? undefined : (voucher ?? NO_VOUCHER);
}

/**
 * Replaces a forwarded transaction's voucher with a fallback voucher from another signer.
 * @returns false if it has none
 */
export function switchToSpareVoucher(entry: PoolEntry): boolean {
  const spare = entry.source === undefined ? undefined : entry.spareVouchers?.pop();
  if (spare !== undefined) entry.voucher = spare;
  return spare !== undefined;
}
