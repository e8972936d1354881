/** Newest promises of each producer, which other nodes keep for a producer that loses its vote record. */
import { describe, expect, it } from "vitest";
import { createRaftVoteRecordRules } from "../../../consensus/raft/raftVoteRecord.ts";
import { createVsrVoteRecordRules } from "../../../consensus/vsr/vsrVoteRecord.ts";
import { LatestVoteCache } from "../../../consensus/record/latestVoteCache.ts";

it("The newest promise of each kind is kept, and the first of two votes for one height", () => {
  const newest = new LatestVoteCache<string>();
  newest.record("a", "prepare", { view: 2, height: 7 }, "before the restore");
  newest.record("a", "prepare", { view: 2, height: 7 }, "after it");
  newest.record("a", "prepare", { view: 2, height: 6 }, "lower");
  newest.record("a", "viewChange", { view: 3 }, "sent");
  newest.record("a", "viewChange", { view: 3 }, "sent again with more");
  expect(newest.listBySigner("a")).toEqual(["before the restore", "sent again with more"]);
  newest.record("a", "prepare", { view: 3, height: 5 }, "of the next view");
  expect(newest.listBySigner("a")).toEqual(["of the next view", "sent again with more"]);
  expect(newest.listBySigner("b")).toEqual([]);
});

describe.each([
  ["Raft", createRaftVoteRecordRules],
  ["VSR", createVsrVoteRecordRules],
])("returned acks of views 4, 5 and 6, for a block above a %s record of view 5", (_, promises) => {
  const record = { view: 5, ackedHead: { view: 3, height: 40, id: "aa" } };
  const ack = (view: number) =>
    ({ kind: "ack", content: { view, height: 41, id: "bb" }, signer: "a", signature: new Uint8Array(0) }) as never;
  const showOld = (rootHeight: number) =>
    [4, 5, 6].map((view) => promises(rootHeight).isMissingFromRecord(ack(view), record));

  it("Each of them shows that the record is an old one", () => {
    expect(showOld(0)).toEqual([true, true, true]);
    expect(showOld(39)).toEqual([true, true, true]);
  });

  it("The ack of an earlier view does not if the record has only the last block of the engine before", () => {
    expect(showOld(40)).toEqual([false, true, true]);
  });
});
