/** Rules of the BFT engine, one by one (docs/design/protocol.md, section 7). `test/model/bft` checks them together. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import {
  applyCommit,
  applyViewEntry,
  applyPrepare,
  applyViewChange,
  getMaxFaults,
  isValidViewChange,
  getViewLeader,
  canCommit,
  canPrepare,
  findViewJustificationError,
  type AncestorPredicate,
  type VotingState,
  findFinalityProofError,
  getQuorumSize,
  getHighQcForViewChange,
  findViewToJoin,
} from "../../../consensus/bft/safetyRules.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

/** Block whose id spells its ancestry: "ab" is a child of "a". */
const block = (view: number, id: string): BlockRef => ({ view, height: id.length, id });
const precedes: AncestorPredicate = (ancestor, of) => of.id.startsWith(ancestor.id);
const zero = block(0, "");
const fresh: VotingState = {
  view: 1,
  viewChangeSent: 0,
  lastPrepared: undefined,
  lastCommitted: undefined,
  highQc: zero,
};

describe("quorums, of which any two share an honest producer", () => {
  it.each([
    [1, 1, 0],
    [3, 3, 0],
    [4, 3, 1],
    [6, 5, 1],
    [7, 5, 2],
    [10, 7, 3],
    [100, 67, 33],
  ])("A set of %i producers has quorums of %i, with up to %i Byzantine producers", (n, quorum, faults) => {
    const set = makeConfiguration(Array.from({ length: n }, (_, i) => `${i}`.padStart(64, "0")));
    expect([getQuorumSize(set), getMaxFaults(set)]).toEqual([quorum, faults]);
    expect(2 * quorum - n).toBeGreaterThan(faults);
    // The honest producers alone form a quorum.
    expect(n - faults).toBeGreaterThanOrEqual(quorum);
  });

  it("The producers take turns as leader", () => {
    const set = makeConfiguration(KEYS.slice(0, 4));
    expect([0, 1, 5].map((view) => getViewLeader({ current: set }, view))).toEqual([KEYS[0], KEYS[1], KEYS[1]]);
  });
});

describe("prepares", () => {
  it("All prepared blocks of a view are on one chain [B4]", () => {
    const promises = applyPrepare(fresh, block(1, "ab"));
    expect(canPrepare(promises, block(1, "abc"), precedes)).toBe(true);
    expect(canPrepare(promises, block(1, "ab"), precedes)).toBe(true);
    expect(canPrepare(promises, block(1, "ac"), precedes)).toBe(false);
    expect(canPrepare(applyViewEntry(promises, 2), block(2, "ac"), precedes)).toBe(true);
  });

  it("A block is prepared only in its own view, and not after a view change for a later one", () => {
    expect(canPrepare(fresh, block(2, "a"), precedes)).toBe(false);
    expect(canPrepare(applyViewChange(fresh, 2), block(1, "a"), precedes)).toBe(false);
    expect(canPrepare(applyViewChange(fresh, 2), block(2, "a"), precedes)).toBe(true);
  });
});

describe("commits and view changes", () => {
  it("A block is not committed after a view change for a later view [B6]", () => {
    expect(canCommit(fresh, block(1, "a"), precedes)).toBe(true);
    expect(canCommit(applyViewChange(fresh, 2), block(1, "a"), precedes)).toBe(false);
    expect(canCommit(applyViewEntry(fresh, 2), block(1, "a"), precedes)).toBe(true);
  });

  it("A commit extends the last one of its view, and never returns to an earlier view", () => {
    const promises = applyCommit(fresh, block(2, "ab"));
    expect(promises.view).toBe(2);
    expect(canCommit(promises, block(2, "abc"), precedes)).toBe(true);
    expect(canCommit(promises, block(2, "ac"), precedes)).toBe(false);
    expect(canCommit(promises, block(1, "a"), precedes)).toBe(false);
    expect(canCommit(promises, block(3, "ac"), precedes)).toBe(true);
  });

  it("A view change reports the highest certified block, which is not below the last commit [B7]", () => {
    const promises = applyCommit(applyCommit(fresh, block(1, "a")), block(1, "ab"));
    expect(getHighQcForViewChange(applyViewChange(promises, 5))).toEqual(block(1, "ab"));
  });

  it("A report counts only with the certificate of its block, which is of an earlier view [B8]", () => {
    const report = { view: 2, highQc: block(1, "a") };
    expect(isValidViewChange(report, block(1, "a"))).toBe(true);
    expect(isValidViewChange(report, block(1, "b"))).toBe(false);
    expect(isValidViewChange(report, undefined)).toBe(false);
    expect(isValidViewChange({ ...report, view: 1 }, block(1, "a"))).toBe(false);
  });

  it("A producer joins a later view when f + 1 others ask for it", () => {
    expect(findViewToJoin([5], 1, 1)).toBeUndefined();
    expect(findViewToJoin([5, 3], 1, 1)).toBe(3);
    expect(findViewToJoin([5, 1], 1, 1)).toBeUndefined();
    expect(findViewToJoin([9, 5, 3], 4, 1)).toBe(5);
  });
});

describe("headers", () => {
  const parent = (view: number, id: string, closing = false) => ({ ...block(view, id), closing });

  it("No block follows a closing one in its view, and only the first block of a view has an entry [B1]", () => {
    expect(findViewJustificationError(1, parent(1, "a"), undefined, precedes)).toBeUndefined();
    expect(findViewJustificationError(1, parent(1, "a", true), undefined, precedes)).toBe("FOLLOWS_CLOSING");
    const handoff = { kind: "handoff", certified: block(1, "a") } as const;
    expect(findViewJustificationError(1, parent(1, "a"), handoff, precedes)).toBe("ENTRY_WITHIN_VIEW");
  });

  it("The first block of a view descends from the greatest report of its timeout certificate [B2]", () => {
    const timeout = { kind: "timeout", view: 3, highest: block(1, "ab") } as const;
    expect(findViewJustificationError(3, parent(1, "ab"), timeout, precedes)).toBeUndefined();
    expect(findViewJustificationError(3, parent(2, "abc"), timeout, precedes)).toBeUndefined();
    expect(findViewJustificationError(3, parent(2, "acc"), timeout, precedes)).toBe("NOT_FROM_HIGHEST");
    expect(findViewJustificationError(4, parent(1, "ab"), timeout, precedes)).toBe("ENTRY_OF_ANOTHER_VIEW");
    expect(findViewJustificationError(3, parent(1, "ab"), undefined, precedes)).toBe("ENTRY_MISSING");
  });

  it("The first block of a view may also follow a certified, closing block of the view before [B3]", () => {
    const handoff = { kind: "handoff", certified: block(1, "a") } as const;
    expect(findViewJustificationError(2, parent(1, "a", true), handoff, precedes)).toBeUndefined();
    expect(findViewJustificationError(2, parent(1, "a"), handoff, precedes)).toBe("PARENT_NOT_CLOSING");
    expect(findViewJustificationError(3, parent(1, "a", true), handoff, precedes)).toBe("ENTRY_OF_ANOTHER_VIEW");
    expect(findViewJustificationError(2, parent(1, "b", true), handoff, precedes)).toBe("PARENT_NOT_CERTIFIED");
  });

  it("The irreversibleHeight of a header is proven by a certificate of exactly this ancestor [S9]", () => {
    const ancestorAt = (height: number) => "abcd".slice(0, height);
    expect(findFinalityProofError(1, 1, undefined, ancestorAt)).toBeUndefined();
    expect(findFinalityProofError(1, 1, block(1, "a"), ancestorAt)).toBe("PROOF_WITHOUT_NEED");
    expect(findFinalityProofError(2, 1, undefined, ancestorAt)).toBe("PROOF_MISSING");
    expect(findFinalityProofError(2, 1, block(1, "ab"), ancestorAt)).toBeUndefined();
    expect(findFinalityProofError(2, 1, block(1, "ac"), ancestorAt)).toBe("PROOF_OF_ANOTHER_BLOCK");
    expect(findFinalityProofError(2, 1, block(1, "a"), ancestorAt)).toBe("PROOF_OF_ANOTHER_BLOCK");
  });
});
