/**
 * The validity rules of a block, shared by streams, ranges, node startup, backups, imports, snapshots and `cairn
 * inspect verify` (docs/design/protocol.md, section 3, "Valid blocks").
 * 1. It decodes, and its body matches the hashes in its header (`assembleBlock`). Every `Block` has passed this check.
 * 2. Its header is valid, given its parent: {@link findRuleViolation}.
 * 3. Its signatures are valid: {@link listBlockSignatures}, and the engine's `listAttachmentSignatures`.
 * 4. Its execution gives the roots in its header.
 *
 * The id covers every byte of a block except the producer's signature. A certificate therefore vouches for the
 * signatures in the body, but not for the producer's. A copy with a wrong producer signature is *spoiled*: another copy
 * of the same block may be valid.
 */
import { sha256Hex } from "../base/hash.ts";
import { decodeUsageBill, toVoucherSignatureClaim } from "./block/usageBill.ts";
import { type Block, toBlockSignatureClaim } from "./block/block.ts";
import { getElement } from "./block/byteList.ts";
import { headerMessage } from "./block/header.ts";
import type { SignatureClaim } from "./block/signing.ts";
import type { ExecutionEnvironment } from "./execution/execution.ts";
import type { BlockNode, InvalidReason } from "./blockNode.ts";
import { type HeaderRule, type HeaderRuleContext, validateHeader } from "./headerRules.ts";
import { mayHaveSignatures, listTransactionSignatures } from "./producers/transactionSignatures.ts";

/**
 * Returns the first header rule of the chain or its consensus engine that a block violates; undefined if there is none.
 */
export function findRuleViolation(
  block: Block,
  parent: Pick<BlockNode, "block" | "frontier" | "sets" | "setsAfter">,
  setting: Pick<ExecutionEnvironment, "limits" | "versions">,
  engineRule: HeaderRule,
  chain: HeaderRuleContext,
): InvalidReason | undefined {
  return validateHeader(block, parent, setting) ?? engineRule(block, parent, chain);
}

/** A signature to verify in a block. `transaction` is the index of the transaction that contains it, if any. */
export type BlockClaim = SignatureClaim & { readonly transaction?: number; readonly isVoucher?: true };

/**
 * Lists the signatures to verify in a block: the producer's, the payers' (in vouchers) and the transactions'.
 * @param rules rules version of the block; undefined if not known yet
 * @param isChecked whether the signatures of the transaction at this index are already verified
 */
export function listBlockSignatures(
  chainId: string,
  block: Block,
  rules: number | undefined,
  isChecked?: (transaction: number) => boolean,
): BlockClaim[] {
  const claims: BlockClaim[] = [toBlockSignatureClaim(chainId, block)];
  for (const { voucher } of decodeUsageBill(block.bill).vouchers)
    claims.push({ ...toVoucherSignatureClaim(chainId, voucher), isVoucher: true });
  const { buffer, offsets, count } = block.transactions;
  for (let i = 0; i < count; i++) {
    if (!mayHaveSignatures(buffer, offsets[2 * i] as number, offsets[2 * i + 1] as number) || isChecked?.(i)) continue;
    for (const { key, digest, signature } of listTransactionSignatures(
      chainId,
      getElement(block.transactions, i),
      rules,
    ))
      claims.push({ key, digest, signature, transaction: i });
  }
  return claims;
}

/** Whether a copy of a block lacks a valid signature of its producer. The body is not needed. */
export function hasInvalidSignature(
  chainId: string,
  { headerBytes, signature }: Pick<Block, "headerBytes" | "signature">,
  verify: (claim: SignatureClaim) => boolean,
): boolean {
  const header = headerMessage.decode(headerBytes);
  return (
    !header.ok ||
    !verify(toBlockSignatureClaim(chainId, { id: sha256Hex(headerBytes), header: header.value, signature }))
  );
}
