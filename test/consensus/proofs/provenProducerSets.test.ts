/** Producer sets by height, for a verifier that knows the changes of the set but not the chain. */
import { describe, expect, it } from "vitest";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import { buildInclusionProof, hashLeaf, computeMerkleRoot } from "../../../chain/history/merkle.ts";
import { makeJointSets } from "../../../chain/producers/producerSets.ts";
import { certificateMessage } from "../../../consensus/certificate.ts";
import { encodeQuorumCertificate } from "../../../consensus/bft/certificates.ts";
import {
  type ChangeProof,
  checkProducersProof,
  makeProducersProof,
} from "../../../consensus/proofs/producerChangeProof.ts";
import {
  checkBlockProof,
  makeBlockProof,
  type TrustedGenesis,
  buildTrustAnchor,
} from "../../../consensus/proofs/proofs.ts";
import {
  createProvenSetLookup,
  findSignersReplacedHeight,
  createChangeSignerLookup,
} from "../../../consensus/proofs/provenProducerSets.ts";
import { describeTrustAssumption, describeCommitGuarantee } from "../../../src/client/light/trustAssumption.ts";
import { concatBytes, fromTrustedHex, toHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { CHAIN_ID, fakeSignature, KEYS, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const FIRST = genesis.configuration;
const SECOND = makeConfiguration(KEYS.slice(1, 4));
const THIRD = makeConfiguration(KEYS.slice(2, 5));

describe("proven producer sets by height", () => {
  const change = { height: 5, next: SECOND };
  const joint = makeJointSets(FIRST, SECOND, 5);

  it("The old set commits up to the block that begins the change, then both, and then the new set", () => {
    const named = createProvenSetLookup(FIRST, [change]);
    const heights = (hash: string): number[] =>
      [1, 4, 5, 6, 7, 100].filter((height) => named(hash, height) !== undefined);
    expect(heights(FIRST.hash)).toEqual([1, 4, 5]);
    expect(heights(joint.hash)).toEqual([6, 7, 100]);
    expect(heights(SECOND.hash)).toEqual([7, 100]);
  });

  it("The two sets of a change commit only up to the next change", () => {
    const named = createProvenSetLookup(FIRST, [change, { height: 9, next: THIRD }]);
    expect([9, 10].map((height) => named(joint.hash, height) !== undefined)).toEqual([true, false]);
    expect([9, 10].map((height) => named(SECOND.hash, height) !== undefined)).toEqual([true, false]);
  });

  it("For an unproven change both sets together count above its block, and never the new set alone", () => {
    const named = createChangeSignerLookup(FIRST, [], change);
    expect([5, 6].map((height) => named(joint.hash, height) !== undefined)).toEqual([false, true]);
    expect(named(SECOND.hash, 50)).toBeUndefined();
  });
});

interface Made {
  readonly header: Header;
  readonly bytes: Uint8Array;
  /** Ids of all blocks from 0 to this one. */
  readonly ids: readonly string[];
}
const block0 = naiveGenesis(genesis).block;
const ZERO: Made = { header: block0.header, bytes: block0.headerBytes, ids: [block0.id] };

function child(parent: Made, named: Partial<Header>): Made {
  const historyRoot = toHex(computeMerkleRoot(leavesOf(parent.ids)));
  const height = parent.header.height + 1;
  const header = { ...parent.header, height, view: 1, parent: parent.ids.at(-1) as string, historyRoot, ...named };
  const bytes = headerMessage.encode(header);
  return { header, bytes, ids: [...parent.ids, sha256Hex(bytes)] };
}

/** Certificate of Raft. Signatures are not checked here. */
function acksOf({ bytes }: Made, signers: readonly string[]): Uint8Array {
  const acks = signers.map((signer) => ({ signer, position: 0, signature: fakeSignature(signer) }));
  return certificateMessage.encode({ view: 1, path: [bytes], acks });
}

/** Makes a block that proposes a set, and a block above it with a certificate of both sets. */
function changeOn(parent: Made, current: Configuration, next: Configuration) {
  const begins = child(parent, { configuration: current.hash, nextConfiguration: next.hash });
  const joint = makeJointSets(current, next, begins.header.height);
  const above = child(begins, { configuration: joint.hash, nextConfiguration: undefined });
  const certificate = acksOf(above, joint.members);
  const historyPath = buildInclusionProof(leavesOf(begins.ids), begins.header.height);
  return { begins, above, joint, material: { headerBytes: begins.bytes, next, certificate, historyPath } };
}

describe("a proof of several changes", () => {
  it("A change can begin two blocks above the one before, and no sooner", () => {
    const one = changeOn(ZERO, FIRST, SECOND);
    const checked = [one.above, one.begins].map((parent) => {
      const two = changeOn(parent, SECOND, THIRD);
      return checkProducersProof(makeProducersProof(CHAIN_ID, 0, [one.material, two.material]), genesis);
    });
    expect(checked[0]?.ok && checked[0].value.changes.map(({ height }) => height)).toEqual([1, 3]);
    expect(checked[1]).toMatchObject({ ok: false, error: { field: "changes[1].header" } });
  });
});

describe("a chain of Raft that goes on with BFT", () => {
  const BFT = makeConfiguration(KEYS.slice(1, 5), {}, "bft");
  const { begins, above, joint, material } = changeOn(ZERO, FIRST, BFT);
  const proof = makeProducersProof(CHAIN_ID, 0, [material]);
  const first = child(above, { configuration: BFT.hash });
  const commits = (block: Made, signers: readonly number[] = [0, 1, 2]): Uint8Array =>
    encodeQuorumCertificate(
      true,
      block.bytes,
      signers.map((signer) => ({ signer, signature: fakeSignature(`${signer}`) })),
    );

  function known(shown: unknown = proof): TrustedGenesis {
    const checked = checkProducersProof(shown, genesis);
    if (!checked.ok) throw new Error(`${checked.error.field} ${checked.error.detail}`);
    return buildTrustAnchor(genesis, checked.value.changes);
  }

  /** Checks the proof of a block by the certificate of a later one, or of its own. */
  function check(block: Made, top: Made, certificate: Uint8Array, trusted = known()) {
    const { height } = block.header;
    const historyPath = block === top ? [] : buildInclusionProof(leavesOf(top.ids.slice(0, -1)), height);
    const material = { chainId: CHAIN_ID, height, headerBytes: block.bytes, historyPath, certificate };
    const checked = checkBlockProof(makeBlockProof(material), trusted);
    return checked.ok ? checked.value : checked.error;
  }

  it("A proof names the engine that committed the block, and the one that committed the certified block", () => {
    expect(check(begins, begins, acksOf(begins, FIRST.producers), genesis)).toMatchObject({
      engine: "raft",
      certifiedEngine: "raft",
    });
    expect(check(begins, first, commits(first))).toMatchObject({
      engine: "raft",
      certifiedEngine: "bft",
      certifiedHeight: 3,
    });
    expect(check(above, above, acksOf(above, joint.members))).toMatchObject({ engine: "raft" });
    expect(check(first, first, commits(first))).toMatchObject({ engine: "bft", certifiedEngine: "bft" });
  });

  it("Producers who go on with the old engine above its last block prove nothing", () => {
    const proposed = { nextConfiguration: BFT.hash };
    const forgeries: readonly (readonly [Made, Uint8Array])[] = [
      ...[FIRST, joint, BFT].map(({ hash }): [Made, Uint8Array] => {
        const block = child(above, { configuration: hash, time: 5 });
        return [block, acksOf(block, FIRST.producers)];
      }),
      // All producers of the new set, but not by their engine.
      [first, acksOf(first, BFT.producers)],
      // A carrier is never irreversible, whoever has signed it [E1].
      [child(above, { configuration: joint.hash, ...proposed }), new Uint8Array(0)],
    ];
    for (const [block, certificate] of forgeries) {
      const signed = certificate.length > 0 ? certificate : acksOf(block, joint.members);
      expect(check(block, block, signed)).toMatchObject({ field: "certificate" });
    }
    expect(check(first, first, commits(first, [0, 1]))).toMatchObject({ field: "certificate" });
  });

  it("A change proves nothing with another engine than the one in the header", () => {
    const [change] = proof.changes;
    expect(known().changes?.[0]?.next.engine).toBe("bft");
    for (const engine of ["raft", "vsr", "paxos", "", 2, undefined]) {
      const { engine: _, ...rest } = change as ChangeProof;
      const forgery = { ...proof, changes: [{ ...rest, ...(engine !== undefined && { engine }) }] };
      expect(checkProducersProof(forgery, genesis), `${engine}`).toMatchObject({ ok: false });
    }
  });

  it("A block that proposes no producers proves no change", () => {
    const plain = child(ZERO, { configuration: FIRST.hash });
    const certificate = acksOf(plain, FIRST.producers);
    const forgery = makeProducersProof(CHAIN_ID, 0, [{ ...material, headerBytes: plain.bytes, certificate }]);
    const changes = [{ ...forgery.changes[0], producers: [], engine: undefined }].map(({ engine: _, ...rest }) => rest);
    expect(checkProducersProof({ ...forgery, changes }, genesis)).toMatchObject({
      ok: false,
      error: { field: "changes[0].producers" },
    });
  });

  it("What producers signed while they were trusted counts no more when they may be Byzantine", () => {
    const changedTo = (from: EngineName, to: EngineName): number | undefined => {
      const next = makeConfiguration(FIRST.producers, { rules: 4 }, to);
      const upgraded = makeConfiguration(FIRST.producers, { rules: 4 });
      const changes = [upgraded, next].map((set, i) => ({ height: 5 + 4 * i, id: "", next: set }));
      return findSignersReplacedHeight(
        { engine: from, configuration: FIRST, changes },
        { configuration: FIRST.hash, height: 3 },
      );
    };
    expect([changedTo("raft", "bft"), changedTo("vsr", "bft")]).toEqual([9, 9]);
    expect([changedTo("bft", "raft"), changedTo("raft", "vsr")]).toEqual([undefined, undefined]);
  });

  it("The words for a proof say whom one has to trust", () => {
    const later = { engine: "raft", certifiedEngine: "bft", certifiedHeight: 3 } as const;
    expect(describeCommitGuarantee(later, known())).toBe(
      "by raft, and confirmed by bft in block 3. The proof is " +
        "reliable if fewer than a third of the producers are Byzantine, and none was Byzantine before the change to bft in block 1",
    );
    expect(describeCommitGuarantee({ ...later, certifiedEngine: "raft" }, genesis)).toBe(
      "by raft. The proof is reliable if no producer is Byzantine (crashes do no harm)",
    );
    expect(describeTrustAssumption("bft", { ...genesis, engine: "bft" })).toBe(
      "fewer than a third of the producers are Byzantine",
    );
  });
});

function leavesOf(ids: readonly string[]): Uint8Array {
  return concatBytes(...ids.map((id) => hashLeaf(fromTrustedHex(id))));
}
