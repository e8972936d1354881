import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { equalBytes } from "../../../base/bytes.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { createStaticProducerLookup } from "../../../chain/producers/producerSets.ts";
import { decodeCertificate } from "../../../consensus/certificate.ts";
import { type AckSignatures, AckTable } from "../../../consensus/leading/ackTable.ts";
import { makeLedger } from "../../fixtures/memoryLedger.ts";
import {
  CHAIN_ID,
  fakeSignature,
  KEYS,
  type NaiveBlock,
  naiveChild,
  naiveGenesis,
  testGenesis,
} from "../../fixtures/naiveChain.ts";

const genesis = testGenesis({}, KEYS);
const SELF = KEYS[0] as string;
const VIEW = 2;
const MAJORITY = 3;

/** Ten blocks of one view. */
function makeLine(): BlockNode[] {
  const { ledger } = makeLedger(genesis);
  const nodes: BlockNode[] = [];
  let parent: NaiveBlock = naiveGenesis(genesis);
  for (let i = 0; i < 10; i++) {
    parent = naiveChild(genesis, parent, { view: VIEW });
    ledger.add(parent.block);
    nodes.push(ledger.get(parent.id) as BlockNode);
  }
  return nodes;
}
const nodes = makeLine();
const ack = (signer: string, node: BlockNode): { node: BlockNode; signature: Uint8Array } => ({
  node,
  signature: fakeSignature(signer + node.id),
});
const SIGNATURES: AckSignatures = {
  self: SELF,
  sign: (node) => fakeSignature(SELF + node.id),
  isValid: (signer, { node, signature }) => equalBytes(signature, fakeSignature(signer + node.id)),
};

describe("a leader's acks (docs/design/protocol.md, sections 4 and 5)", () => {
  it("The highest block that a majority has acknowledged is committed [S3], with a valid certificate", async () => {
    const acks = fc.array(fc.tuple(fc.nat(KEYS.length - 1), fc.nat(nodes.length - 1)), { maxLength: 20 });
    await fc.assert(
      fc.property(acks, (given) => {
        const table = new AckTable();
        const best = new Map<string, BlockNode>();
        for (const [who, what] of given) {
          const [signer, node] = [KEYS[who] as string, nodes[what] as BlockNode];
          const news = node.height > (best.get(signer)?.height ?? 0);
          expect(table.record(signer, ack(signer, node))).toBe(news);
          if (news) best.set(signer, node);
        }
        const holders = (height: number): number => [...best.values()].filter((node) => node.height >= height).length;
        const committed = nodes.filter((node) => holders(node.height) >= MAJORITY).at(-1);
        expect(table.findCommitted(nodes.at(-1) as BlockNode, 0)?.id).toBe(committed?.id);
        if (committed === undefined) return;

        const bytes = table.buildCertificate(committed, SIGNATURES) as Uint8Array;
        const certificate = decodeCertificate(bytes, CHAIN_ID, createStaticProducerLookup(genesis.configuration));
        if (!certificate.ok) throw new Error(certificate.error.detail);
        expect([certificate.value.id, certificate.value.claims.length]).toEqual([committed.id, MAJORITY]);
        for (const { key, signature } of certificate.value.claims) {
          const of = key === SELF ? committed : (best.get(key) as BlockNode);
          expect(signature).toEqual(fakeSignature(key + of.id));
        }
      }),
      { numRuns: 300 },
    );
  });

  it("The certificate contains the acks nearest above the block, so that its path is short", () => {
    const table = new AckTable();
    [9, 3, 2, 8].forEach((height, i) =>
      table.record(KEYS[i + 1] as string, ack(KEYS[i + 1] as string, nodes[height] as BlockNode)),
    );
    const bytes = table.buildCertificate(nodes[2] as BlockNode, SIGNATURES) as Uint8Array;
    const certificate = decodeCertificate(bytes, CHAIN_ID, createStaticProducerLookup(genesis.configuration));
    expect(certificate.ok && certificate.value.claims.map((claim) => claim.key)).toEqual([KEYS[3], KEYS[2], KEYS[4]]);
  });

  it("A certificate takes the next ack in place of one with a wrong signature [S14]", () => {
    const table = new AckTable();
    const [committed, above] = [nodes[2] as BlockNode, nodes[5] as BlockNode];
    table.record(KEYS[1] as string, { node: committed, signature: fakeSignature("garbled") });
    for (const key of [KEYS[2], KEYS[3]]) table.record(key as string, ack(key as string, committed));
    expect(table.findCommitted(committed, 0)?.id).toBe(committed.id);
    expect(table.buildCertificate(committed, SIGNATURES)).toBeUndefined();
    table.record(KEYS[4] as string, ack(KEYS[4] as string, above));
    const certificate = decodeCertificate(
      table.buildCertificate(committed, SIGNATURES) as Uint8Array,
      CHAIN_ID,
      createStaticProducerLookup(genesis.configuration),
    );
    expect(certificate.ok && certificate.value.claims.map((claim) => claim.key)).toEqual([KEYS[2], KEYS[3], KEYS[4]]);
  });

  it("A repeated ack replaces one with a wrong signature, and no other [S14]", () => {
    const table = new AckTable();
    const [committed] = nodes as [BlockNode];
    const [first, second, third] = KEYS.slice(1) as [string, string, string];
    table.record(first, { node: committed, signature: fakeSignature("garbled") });
    expect(table.record(first, ack(first, committed))).toBe(false);
    for (const key of [second, third]) table.record(key, ack(key, committed));
    expect(table.buildCertificate(committed, SIGNATURES)).toBeUndefined();
    expect(table.record(second, ack(second, committed))).toBe(false);
    expect(table.record(first, ack(first, committed))).toBe(true);
    expect(table.buildCertificate(committed, SIGNATURES)).toBeDefined();
  });
});
