/**
 * A block's bill lists the members that pay for its transactions, and how much of their caps (quotas) they have used.
 * Only a chain with caps has bills. Bills are not part of the state, because a replay with substitute application code
 * counts different steps.
 */
import { type Decoded, fixedBytes, hash, message, nested, repeated, uint } from "../../base/codec.ts";
import { fromTrustedHex } from "../../base/bytes.ts";
import { HARD_LIMITS, PRODUCERS_MAX, SIGNATURE_BYTES } from "../constants.ts";
import { type SignatureClaim, computeSigningDigest } from "./signing.ts";

/**
 * Maximum number of transactions per voucher (a node's signed statement that it pays for them). A block stores all ids
 * of a voucher, even if it contains only one of the transactions.
 */
export const VOUCHER_IDS_MAX = 16;
/**
 * Maximum number of vouchers (signed statements of who pays for transactions) per block. Together they use at most 42
 * KiB of the block's attachments.
 */
export const BILL_VOUCHERS_MAX = 64;

/** A node's signed statement that it has submitted these transactions, and pays for them. */
export const voucherMessage = message("Voucher", {
  signer: hash(1),
  ids: repeated(hash(2), VOUCHER_IDS_MAX),
  signature: fixedBytes(3, SIGNATURE_BYTES),
});
export type Voucher = Decoded<typeof voucherMessage>;

/** The vouchers (signed statements of who pays) that end a network frame of forwarded transactions. */
export const voucherListMessage = message("VoucherList", {
  vouchers: repeated(nested(2, voucherMessage), HARD_LIMITS.blockTransactions),
});

/** Placeholder for a forwarded transaction that has no voucher, that is, no signed statement of who pays for it. */
export const NO_VOUCHER: Voucher = { signer: "", ids: [], signature: new Uint8Array(0) };

export const redeemedVoucherMessage = message("RedeemedVoucher", {
  voucher: nested(1, voucherMessage),
  /** Bitmask: bit i is set if the voucher's signer pays, in this block, for the i-th transaction id of the voucher. */
  paid: uint(2),
});

/** The steps and bytes of its quota that an account has used, as of the block's time. */
export const capUseMessage = message("CapUse", { account: uint(1), steps: uint(2), bytes: uint(3) });

export const billMessage = message("Bill", {
  vouchers: repeated(nested(1, redeemedVoucherMessage), BILL_VOUCHERS_MAX),
  uses: repeated(nested(2, capUseMessage), PRODUCERS_MAX),
});
export type Bill = Decoded<typeof billMessage>;

const EMPTY_BILL: Bill = { vouchers: [], uses: [] };

/**
 * Decodes a block's billing record. Invalid bytes give an empty record, and the block then fails the check of
 * `billHash`.
 */
export function decodeUsageBill(encoded: Uint8Array | undefined): Bill {
  const decoded = encoded && billMessage.decode(encoded);
  return decoded?.ok === true ? decoded.value : EMPTY_BILL;
}

export function hashPayerVoucher(chainId: string, ids: readonly string[]): Uint8Array {
  return computeSigningDigest("voucher", chainId, fromTrustedHex(ids.join("")));
}

export function toVoucherSignatureClaim(chainId: string, { signer, ids, signature }: Voucher): SignatureClaim {
  return { key: signer, digest: hashPayerVoucher(chainId, ids), signature };
}
