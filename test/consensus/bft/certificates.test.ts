/**
 * Certificates of the BFT engine (docs/design/protocol.md, section 7): valid ones are accepted and forged ones are refused.
 */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import {
  decodeViewJustification,
  decodeQuorumCertificate,
  encodeQuorumCertificate,
  entryMessage,
  encodeHandoffJustification,
  quorumCertificateMessage,
  type SignedReport,
  encodeTimeoutJustification,
} from "../../../consensus/bft/certificates.ts";
import { createStaticProducerLookup, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { QC_MAX_BYTES, hashViewChange, hashVote } from "../../../consensus/messages/bft.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { utf8 } from "../../../base/bytes.ts";
import { CHAIN_ID, fakeSignature, KEYS, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis({}, KEYS.slice(0, 4));
const zero = naiveGenesis(genesis);
const one = naiveChild(genesis, zero, { view: 1 });
const two = naiveChild(genesis, one, { view: 1 });
const root: BlockRef = { view: 0, height: 0, id: zero.id };
const { findProducerSets } = createStaticProducerLookup(genesis.configuration);
const context = { chainId: CHAIN_ID, findProducerSets, genesis: root };
const open = (entry: Uint8Array) => decodeViewJustification(entry, context, makeSingleSet(genesis.configuration));
const sign = (signer: number) => ({ signer, signature: fakeSignature(`${signer}`) });
const refOf = ({ view, height, id }: BlockRef): BlockRef => ({ view, height, id });
const prepared = (block: typeof one, signers = [0, 1, 2]) =>
  encodeQuorumCertificate(false, block.block.headerBytes, signers.map(sign));
const report = (signer: number, highQc: BlockRef): SignedReport => ({ ...sign(signer), highQc: refOf(highQc) });

describe("the certificate of a block", () => {
  it("A certificate names its block by the header, and gives a claim for each signature", () => {
    const decoded = decodeQuorumCertificate(prepared(two, [2, 0, 3]), context);
    if (!decoded.ok) throw new Error(decoded.error.detail);
    expect(decoded.value.ref).toEqual(refOf(two));
    expect(decoded.value.claims.map(({ key }) => key)).toEqual([KEYS[0], KEYS[2], KEYS[3]]);
    const digest = hashVote(CHAIN_ID, false, refOf(two));
    for (const claim of decoded.value.claims) expect(claim.digest).toEqual(digest);
    expect(hashVote(CHAIN_ID, true, refOf(two))).not.toEqual(digest);
  });

  it.each([
    ["two of four", [0, 1]],
    ["a signer twice", [0, 1, 1]],
    ["somebody outside the set", [0, 1, 4]],
  ])("A certificate signed by %s is refused", (_, signers) => {
    expect(decodeQuorumCertificate(prepared(one, signers), context).ok).toBe(false);
  });

  it("A certificate with unsorted signers or of another producer set is refused", () => {
    const { headerBytes: header } = one.block;
    const swapped = quorumCertificateMessage.encode({
      commit: false,
      header,
      signatures: [1, 0, 2].map(sign),
      below: [],
    });
    expect(decodeQuorumCertificate(swapped, context).ok).toBe(false);
    const others = makeConfiguration([...KEYS.slice(1, 4), sha256Hex(utf8("another"))]);
    expect(
      decodeQuorumCertificate(prepared(one), {
        ...context,
        findProducerSets: createStaticProducerLookup(others).findProducerSets,
      }).ok,
    ).toBe(false);
  });

  it("A certificate of the largest producer set fits its limit", () => {
    const many = makeConfiguration(Array.from({ length: 200 }, (_, i) => sha256Hex(utf8(`${i}`))));
    const signatures = Array.from({ length: 200 }, (_, i) => sign(i));
    expect(encodeQuorumCertificate(true, new Uint8Array(1024), signatures).length).toBeLessThan(QC_MAX_BYTES);
    expect(many.producers.length).toBe(200);
  });
});

describe("the entry that permits a block to open its view", () => {
  it("A report with a false view or height cannot replace the greatest certificate [B8]", () => {
    const forged = (id: string, place: Partial<BlockRef> = {}) => report(3, { view: 4, height: 1_000, id, ...place });
    const others = [report(0, two), report(1, two)];
    for (const [name, forgery, certificate] of [
      ["block 0", forged(zero.id), new Uint8Array(0)],
      ["an old one", forged(one.id), prepared(one)],
      ["its height alone", forged(one.id, { view: one.view }), prepared(one)],
      ["its view alone", forged(one.id, { height: one.height }), prepared(one)],
    ] as const)
      expect(open(encodeTimeoutJustification(5, [...others, forgery], certificate)).ok, name).toBe(false);
    // A valid certificate of the greatest block does not make the forged report valid.
    expect(open(encodeTimeoutJustification(5, [...others, forged(one.id)], prepared(two))).ok).toBe(false);
  });

  it("A timeout certificate contains the certificate of its greatest report [B8]", () => {
    const reports = [report(0, one), report(1, two), report(3, root)];
    const entry = open(encodeTimeoutJustification(5, reports, prepared(two)));
    if (!entry.ok) throw new Error(entry.error.detail);
    expect(entry.value.opening).toEqual({ kind: "timeout", view: 5, highest: refOf(two) });
    // The claims are three reports and three prepare votes.
    expect(entry.value.claims.length).toBe(6);
    expect(entry.value.claims[1]?.digest).toEqual(hashViewChange(CHAIN_ID, { view: 5, highQc: refOf(two) }));
    expect(open(encodeTimeoutJustification(5, reports, prepared(one))).ok).toBe(false);
  });

  it("A timeout certificate contains no certificate if only block 0 is certified", () => {
    const reports = [0, 1, 2].map((signer) => report(signer, root));
    const entry = open(encodeTimeoutJustification(2, reports, new Uint8Array(0)));
    expect(entry.ok && entry.value.opening).toEqual({ kind: "timeout", view: 2, highest: root });
  });

  it("A timeout certificate with a report of a later view, too few reports, or a commit certificate is refused", () => {
    const reports = [0, 1, 2].map((signer) => report(signer, one));
    expect(open(encodeTimeoutJustification(2, reports, prepared(one))).ok).toBe(true);
    expect(open(encodeTimeoutJustification(1, reports, prepared(one))).ok).toBe(false);
    expect(open(encodeTimeoutJustification(2, reports.slice(1), prepared(one))).ok).toBe(false);
    const commits = encodeQuorumCertificate(true, one.block.headerBytes, [0, 1, 2].map(sign));
    expect(open(encodeTimeoutJustification(2, reports, commits)).ok).toBe(false);
  });

  it("A handoff contains the prepare certificate of the parent, except for block 0", () => {
    const entry = open(encodeHandoffJustification(prepared(one)));
    expect(entry.ok && entry.value.opening).toEqual({ kind: "handoff", certified: refOf(one) });
    const first = open(encodeHandoffJustification(new Uint8Array(0)));
    expect(first.ok && first.value.opening).toEqual({ kind: "handoff", certified: root });
  });

  it("An entry is either a timeout certificate or a handoff", () => {
    expect(open(entryMessage.encode({})).ok).toBe(false);
    const timeout = { view: 2, reports: [0, 1, 2].map((signer) => report(signer, root)), highest: new Uint8Array(0) };
    const both = entryMessage.encode({ timeout, handoff: { certificate: new Uint8Array(0) } });
    expect(open(both).ok).toBe(false);
  });
});
