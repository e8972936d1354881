import { expect, test } from "vitest";
import { REQUEST_HISTORY_MAX } from "../../../consensus/sync/constants.ts";
import { RequestTable } from "../../../consensus/sync/requestTable.ts";

function makeTable(policy = {}) {
  let now = 0;
  const events: string[] = [];
  const table = new RequestTable({
    now: () => now,
    listPeers: () => ["a", "b", "c"],
    send: (peer) => events.push(`${now} ${peer}`),
    timeoutMs: 10,
    onUnanswered: () => events.push(`${now} unanswered`),
    ...policy,
  });
  const run = (): string[] => {
    while (table.deadline < Infinity) {
      now = table.deadline;
      table.tick();
    }
    return events;
  };
  table.request("key", "subject");
  return { table, run };
}

test("A request asks each neighbour once, the next one after a refusal or a timeout, and ends after its pause", () => {
  const { table, run } = makeTable({ pauseMs: 5 });
  table.request("key", "subject");
  for (const peer of ["c", "a"]) table.onRefused("key", peer);
  expect(run()).toEqual(["0 a", "0 b", "10 c", "25 unanswered"]);
});

test("A request to all neighbours ends after one timeout", () => {
  expect(makeTable({ asksAll: true }).run()).toEqual(["0 a", "0 b", "0 c", "10 unanswered"]);
});

test("A late answer is allowed until its link ends or newer requests displace it", () => {
  const { table, run } = makeTable();
  run();
  table.onPeerDown("a");
  for (let index = 0; index < REQUEST_HISTORY_MAX; index++) table.requestOnce(String(index), "subject", "b");
  expect(["a", "b", "c"].map((peer) => table.wasRequested("key", peer))).toEqual([false, false, true]);
});
