/** Forges blocks for a Byzantine producer, bypassing its replica, and equivocation evidence against fabricated keys. */
import { fromTrustedHex, toHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { assembleBlock, type Block, encodeBody, hashAttachment } from "../../../chain/block/block.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { type BlockRef, type Header, headerMessage } from "../../../chain/block/header.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import * as merkle from "../../../chain/history/merkle.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { encodeBlockEvidence, encodeViewChangeEvidence, encodeVoteEvidence } from "../../../consensus/bft/evidence.ts";
import { hashViewChange, hashVote } from "../../../consensus/messages/bft.ts";
import { PEER_MESSAGES } from "../../../consensus/peers/messages.ts";
import type { BehaviourFactory, ByzantineToolkit, Signer } from "./toolkit.ts";

/** A block, with the data needed to forge a child of it. */
export interface ParentBlock {
  readonly block: Block;
  /** Merkle frontier over the ids of all blocks up to and including this one. */
  readonly frontier: merkle.Frontier;
}

export interface BlockContent {
  readonly transactions?: readonly Uint8Array[];
  readonly nextConfiguration?: Configuration;
  readonly entry?: Uint8Array;
  readonly proof?: Uint8Array;
  readonly bill?: Uint8Array;
}

/**
 * Forges a block in its parent's view, dated 1 ms after the parent. If it has transactions or a next producer set, it
 * is invalid, but only execution reveals that.
 */
export function forgeBlock(
  toolkit: Pick<ByzantineToolkit, "chainId" | "key" | "sign">,
  parent: ParentBlock,
  fields: Partial<Header> = {},
  content: BlockContent = {},
): ParentBlock {
  const { transactions = [], ...attachments } = content;
  const { nextConfiguration, entry, proof, bill } = attachments;
  const list = encodeList(transactions);
  const { entryHash: _, proofHash: __, nextConfiguration: ___, billHash: ____, ...above } = parent.block.header;
  const [entryHash, proofHash] = [hashAttachment(entry), hashAttachment(proof)];
  const { headerBytes, signature } = signHeader(toolkit.chainId, toolkit, {
    ...above,
    height: above.height + 1,
    parent: parent.block.id,
    producer: toolkit.key,
    time: above.time + 1,
    transactionRoot: toHex(merkle.computeMerkleRoot(merkle.hashLeaves(list.buffer, list.offsets))),
    receiptRoot: toHex(merkle.EMPTY_ROOT),
    historyRoot: toHex(merkle.computeFrontierRoot(parent.frontier)),
    closing: false,
    ...(entryHash !== undefined && { entryHash }),
    ...(proofHash !== undefined && { proofHash }),
    ...(bill && { billHash: hashAttachment(bill) as string }),
    ...(nextConfiguration && { nextConfiguration: nextConfiguration.hash }),
    ...fields,
  });
  const body = encodeBody(list.buffer, attachments);
  const made = assembleBlock(headerBytes, signature, body);
  if (!made.ok) throw new Error(`not even a block: ${made.error.code}`);
  return {
    block: made.value,
    frontier: merkle.appendLeaf(parent.frontier, merkle.hashLeaf(fromTrustedHex(made.value.id))),
  };
}

/** Forges an invalid child of `wanted`, so that the receiver requests the missing parent `wanted`. */
export function forgeChildToTriggerFetch(toolkit: ByzantineToolkit, wanted: ParentBlock): Block {
  return forgeBlock(toolkit, wanted, { historyRoot: "0".repeat(64) }).block;
}

/**
 * Generates `count` fake keys, and forges a block that proposes them as producers without any approval.
 * @returns the block, and payloads with each kind of equivocation evidence against each key
 */
export function forgeFakeProducerSet(
  toolkit: ByzantineToolkit,
  parent: ParentBlock,
  count: number,
  fields: Partial<Header> = {},
): ParentBlock & { readonly evidence: readonly Uint8Array[] } {
  const signers = Array.from({ length: count }, () => toolkit.createFakeKey());
  const nextConfiguration = makeConfiguration(signers.map(({ key }) => key));
  const evidence = signers.flatMap((signer) => forgeEvidence(toolkit.chainId, signer, parent.block.header));
  return { ...forgeBlock(toolkit, parent, fields, { nextConfiguration }), evidence };
}

function forgeEvidence(chainId: string, signer: Signer, header: Header): Uint8Array[] {
  const { key } = signer;
  const block = (time: number) => signHeader(chainId, signer, { ...header, producer: key, time });
  const vote = (commit: boolean, ref: BlockRef) => ({
    commit,
    vote: ref,
    signature: signer.sign(hashVote(chainId, commit, ref)),
  });
  const [one, other] = ["1", "2"].map((digit) => ({ view: 1, height: 1, id: digit.repeat(64) })) as [
    BlockRef,
    BlockRef,
  ];
  const report = { view: 2, highQc: { ...one, view: 0 } };
  return [
    encodeBlockEvidence(block(1), block(2)),
    encodeVoteEvidence(key, vote(false, one), vote(false, other), []),
    encodeViewChangeEvidence(key, vote(true, one), {
      ...report,
      signature: signer.sign(hashViewChange(chainId, report)),
    }),
  ].map(PEER_MESSAGES.evidence.encode);
}

function signHeader(chainId: string, signer: Signer, header: Header): Pick<Block, "headerBytes" | "signature"> {
  const headerBytes = headerMessage.encode(header);
  return {
    headerBytes,
    signature: signer.sign(computeSigningDigest("block", chainId, fromTrustedHex(sha256Hex(headerBytes)))),
  };
}

/**
 * Once in each view that the producer leads, proposes fake producers in a sibling of its newest block, then sends
 * evidence against them.
 */
export const proposeFakeProducers: BehaviourFactory = (toolkit) => {
  let lastView = 0;
  return {
    tick() {
      const { block, parent, view } = toolkit.ledger.head;
      if (block.header.producer !== toolkit.key || parent?.view !== view || view <= lastView) return;
      lastView = view;
      const invented = forgeFakeProducerSet(toolkit, parent, toolkit.random.integer(1, 4), { time: block.header.time });
      for (const to of toolkit.others) {
        toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(invented.block));
        for (const payload of invented.evidence) toolkit.sendPayload(to, "urgent", payload);
      }
    },
  };
};
