/** The vote record with which a producer enters another engine (docs/design/protocol.md, section 4, "Engines"). */
import { expect, it } from "vitest";
import {
  BFT_PROMISE_RULES,
  bftRecordMessage,
  createBftRecord,
  isVoteUnrecorded,
} from "../../../consensus/bft/bftVoteRecord.ts";
import { decodeVoteRecord, buildVoteRecordForNewEngine } from "../../../consensus/engines/engineChange.ts";

const root = { view: 9, height: 40, id: "aa".repeat(32) };

function bftRecordAfter(view: number) {
  const decoded = bftRecordMessage.decode(
    buildVoteRecordForNewEngine({ engine: "bft", root }, { view, ackedHead: root }),
  );
  if (!decoded.ok) throw new Error(decoded.error.detail);
  return decoded.value;
}

it("What a producer signed before it entered BFT does not make its record an old one, and what it signs later does", () => {
  for (const past of [9, 12]) {
    const record = bftRecordAfter(past);
    const vote = (view: number) => ({ commit: false, vote: { ...root, view }, signature: new Uint8Array(0) });
    const request = (view: number) => ({ kind: "viewChange", content: { view, highQc: root } }) as never;
    expect([past, past + 1].map((view) => isVoteUnrecorded(vote(view), record))).toEqual([false, true]);
    expect([past, past + 2].map((view) => BFT_PROMISE_RULES.isMissingFromRecord(request(view), record))).toEqual([
      false,
      true,
    ]);
  }
});

it("A producer that lost its BFT record enters no view in which it may have signed something [E3]", () => {
  const lost = { ...createBftRecord(root), view: 10, votesFrom: 15 };
  const entered = bftRecordMessage.decode(buildVoteRecordForNewEngine({ engine: "bft", root }, lost, 10));
  expect(entered.ok && entered.value.view).toBe(15);
});

it("A producer whose view is far above the view of the last commit enters BFT near the others, and remembers its view for Raft [E3]", () => {
  const record = bftRecordAfter(1_000_000);
  expect(record).toMatchObject({ view: root.view + 1, votesFrom: root.view + 1 });
  expect(decodeVoteRecord(buildVoteRecordForNewEngine({ engine: "raft", root }, record))).toMatchObject({
    value: { content: { view: 1_000_001 } },
  });
});
