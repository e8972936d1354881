/** Rules of the chain for blocks around a change of the engine (docs/design/protocol.md, section 4, "Engines"). */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { Header } from "../../../chain/block/header.ts";
import { validateHeader } from "../../../chain/headerRules.ts";
import {
  makeJointSets,
  canLead,
  type ProducerSets,
  computeQuorumSize,
  computeNextBlockVoterSets,
  getSetsAfterFinalizedBlock,
  makeSingleSet,
} from "../../../chain/producers/producerSets.ts";
import { ENGINE_RULES } from "../../../chain/versions.ts";
import { KEYS, makeTransaction, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const [A, B, C, D, E] = KEYS as [string, string, string, string, string];
const genesis = { ...testGenesis({}, [A, B, C]), versions: { rules: ENGINE_RULES, application: 1 } };
const old = genesis.configuration;
const next = makeConfiguration([A, B, C, D, E], {}, "bft");

/** Block 1 proposes the set with another engine, and block 2 is the last one of the old engine. */
const joint = makeJointSets(old, next, 1);
const ending = { height: 2, irreversibleHeight: 1 };
const last = naiveChild(genesis, naiveChild(genesis, naiveGenesis(genesis)), {
  wrong: { closing: true, irreversibleHeight: 1 },
});

/** Why a child of the last block is refused; undefined: it is valid. */
function verdict(after: ProducerSets, header: Partial<Header>, transactions: readonly Uint8Array[] = []) {
  const { block } = naiveChild(genesis, last, { view: 2, transactions });
  const parent = { block: last.block, frontier: last.frontier, sets: joint, setsAfter: after };
  return validateHeader({ ...block, header: { ...block.header, ...header } }, parent, genesis)?.code;
}

describe("a change of the engine", () => {
  it("Each set commits by the quorum of its own engine, and only producers of the old one lead", () => {
    expect([old, next].map((set) => computeQuorumSize("raft", set))).toEqual([2, 4]);
    expect([A, D].map((key) => canLead(joint, key))).toEqual([true, false]);
    expect(canLead(makeJointSets(old, makeConfiguration([A, D]), 1), D)).toBe(true);
  });

  it("A block can name another engine only by the rules that know it", () => {
    const { block } = naiveChild(genesis, last, { view: 2 });
    const proposing = { ...block, nextConfiguration: next, header: { ...block.header, nextConfiguration: next.hash } };
    const parent = {
      block: last.block,
      frontier: last.frontier,
      sets: makeSingleSet(old),
      setsAfter: makeSingleSet(old),
    };
    const verdicts = [ENGINE_RULES, ENGINE_RULES - 1].map((rules) => {
      const versions = { ...genesis.versions, rules };
      return validateHeader(proposing, parent, { ...genesis, versions })?.code;
    });
    expect(verdicts).toEqual([undefined, "UNSUPPORTED"]);
  });

  it("The new set takes over when the last block of the old engine is irreversible [E1]", () => {
    const after = computeNextBlockVoterSets(joint, ending, undefined);
    expect([after.hash, after.successor]).toEqual([joint.hash, makeSingleSet(next)]);
    expect(computeNextBlockVoterSets(after, { height: 3, irreversibleHeight: 1 }, undefined)).toBe(after);
    expect(getSetsAfterFinalizedBlock(joint, ending, undefined)).toEqual(makeSingleSet(next));
  });

  it("The first block of the new engine proves that its parent is irreversible [E2]", () => {
    const first = { configuration: next.hash };
    expect(verdict(makeSingleSet(next), { ...first, irreversibleHeight: 2 })).toBeUndefined();
    expect(verdict(makeSingleSet(next), { ...first, irreversibleHeight: 1 })).toBe("ENGINE_NOT_ANCHORED");
  });

  it("A carrier of the old engine names the new set, closes its view, and is empty [E1]", () => {
    const after = computeNextBlockVoterSets(joint, ending, undefined);
    const carrier = { configuration: joint.hash, irreversibleHeight: 1, nextConfiguration: next.hash, closing: true };
    expect(verdict(after, carrier)).toBeUndefined();
    expect(verdict(after, { ...carrier, closing: false })).toBe("CHANGE_NOT_CLOSED");
    expect(verdict(after, { ...carrier, nextConfiguration: undefined })).toBe("CHANGE_UNDER_WAY");
    expect(verdict(after, carrier, [makeTransaction("put a b", 1)])).toBe("CARRIER_NOT_EMPTY");
  });
});
