/** Blocks with a result that followers refuse, and blocks that the leader abandons for that reason [D1]. */
import { describe, expect, it } from "vitest";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { EXECUTION_DIFFERS, GIVEN_UP, type Ledger } from "../../../chain/ledger.ts";
import type { EngineHost } from "../../../consensus/engine.ts";
import { sendBlockRefusal, BlockRefusals } from "../../../consensus/leading/blockRefusals.ts";
import type { BaseVoteRecord, VoteRecord } from "../../../consensus/record/voteRecord.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { fakeSignature, KEYS, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

const [SELF, B, C] = KEYS as [string, string, string];
const FROM = 2 ** 48;

/** Ledger with uncommitted blocks of these views at heights 1, 2 and so on. */
function uncommitted(...views: readonly number[]): Ledger {
  const { ledger } = makeLedger(testGenesis());
  for (const view of views) {
    const time = START_TIME + 10 + ledger.head.height;
    ledger.startBlock({ view, time, producer: SELF, irreversibleHeight: 0, closing: false });
    ledger.finishBlock(fakeSignature);
    settle(ledger);
  }
  return ledger;
}

/** Height of the block that the leader of view 2 abandons. */
function givenUp(ledger: Ledger, refused: Record<string, number>, mayAck: readonly string[] = []): number | undefined {
  const refusals = new BlockRefusals();
  for (const [key, height] of Object.entries(refused)) expect(refusals.onReply(key, FROM + height)).toBe(true);
  return refusals.findUncommittable({ ledger, self: SELF }, 2, (key) => mayAck.includes(key))?.height;
}

describe("a leader whose blocks are refused", () => {
  it("The leader abandons the lowest block that no majority can accept any more", () => {
    expect(givenUp(uncommitted(2, 2, 2), { [B]: 2, [C]: 3 }, [B, C])).toBe(3);
    expect(givenUp(uncommitted(2, 2, 2), { [B]: 2, [C]: 1 }, [B, C])).toBe(2);
  });

  it("The leader keeps a block while the other producers may be a majority", () => {
    expect(givenUp(uncommitted(2, 2), { [B]: 1 }, [C])).toBeUndefined();
    expect(givenUp(uncommitted(2, 2), {}, [])).toBeUndefined();
  });

  it("Silent producers count against a block of the leader's own view, but not against an earlier one", () => {
    expect(givenUp(uncommitted(2, 2), { [B]: 1 })).toBe(1);
    expect(givenUp(uncommitted(1, 2), { [B]: 1 })).toBe(2);
    expect(givenUp(uncommitted(1, 2), { [B]: 1, [C]: 1 })).toBe(1);
  });
});

describe("a follower that computes another result", () => {
  const root = { view: 1, height: 4, id: "root", parent: undefined, invalid: undefined };
  const nodeOf = (code: string): BlockNode =>
    ({ view: 2, height: 5, id: "odd", parent: root, invalid: { code, detail: "" } }) as unknown as BlockNode;
  const saidOf = (node: BlockNode, acked: string, record = {}): number | undefined => {
    const next = { ...node, height: 6, id: "next", parent: node, invalid: { code: "ANCESTOR_INVALID", detail: "" } };
    const nodes = [root, next, node];
    let round: number | undefined;
    const host = {
      self: SELF,
      ledger: { listNodes: () => nodes, get: (id: string) => nodes.find((each) => each.id === id) },
      unicast: (_: string, { content }: { content: { round: number } }) => (round = content.round - FROM),
    };
    const known = { isKnown: true, isRecovering: false, view: 2, content: { ackedHead: { id: acked } }, ...record };
    sendBlockRefusal(host as unknown as EngineHost, known as unknown as VoteRecord<BaseVoteRecord>, B);
    return round;
  };

  it("The follower refuses the lowest block with another result", () => {
    expect(saidOf(nodeOf(EXECUTION_DIFFERS), "root")).toBe(5);
  });

  it("The follower never refuses a block that it has acknowledged, or may have", () => {
    expect(saidOf(nodeOf(EXECUTION_DIFFERS), "next")).toBeUndefined();
    expect(saidOf(nodeOf(EXECUTION_DIFFERS), "root", { isRecovering: true })).toBeUndefined();
    expect(saidOf(nodeOf(EXECUTION_DIFFERS), "root", { isKnown: false })).toBeUndefined();
  });

  it("The follower refuses a block that it has abandoned as leader, but not one that its operator rejected", () => {
    expect(saidOf(nodeOf(GIVEN_UP), "next")).toBe(5);
    expect(saidOf(nodeOf("OPERATOR_REJECTED"), "root")).toBeUndefined();
  });
});
