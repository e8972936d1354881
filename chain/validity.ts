/**
 * What makes a block valid, for every reader: streams, ranges, the start of a node, backups, imports, snapshots and
 * `cairn inspect verify` (docs/design/protocol.md, section 3, "Valid blocks").
 *
 *  1. It decodes, and its body is the one that its header names (`assembleBlock`). No `Block` exists without that.
 *  2. It keeps the rules of headers, given its parent: {@link findRuleViolation}.
 *  3. Its signatures hold: {@link listBlockClaims}, and the engine's `listAttachmentClaims`.
 *  4. Its execution gives the roots in its header.
 *
 * The id covers every byte of a block except the producer's signature. A certificate therefore vouches for the signatures
 * in a body, but not for that one. A copy in which it is wrong is *spoiled*: the block may be valid, and another copy good.
 */
import { sha256Hex } from "../base/hash.ts";
import { readBill, toVoucherClaim } from "./block/bill.ts";
import { type Block, toBlockClaim } from "./block/block.ts";
import { getElement } from "./block/byteList.ts";
import { headerMessage } from "./block/header.ts";
import type { SignatureClaim } from "./block/signing.ts";
import type { ExecutionEnvironment } from "./execution/execution.ts";
import type { BlockNode, InvalidReason } from "./forkDatabase.ts";
import { type HeaderRule, type HeaderRuleContext, validateHeader } from "./headerRules.ts";
import { mayHaveSignatures, listTransactionClaims } from "./producers/transactionClaims.ts";

/** The first rule of the chain or of its engine that a block breaks; undefined if it keeps all. */
export function findRuleViolation(
  block: Block,
  parent: Pick<BlockNode, "block" | "frontier" | "sets" | "setsAfter">,
  setting: Pick<ExecutionEnvironment, "limits" | "versions">,
  engineRule: HeaderRule,
  chain: HeaderRuleContext,
): InvalidReason | undefined {
  return validateHeader(block, parent, setting) ?? engineRule(block, parent, chain);
}

/** A signature of a block. `transaction` is the index of the transaction that bears it; absent for the others. */
export type BlockClaim = SignatureClaim & { readonly transaction?: number; readonly isVoucher?: true };

/**
 * Signatures of the block's producer, of its vouchers and in its transactions.
 * @param rules version of the rules that judge the block; undefined: it is not known yet
 * @param isChecked tells by its index whether a transaction's signatures are known to hold
 */
export function listBlockClaims(
  chainId: string,
  block: Block,
  rules: number | undefined,
  isChecked?: (transaction: number) => boolean,
): BlockClaim[] {
  const claims: BlockClaim[] = [toBlockClaim(chainId, block)];
  for (const { voucher } of readBill(block.bill).vouchers)
    claims.push({ ...toVoucherClaim(chainId, voucher), isVoucher: true });
  const { buffer, offsets, count } = block.transactions;
  for (let i = 0; i < count; i++) {
    if (!mayHaveSignatures(buffer, offsets[2 * i] as number, offsets[2 * i + 1] as number) || isChecked?.(i)) continue;
    for (const { key, digest, signature } of listTransactionClaims(chainId, getElement(block.transactions, i), rules))
      claims.push({ key, digest, signature, transaction: i });
  }
  return claims;
}

/** Whether the signature in a copy of a block is not its producer's. The body is not needed. */
export function hasInvalidSignature(
  chainId: string,
  { headerBytes, signature }: Pick<Block, "headerBytes" | "signature">,
  verify: (claim: SignatureClaim) => boolean,
): boolean {
  const header = headerMessage.decode(headerBytes);
  return !header.ok || !verify(toBlockClaim(chainId, { id: sha256Hex(headerBytes), header: header.value, signature }));
}
