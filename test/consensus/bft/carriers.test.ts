/** Which carriers a BFT producer may prepare [E1]. */
import { expect, it } from "vitest";
import { headerMessage } from "../../../chain/block/header.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { encodeQuorumCertificate, encodeTimeoutJustification } from "../../../consensus/bft/certificates.ts";
import { extendsSameBlockAsHighQc } from "../../../consensus/bft/headerRule.ts";
import { makeLedger } from "../../fixtures/memoryLedger.ts";
import { testGenesis } from "../../fixtures/naiveChain.ts";

const { header } = makeLedger(testGenesis()).ledger.head.block;

function nodeOf(digit: string, parent?: BlockNode, entry?: Uint8Array): BlockNode {
  const sets = parent === undefined ? {} : { successor: {} };
  return { id: digit.repeat(64), height: (parent?.height ?? 4) + 1, parent, sets, block: { entry } } as BlockNode;
}

const LAST = nodeOf("1");
const CARRIER = nodeOf("2", LAST);
const RIVAL = nodeOf("3");
const ledger = { get: (id: string) => [LAST, CARRIER, RIVAL].find((each) => each.id === id) };

it.each([
  ["a carrier of the same block", LAST, true],
  ["a carrier on top of such a carrier", CARRIER, true],
  ["a block of another branch", RIVAL, false],
  ["a block of an unknown branch", nodeOf("4"), false],
])("A carrier in the place of %s", (_, below, isPrepared) => {
  const highQc = { view: 7, height: below.height + 1, id: "5".repeat(64) };
  const reported = headerMessage.encode({ ...header, view: 7, height: highQc.height, parent: below.id });
  const report = { signer: 0, highQc, signature: new Uint8Array(64) };
  const entry = encodeTimeoutJustification(8, [report], encodeQuorumCertificate(false, reported, []));
  expect(extendsSameBlockAsHighQc(nodeOf("6", LAST, entry), ledger)).toBe(isPrepared);
});
