/**
 * Proof for a node that is far behind. It shows the changes of the producer set that the node needs to check the newest
 * certificate.
 */
import { describe, expect, it } from "vitest";
import {
  toConfigurationContent,
  encodeConfiguration,
  makeConfiguration,
} from "../../../chain/producers/configuration.ts";
import {
  listConfigurations,
  makeJointSets,
  createStaticProducerLookup,
  makeSingleSet,
} from "../../../chain/producers/producerSets.ts";
import { SNAPSHOT_CHANGES_MAX } from "../../../chain/snapshot.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { listCertificateSignatures } from "../../../consensus/certificate.ts";
import { createEngineAdapter } from "../../../consensus/engines/engineAdapters.ts";
import { createCertificateDecoder } from "../../../consensus/proofs/certificateDecoder.ts";
import { ProducerChangeTree } from "../../../consensus/membership/producerChangeTree.ts";
import { SYNC_MESSAGES } from "../../../consensus/sync/messages.ts";
import {
  type StoredProof,
  PROOF_MAX_BYTES,
  PROOF_STEPS_MAX,
  buildCatchUpProof,
  type ProofStep,
  verifyProducerChanges,
  decodeCatchUpProof,
} from "../../../consensus/sync/catchUpProof.ts";
import { KEYS, testGenesis } from "../../fixtures/naiveChain.ts";
import { certificateOf, change, plain } from "./heldProofs.ts";

const decodeProof = (adapter, steps, before?) =>
  decodeCatchUpProof(steps, adapter.getKnownSigners(), adapter.decoderOf, before);

const genesis = testGenesis();
const FIRST = genesis.configuration;
const SECOND = makeConfiguration(KEYS.slice(1, 4));
const THIRD = makeConfiguration(KEYS.slice(2, 5));
const FOURTH = makeConfiguration(KEYS.slice(3, 6));

function changesOf(...held: readonly StoredProof[]): (above: number) => StoredProof | undefined {
  return (above) => held.find(({ height }) => height > above);
}

function stepOf({ certificate, producers }: StoredProof): ProofStep {
  return { certificate, producers: producers && encodeConfiguration(producers) };
}

/** Result of the proof for a node that knows only the producer set of the genesis. */
function opened(engine: EngineName, steps: readonly ProofStep[]) {
  const kit = createEngineAdapter({ ...genesis, engine }, "00".repeat(32), createStaticProducerLookup(FIRST));
  const proven = decodeProof(kit, steps);
  return proven.ok
    ? { height: proven.value.chain.newest.height, claims: listCertificateSignatures(proven.value.certificates).length }
    : proven.error.code;
}

describe.each(["raft", "bft"] as const)("a proof for a node that is far behind: %s", (engine) => {
  const one = change(engine, 20, FIRST, SECOND);
  const two = change(engine, 40, SECOND, THIRD);
  const newest = plain(engine, 90, THIRD);

  it("The proof contains all changes of the producers up to the newest certificate", () => {
    const steps = buildCatchUpProof(7, changesOf(one, two), newest);
    expect(opened(engine, steps)).toEqual({ height: 90, claims: 4 + 4 + 3 });
  });

  it("The proof begins above the requested height", () => {
    expect(buildCatchUpProof(20, changesOf(one, two), newest).length).toBe(2);
    expect(buildCatchUpProof(90, changesOf(one, two), newest)).toEqual([]);
    expect(buildCatchUpProof(7, changesOf(), undefined)).toEqual([]);
  });

  it("The proof names a proposed set, by the proposing block or by a later one of both sets", () => {
    const proposing = { height: 95, configuration: THIRD.hash, nextConfiguration: FOURTH.hash };
    const ends = [
      { height: 95, certificate: certificateOf(engine, proposing, makeSingleSet(THIRD)), producers: FOURTH },
      change(engine, 96, THIRD, FOURTH),
    ];
    for (const end of ends) {
      const steps = buildCatchUpProof(7, changesOf(one, two), end);
      expect(opened(engine, steps)).toMatchObject({ height: end.height });
      expect(opened(engine, [...steps, stepOf(plain(engine, 99, FOURTH))])).toMatchObject({ height: 99 });
    }
  });

  it.each<[string, string, readonly StoredProof[]]>([
    ["PRODUCERS_UNKNOWN", "with the same change twice", [one, one]],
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
    ["CERTIFICATE_INVALID", "whose blocks descend", [plain(engine, 30, FIRST), one]],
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
    const kit = createEngineAdapter({ ...genesis, engine }, "00".repeat(32), createStaticProducerLookup(FIRST));
    const pageAbove = (height) => buildCatchUpProof(height, changesOf(...held), plain(engine, 10 * changes + 5, FIRST));
    const chains = [decodeProof(kit, pageAbove(0)).value.chain];
    for (let last = chains[0]; last.continuation !== undefined; last = chains.at(-1))
      chains.push(decodeProof(kit, pageAbove(last.newest.height), last).value.chain);
    return { chains, kit, pageAbove };
  }

  it("Each page continues the chain of the one before, and a repeated page is ignored", () => {
    const { chains, kit, pageAbove } = pagesOf(40);
    expect(chains.map(({ ends, newest }) => [ends.length, newest.height])).toEqual([
      [16, 155],
      [32, 315],
      [40, 405],
    ]);
    expect(decodeProof(kit, pageAbove(0), chains[1]).error.code).toBe("PRODUCERS_UNKNOWN");
  });

  it("Pages prove 1,000 changes, and leave a checkpoint from which the rest fits into an offer", () => {
    const { ends, newest, checkpoints } = pagesOf(1_000).chains.at(-1);
    expect([ends.length, newest.height]).toEqual([1_000, 10_005]);
    expect(checkpoints.map(({ changes }) => changes)).toEqual([960, 864]);
  });

  it("A long proof keeps no keys, and pauses when it has more changes than a snapshot can have", () => {
    const {
      chains: [first],
      kit,
      pageAbove,
    } = pagesOf(40);
    const after = (changes) => {
      const ends = Array.from({ length: changes }, () => first.ends[0]);
      const before = { ...first, ends, continuation: { ...first.continuation, bytes: 500 * changes } };
      return decodeProof(kit, pageAbove(first.newest.height), before).value.chain;
    };
    const longest = after(SNAPSHOT_CHANGES_MAX - PROOF_STEPS_MAX);
    expect(JSON.stringify(longest.ends.at(-1))).not.toContain(KEYS[1]);
    expect(longest.continuation).toBeDefined();
    expect(after(SNAPSHOT_CHANGES_MAX).continuation).toBeUndefined();
  });

  describe.each(["sync", "the gate"])("who may sign next, as %s decides it", (reader) => {
    const joint = makeJointSets(FIRST, SECOND, 10);
    const propose = (height, from, to, named = to) => {
      const header = { height, configuration: from.hash, nextConfiguration: named.hash };
      return { height, certificate: certificateOf(engine, header, makeSingleSet(from)), producers: to };
    };

    /** Whether proofs make the third set the producers, for a node with these sets after block 10. */
    function reachesThird(own, held) {
      const decoderOf = createCertificateDecoder({ ...genesis, engine });
      if (reader === "sync") {
        const sets = [own, makeSingleSet(listConfigurations(own).at(-1))];
        const known = {
          inForce: listConfigurations(own),
          findProducerSets: (hash) => sets.find((each) => each.hash === hash),
        };
        return verifyProducerChanges(held.map(stepOf), known, decoderOf).value?.known.inForce[0].hash === THIRD.hash;
      }
      const later = new ProducerChangeTree(decoderOf, 10, own);
      for (const each of held) later.add({ ...each, producers: toConfigurationContent(each.producers) }, () => true);
      return later.newest.flat().some(({ hash }) => hash === THIRD.hash);
    }

    it.each([
      ["proposes after a proposal", propose(20, FIRST, SECOND), (at) => propose(at, SECOND, THIRD), 22],
      ["proposes after a block of both sets", one, (at) => propose(at, SECOND, THIRD), 21],
      [
        "signs with its successor after a proposal",
        propose(20, FIRST, SECOND),
        (at) => change(engine, at, SECOND, THIRD),
        23,
      ],
    ])("A new set %s only where it can be in force", (_, first, second, lowest) => {
      const reached = [lowest - 1, lowest].map((at) => reachesThird(makeSingleSet(FIRST), [first, second(at)]));
      expect(reached).toEqual([false, true]);
    });

    it("A set whose end is irreversible here cannot hand over to another set [P1]", () => {
      expect(reachesThird(joint, [change(engine, 30, SECOND, THIRD)])).toBe(true);
      expect(reachesThird(joint, [change(engine, 30, FIRST, THIRD)])).toBe(false);
    });

    it("A proposal introduces only the set that its header names", () => {
      expect(reachesThird(makeSingleSet(FIRST), [propose(20, FIRST, THIRD, SECOND)])).toBe(false);
    });
  });

  it("A second certificate of one change is no second change", () => {
    const kit = createEngineAdapter({ ...genesis, engine }, "00".repeat(32), createStaticProducerLookup(FIRST));
    expect(
      verifyProducerChanges([one, change(engine, 21, FIRST, SECOND)].map(stepOf), kit.getKnownSigners(), kit.decoderOf)
        .value.ends,
    ).toHaveLength(1);
  });

  it("The gate reads no proof again while its own chain passes the changes", () => {
    let reads = 0;
    const decoderOf = (find) => {
      reads++;
      return createCertificateDecoder({ ...genesis, engine })(find);
    };
    const setAfter = (i) => [FIRST, SECOND, THIRD][i % 3];
    const later = new ProducerChangeTree(decoderOf, 0, makeSingleSet(FIRST));
    for (let i = 1; i <= 50; i++)
      later.add(
        { ...change(engine, 10 * i, setAfter(i - 1), setAfter(i)), producers: toConfigurationContent(setAfter(i)) },
        () => true,
      );
    reads = 0;
    for (let i = 1; i < 50; i++) {
      later.advanceRoot(10 * i - 1, makeJointSets(setAfter(i - 1), setAfter(i), 10 * i - 1));
      later.advanceRoot(10 * i + 1, makeSingleSet(setAfter(i)));
      expect([later.steps.length, later.newest]).toEqual([50 - i, [[SECOND, THIRD]]]);
    }
    expect(reads).toBe(0);
  });

  it("The proof ends at its maximum size, and the next one continues from there", () => {
    const many = Array.from({ length: 100 }, (_, i) => change(engine, 10 * i + 5, FIRST, SECOND));
    const steps = buildCatchUpProof(0, changesOf(...many), newest);
    expect(steps.length).toBe(16);
    expect(buildCatchUpProof(many[15]!.height, changesOf(...many), newest)[0]).toEqual(stepOf(many[16]!));
    const large = many.map((each) => ({ ...each, certificate: new Uint8Array(100_000) }));
    const bytes = SYNC_MESSAGES.proofResponse.encode({
      steps: buildCatchUpProof(0, changesOf(...large), newest),
    }).length;
    expect(bytes).toBeLessThanOrEqual(PROOF_MAX_BYTES);
    expect(bytes).toBeGreaterThan(PROOF_MAX_BYTES - 100_100);
  });
});

it("Under BFT, a proof with a prepare certificate is refused", () => {
  const certificate = certificateOf(
    "bft",
    { height: 9, configuration: FIRST.hash },
    makeSingleSet(FIRST),
    () => true,
    false,
  );
  expect(opened("bft", [{ certificate, producers: undefined }])).toBe("CERTIFICATE_INVALID");
});
