/** Header rule for a block that opens a view, if the timeout certificate reports a block below those in memory. */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../chain/block/block.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import { createStaticProducerLookup, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { encodeQuorumCertificate, encodeTimeoutJustification } from "../../../consensus/bft/certificates.ts";
import { createBftHeaderRule } from "../../../consensus/bft/headerRule.ts";
import { createCertificateDecoder } from "../../../consensus/proofs/certificateDecoder.ts";
import { CHAIN_ID, fakeSignature, KEYS, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis({}, KEYS.slice(0, 4));
const zero = naiveGenesis(genesis);
const reported = naiveChild(genesis, zero, { view: 1 });
const { findProducerSets } = createStaticProducerLookup(genesis.configuration);
const rule = createBftHeaderRule(
  { chainId: CHAIN_ID, findProducerSets, genesis: { view: 0, height: 0, id: zero.id } },
  createCertificateDecoder(genesis),
);

const sign = (signer: number) => ({ signer, signature: fakeSignature(`${signer}`) });
const { view, height, id } = reported as BlockRef;
const highest = encodeQuorumCertificate(false, reported.block.headerBytes, [0, 1, 2].map(sign));
const reports = [0, 1, 2].map((signer) => ({ ...sign(signer), highQc: { view, height, id } }));

/** Block 41 opens view 5 with a report of block 1, which this node released long ago. */
const block = {
  id: "b".repeat(64),
  header: { height: 41, view: 5, producer: KEYS[5 % 4], irreversibleHeight: 30 },
  entry: encodeTimeoutJustification(5, reports, highest),
} as unknown as Block;
const parent = {
  block: { id: "a".repeat(64), header: { height: 40, view: 4, closing: false, irreversibleHeight: 30 } },
  setsAfter: makeSingleSet(genesis.configuration),
} as unknown as BlockNode;

describe("a report about a block below those in memory", () => {
  const judge = (idAt: (height: number) => string | undefined) =>
    rule(block, parent, { getAncestorId: idAt, findProducerSets })?.code;

  it("The reported block counts as an ancestor if the block at its height is unknown", () => {
    expect(judge((at) => (at < 30 ? undefined : "a".repeat(64)))).toBeUndefined();
  });
  it("The reported block is refused if another block is known at its height", () => {
    expect(judge(() => "c".repeat(64))).toBe("NOT_FROM_HIGHEST");
    expect(judge(() => id)).toBeUndefined();
  });
});
