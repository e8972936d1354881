/** Evidence of misbehaviour (docs/design/protocol.md, section 7): what proves that a producer signed contradictions. */
import { describe, expect, it } from "vitest";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { type BlockRef, headerMessage } from "../../../chain/block/header.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { createStaticProducerLookup } from "../../../chain/producers/producerSets.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { MisbehaviourDetector } from "../../../consensus/bft/misbehaviour.ts";
import {
  decodeEvidence,
  evidenceMessage,
  encodeBlockEvidence,
  encodeViewChangeEvidence,
  encodeVoteEvidence,
  type SignedHeader,
} from "../../../consensus/bft/evidence.ts";
import { type SignedVote, hashViewChange, hashVote } from "../../../consensus/messages/bft.ts";
import { fromTrustedHex, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { FakeSignatures } from "../../../tools/sim/world/fakeSignatures.ts";
import { CHAIN_ID, KEYS, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const keys = new FakeSignatures();
const BYZANTINE = keys.makeKey("byzantine");
const genesis = testGenesis({}, [BYZANTINE, ...KEYS.slice(1, 4)]);
const { configuration } = genesis;

// Two branches of one view fork after block 1: 2a, 3a and 2b, 3b.
const one = naiveChild(genesis, naiveGenesis(genesis), { view: 1 });
const twoA = naiveChild(genesis, one, { view: 1 });
const twoB = naiveChild(genesis, one, { view: 1, time: twoA.block.header.time + 5 });
const threeA = naiveChild(genesis, twoA, { view: 1 });
const threeB = naiveChild(genesis, twoB, { view: 1 });

function vote({ view, height, id }: BlockRef, commit = false): SignedVote {
  const ref = { view, height, id };
  return { commit, vote: ref, signature: keys.sign(BYZANTINE, hashVote(CHAIN_ID, commit, ref)) };
}
function report(view: number, { view: v, height, id }: BlockRef) {
  const content = { view, highQc: { view: v, height, id } };
  return { ...content, signature: keys.sign(BYZANTINE, hashViewChange(CHAIN_ID, content)) };
}
/** Header that the Byzantine producer signed. */
function header(fields: { readonly height: number; readonly view: number; readonly time: number }): SignedHeader {
  const headerBytes = headerMessage.encode({ ...twoA.block.header, ...fields, producer: BYZANTINE });
  const digest = computeSigningDigest("block", CHAIN_ID, fromTrustedHex(sha256Hex(headerBytes)));
  return { headerBytes, signature: keys.sign(BYZANTINE, digest) };
}
const open = (bytes: Uint8Array) => decodeEvidence(bytes, CHAIN_ID, createStaticProducerLookup(configuration));
const headerOf = ({ block }: Pick<BlockNode, "block">): Uint8Array => block.headerBytes;

/** Producer against which the bytes are valid evidence, if all signatures are valid. */
function proves(bytes: Uint8Array): string | undefined {
  const evidence = open(bytes);
  return evidence.ok && evidence.value.claims.every((claim) => keys.verify(claim))
    ? evidence.value.producer
    : undefined;
}

describe("evidence from two blocks", () => {
  const first = header({ height: 2, view: 1, time: 5 });

  it("Two blocks with the same producer, view and height are evidence", () => {
    expect(proves(encodeBlockEvidence(first, header({ height: 2, view: 1, time: 6 })))).toBe(BYZANTINE);
  });

  it.each([
    ["one block twice", first],
    ["of two heights", header({ height: 3, view: 1, time: 6 })],
    ["of two views", header({ height: 2, view: 2, time: 6 })],
  ])("Two blocks are not evidence: %s", (_, second) => expect(open(encodeBlockEvidence(first, second)).ok).toBe(false));

  it("Two blocks are not evidence if one signature is false", () => {
    const forged = { ...header({ height: 2, view: 1, time: 6 }), signature: new Uint8Array(64) };
    expect(proves(encodeBlockEvidence(first, forged))).toBeUndefined();
  });
});

describe("evidence from two votes", () => {
  it.each([
    ["at one place", vote(twoA), vote(twoB), []],
    ["of commits at one place", vote(twoA, true), vote(twoB, true), []],
    ["on two branches of a view, with the headers between them", vote(twoB), vote(threeA), [threeA, twoA]],
  ])("Two votes are evidence: %s", (_, first, second, path) => {
    expect(proves(encodeVoteEvidence(BYZANTINE, first, second, path.map(headerOf)))).toBe(BYZANTINE);
  });

  it.each([
    ["the same twice", vote(twoA), vote(twoA), []],
    ["a prepare and a commit", vote(twoA), vote(twoB, true), []],
    ["on one branch", vote(twoA), vote(threeA), [threeA, twoA]],
    ["at two heights without a path", vote(twoB), vote(threeA), []],
    ["a path that stops above", vote(twoB), vote(threeA), [threeA]],
    ["a path of another block", vote(twoA), vote(threeA), [threeB, twoB]],
    ["a path with a gap", vote(twoB), vote(threeA), [threeA, twoB]],
    ["of two views", vote({ ...twoB, view: 2 }), vote(twoA), []],
  ])("Two votes are not evidence: %s", (_, first, second, path) => {
    expect(open(encodeVoteEvidence(BYZANTINE, first, second, path.map(headerOf))).ok).toBe(false);
  });

  it("Two votes are not evidence against a producer that did not sign them", () => {
    expect(proves(encodeVoteEvidence(KEYS[1] as string, vote(twoA), vote(twoB), []))).toBeUndefined();
    expect(open(encodeVoteEvidence(sha256Hex(utf8("no producer")), vote(twoA), vote(twoB), [])).ok).toBe(false);
  });
});

describe("evidence from a view change", () => {
  it("A view change that reports less than its signer has committed is evidence", () => {
    expect(proves(encodeViewChangeEvidence(BYZANTINE, vote(twoA, true), report(2, one)))).toBe(BYZANTINE);
  });

  it.each([
    ["as much", vote(twoA, true), report(2, twoA)],
    ["more", vote(twoA, true), report(2, threeA)],
    ["less than was prepared only", vote(twoA), report(2, one)],
    ["less, for the view of the commit itself", vote(twoA, true), report(1, one)],
  ])("A view change that reports %s is not evidence", (_, commit, asked) =>
    expect(open(encodeViewChangeEvidence(BYZANTINE, commit, asked)).ok).toBe(false),
  );
});

describe("the encoding of evidence", () => {
  it("A piece of evidence contains exactly one kind", () => {
    expect(open(new Uint8Array(0)).ok).toBe(false);
    const both = evidenceMessage.decode(encodeVoteEvidence(BYZANTINE, vote(twoA), vote(twoB), []));
    const more = evidenceMessage.decode(encodeViewChangeEvidence(BYZANTINE, vote(twoA, true), report(2, one)));
    if (!both.ok || !more.ok) throw new Error("not even evidence");
    expect(open(evidenceMessage.encode({ ...both.value, ...more.value, twoVotes: both.value.twoVotes! })).ok).toBe(
      false,
    );
  });
});

describe("the detector of misbehaviour", () => {
  const nodes = new Map([one, twoA, twoB, threeA, threeB].map((node) => [node.id, node as unknown as BlockNode]));

  function detector(): { readonly found: (string | undefined)[]; readonly misbehaviour: MisbehaviourDetector } {
    const found: (string | undefined)[] = [];
    const ledger = { get: (id: string) => nodes.get(id) } as Ledger;
    const reportEvidence = (bytes: Uint8Array): void => {
      const evidence = open(bytes);
      found.push(proves(bytes) === BYZANTINE && evidence.ok ? evidence.value.kind : "wrong");
    };
    const verifyVoteSignature = (_, { signature }): boolean => signature.some(Boolean);
    const host = { self: KEYS[1] as string, ledger, reportEvidence, verifyVoteSignature };
    return { found, misbehaviour: new MisbehaviourDetector(host) };
  }

  it.each([
    ["the lower one first", [twoB, threeA]],
    ["the higher one first", [threeA, twoB]],
  ])("The detector reports votes on two branches once, %s", (_, blocks) => {
    const { found, misbehaviour } = detector();
    misbehaviour.onVote(BYZANTINE, vote(one));
    for (const block of blocks) misbehaviour.onVote(BYZANTINE, vote(block));
    misbehaviour.onVote(BYZANTINE, vote(threeB));
    expect(found).toEqual(["twoVotes"]);
  });

  it("A surplus prepare with a false signature hides no earlier vote from the detector", () => {
    const { found, misbehaviour } = detector();
    misbehaviour.onVote(BYZANTINE, vote(twoA));
    misbehaviour.onVote(BYZANTINE, { ...vote(threeA), signature: new Uint8Array(64) }, true);
    misbehaviour.onVote(BYZANTINE, vote(threeB));
    expect(found).toEqual(["twoVotes"]);
  });

  it("The detector reports a view change below a commit, whichever came first", () => {
    for (const order of [0, 1]) {
      const { found, misbehaviour } = detector();
      if (order === 0) misbehaviour.onVote(BYZANTINE, vote(twoA, true));
      misbehaviour.onViewChange(BYZANTINE, report(3, one));
      if (order === 1) misbehaviour.onVote(BYZANTINE, vote(twoA, true));
      expect(found).toEqual(["lessReported"]);
    }
  });

  it("The detector accepts votes on one branch in any order, and true view changes", () => {
    const { found, misbehaviour } = detector();
    for (const commit of [false, true])
      for (const block of [twoA, one, threeA, twoA]) misbehaviour.onVote(BYZANTINE, vote(block, commit));
    misbehaviour.onViewChange(BYZANTINE, report(2, threeA));
    expect(found).toEqual([]);
  });

  it("The detector ignores votes whose view or height differs from those of their block", () => {
    const { found, misbehaviour } = detector();
    for (const commit of [false, true]) {
      misbehaviour.onVote(BYZANTINE, vote({ view: 1, height: threeA.height, id: twoA.id }, commit));
      misbehaviour.onVote(BYZANTINE, vote({ view: 1, height: threeA.height + 5, id: threeA.id }, commit));
      misbehaviour.onVote(BYZANTINE, vote({ view: 7, height: twoA.height, id: twoB.id }, commit));
    }
    misbehaviour.onVote(BYZANTINE, vote(twoA));
    expect(found).toEqual([]);
  });

  it("The detector lets go of an earlier view's blocks, however high they are", () => {
    const { misbehaviour } = detector();
    for (const node of [twoA, threeA]) misbehaviour.onBlock(node as unknown as BlockNode);
    misbehaviour.pruneUpTo({ view: threeA.view + 1, height: 1 });
    expect(misbehaviour.size).toBe(0);
  });

  it("Two leaders of one view, from two producer sets, are not evidence", () => {
    const { found, misbehaviour } = detector();
    const [theirs, ours] = [KEYS[2], KEYS[3]].map((producer) =>
      naiveChild(genesis, one, { view: 2, producer: producer as string }),
    ) as [typeof one, typeof one];
    for (const node of [theirs, ours]) misbehaviour.onBlock(node as unknown as BlockNode);
    expect(found).toEqual([]);
  });
});
