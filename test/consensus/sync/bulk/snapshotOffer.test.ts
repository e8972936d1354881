/** Check of a snapshot offer from a neighbour. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../../chain/producers/configuration.ts";
import { headerMessage } from "../../../../chain/block/header.ts";
import { createStaticProducerLookup } from "../../../../chain/producers/producerSets.ts";
import { createEngineAdapter } from "../../../../consensus/engines/engineAdapters.ts";
import { decodeOffer, snapshotOfferMessage } from "../../../../consensus/sync/snapshotMessages.ts";
import { sha256Hex } from "../../../../base/hash.ts";
import { fakeSignature, KEYS, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const SET = makeConfiguration(KEYS.slice(0, 4));
const header = headerMessage.encode({ ...naiveGenesis(genesis).block.header, height: 50 });
const root = { height: 50, id: sha256Hex(header), parts: 3, root: "ab".repeat(32) };

function opened({ signers = KEYS.slice(0, 3), rootHeight = 7, engine = "raft", ...offer } = {}) {
  const signatures = signers.map((signer) => ({ signer, signature: fakeSignature(signer) }));
  const bytes = snapshotOfferMessage.encode({
    signed: { root, signatures },
    header,
    firstHeight: 20,
    steps: [],
    ...offer,
  });
  const kit = createEngineAdapter({ ...genesis, engine }, "00".repeat(32), createStaticProducerLookup(SET));
  const result = decodeOffer(bytes, { ...kit, chainId: genesis.chainId, rootHeight });
  return result.ok ? result.value : result.error.detail;
}

describe("an offer of a snapshot", () => {
  it("An offer needs signatures of a quorum, all of which have to be checked", () => {
    expect(opened()).toMatchObject({ offer: { firstHeight: 20, signed: { root } } });
    expect(opened().claims.map(({ key }) => key)).toEqual(KEYS.slice(0, 3));
  });

  it("An offer with too few signers, a repeated signer or strangers is refused", () => {
    const none = "no quorum of the producers has signed it";
    expect(opened({ signers: KEYS.slice(0, 2) })).toBe(none);
    expect(opened({ signers: [KEYS[0], KEYS[0], KEYS[0]] })).toBe(none);
    expect(opened({ signers: KEYS.slice(4, 8) })).toBe(none);
    expect(opened({ engine: "bft", signers: KEYS.slice(0, 2) })).toBe(none);
  });

  it("An offer must have the header of its block, and possible numbers", () => {
    expect(opened({ header: header.with(0, 9) })).toBe("the header is of another block");
    for (const firstHeight of [0, 51]) expect(opened({ firstHeight })).toBe("numbers that no snapshot has");
  });

  it("An offer of an older snapshot than this node's chain is ignored, and is not a fault", () => {
    expect(opened({ rootHeight: 50, signers: [] })).toEqual({ offer: undefined, claims: [] });
  });
});
