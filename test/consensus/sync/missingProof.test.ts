/**
 * Proof for a node that is far behind. It shows the changes of the producer set that the node needs to check the newest
 * certificate.
 */
import { describe, expect, it } from "vitest";
import { type Configuration, encodeConfiguration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import { jointSets, lookupOf, type ProducerSets, singleSet } from "../../../chain/producers/producerSets.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { encodeQuorumCertificate } from "../../../consensus/bft/certificates.ts";
import { certificateMessage, claimsOf } from "../../../consensus/certificate.ts";
import { engineKit } from "../../../consensus/engines.ts";
import { encodeProofResponse } from "../../../consensus/messages.ts";
import {
  CHANGES_PROVEN_MAX,
  type HeldProof,
  PROOF_MAX_BYTES,
  PROOF_STEPS_MAX,
  proofAbove,
  type ProofStep,
} from "../../../consensus/sync/missingProof.ts";
import { fakeSignature, KEYS, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const FIRST = genesis.configuration;
const SECOND = makeConfiguration(KEYS.slice(1, 4));
const THIRD = makeConfiguration(KEYS.slice(2, 5));
const FOURTH = makeConfiguration(KEYS.slice(3, 6));

/** Selects the producers that sign. */
type Signers = (key: string) => boolean;

function certificateOf(
  engine: EngineName,
  named: Pick<Header, "height" | "configuration"> & Partial<Header>,
  { members }: ProducerSets,
  signs: Signers = () => true,
  commit = true,
): Uint8Array {
  const header = headerMessage.encode({ ...naiveGenesis(genesis).block.header, view: 1, ...named });
  const signers = members.filter(signs);
  if (engine === "bft") {
    const signatures = signers.map((key) => ({ signer: members.indexOf(key), signature: fakeSignature(key) }));
    return encodeQuorumCertificate(commit, header, signatures);
  }
  const acks = signers.map((signer) => ({ signer, position: 0, signature: fakeSignature(signer) }));
  return certificateMessage.encode({ view: 1, path: [header], acks });
}

/** Proof of a change from one set to another: a block that both sets certify. */
function change(
  engine: EngineName,
  height: number,
  from: Configuration,
  to: Configuration,
  signs?: Signers,
): HeldProof {
  const joint = jointSets(from, to, height - 1);
  const certificate = certificateOf(engine, { height, configuration: joint.hash }, joint, signs);
  return { height, certificate, producers: to };
}

function plain(engine: EngineName, height: number, set: Configuration, signs?: Signers): HeldProof {
  const certificate = certificateOf(engine, { height, configuration: set.hash }, singleSet(set), signs);
  return { height, certificate, producers: undefined };
}

function changesOf(...held: readonly HeldProof[]): (above: number) => HeldProof | undefined {
  return (above) => held.find(({ height }) => height > above);
}

function stepOf({ certificate, producers }: HeldProof): ProofStep {
  return { certificate, producers: producers && encodeConfiguration(producers) };
}

/** Result of the proof for a node that knows only the producer set of the genesis. */
function opened(engine: EngineName, steps: readonly ProofStep[]) {
  const kit = engineKit({ ...genesis, engine }, "00".repeat(32), lookupOf(FIRST));
  const proven = kit.openProof(steps);
  return proven.ok
    ? { height: proven.value.chain.newest.height, claims: claimsOf(proven.value.certificates).length }
    : proven.error.code;
}

describe.each(["raft", "bft"] as const)("a proof for a node that is far behind: %s", (engine) => {
  const one = change(engine, 20, FIRST, SECOND);
  const two = change(engine, 40, SECOND, THIRD);
  const newest = plain(engine, 90, THIRD);

  it("The proof contains all changes of the producers up to the newest certificate", () => {
    const steps = proofAbove(7, changesOf(one, two), newest);
    expect(opened(engine, steps)).toEqual({ height: 90, claims: 4 + 4 + 3 });
  });

  it("The proof begins above the requested height", () => {
    expect(proofAbove(20, changesOf(one, two), newest).length).toBe(2);
    expect(proofAbove(90, changesOf(one, two), newest)).toEqual([]);
    expect(proofAbove(7, changesOf(), undefined)).toEqual([]);
  });

  it("The proof names a proposed set, by the proposing block or by a later one of both sets", () => {
    const proposing = { height: 95, configuration: THIRD.hash, nextConfiguration: FOURTH.hash };
    const ends = [
      { height: 95, certificate: certificateOf(engine, proposing, singleSet(THIRD)), producers: FOURTH },
      change(engine, 96, THIRD, FOURTH),
    ];
    for (const end of ends) {
      const steps = proofAbove(7, changesOf(one, two), end);
      expect(opened(engine, steps)).toMatchObject({ height: end.height });
      expect(opened(engine, [...steps, stepOf(plain(engine, 99, FOURTH))])).toMatchObject({ height: 99 });
    }
  });

  it.each<[string, string, readonly HeldProof[]]>([
    ["PRODUCERS_UNKNOWN", "with a change left out", [two, newest]],
    ["PRODUCERS_UNKNOWN", "with other producers than the header names", [{ ...one, producers: THIRD }, newest]],
    ["PRODUCERS_UNKNOWN", "by a set that has been replaced", [one, two, plain(engine, 90, FIRST)]],
    [
      "PRODUCERS_UNKNOWN",
      "by a set that nobody has brought",
      [{ ...plain(engine, 20, FIRST), producers: SECOND }, plain(engine, 30, SECOND)],
    ],
    [
      "CERTIFICATE_INVALID",
      "by a quorum of the new set alone",
      [change(engine, 20, FIRST, SECOND, (key) => KEYS.slice(2, 4).includes(key))],
    ],
    [
      "CERTIFICATE_INVALID",
      "by a quorum of the old set alone",
      [change(engine, 20, FIRST, SECOND, (key) => KEYS.slice(0, 2).includes(key))],
    ],
    ["CERTIFICATE_INVALID", "without any certificate", []],
  ])("The error is %s for a proof %s", (code, _, held) => {
    expect(opened(engine, held.map(stepOf))).toBe(code);
  });

  it("The error is CERTIFICATE_INVALID for a proof with an impossible producer set", () => {
    const producers = encodeConfiguration({ ...SECOND, producers: [KEYS[1], KEYS[1]] as string[] });
    expect(opened(engine, [{ certificate: one.certificate, producers }])).toBe("CERTIFICATE_INVALID");
  });

  /** Returns the chains that one page after the other proves, of changes back and forth between two sets. */
  function pagesOf(changes: number) {
    const held = Array.from({ length: changes }, (_, i) =>
      i % 2 === 0 ? change(engine, 10 * i + 5, FIRST, SECOND) : change(engine, 10 * i + 5, SECOND, FIRST),
    );
    const kit = engineKit({ ...genesis, engine }, "00".repeat(32), lookupOf(FIRST));
    const pageAbove = (height) => proofAbove(height, changesOf(...held), plain(engine, 10 * changes + 5, FIRST));
    const chains = [kit.openProof(pageAbove(0)).value.chain];
    for (let last = chains[0]; last.continuation !== undefined; last = chains.at(-1))
      chains.push(kit.openProof(pageAbove(last.newest.height), last).value.chain);
    return { chains, kit, pageAbove };
  }

  it("Each page continues the chain of the one before, and a repeated first page begins again", () => {
    const { chains, kit, pageAbove } = pagesOf(40);
    expect(chains.map(({ ends, newest }) => [ends.length, newest.height])).toEqual([
      [16, 155],
      [32, 315],
      [40, 405],
    ]);
    expect(kit.openProof(pageAbove(0), chains[1]).value.chain.ends).toEqual(chains[0].ends);
  });

  it("Pages cannot make a node hold changes without a bound", () => {
    const { chains } = pagesOf(2 * CHANGES_PROVEN_MAX);
    expect(chains.at(-1).ends).toHaveLength(CHANGES_PROVEN_MAX + PROOF_STEPS_MAX);
  });

  it("The proof ends at its maximum size, and the next one continues from there", () => {
    const many = Array.from({ length: 100 }, (_, i) => change(engine, 10 * i + 5, FIRST, SECOND));
    const steps = proofAbove(0, changesOf(...many), newest);
    expect(steps.length).toBe(16);
    expect(proofAbove(many[15]!.height, changesOf(...many), newest)[0]).toEqual(stepOf(many[16]!));
    const large = many.map((each) => ({ ...each, certificate: new Uint8Array(100_000) }));
    const bytes = encodeProofResponse(proofAbove(0, changesOf(...large), newest)).length;
    expect(bytes).toBeLessThanOrEqual(PROOF_MAX_BYTES);
    expect(bytes).toBeGreaterThan(PROOF_MAX_BYTES - 100_100);
  });
});

it("Under BFT, a proof with a prepare certificate is refused", () => {
  const certificate = certificateOf(
    "bft",
    { height: 9, configuration: FIRST.hash },
    singleSet(FIRST),
    () => true,
    false,
  );
  expect(opened("bft", [{ certificate, producers: undefined }])).toBe("CERTIFICATE_INVALID");
});
