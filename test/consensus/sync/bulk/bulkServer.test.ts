import { expect, it } from "vitest";
import { BulkServer } from "../../../../consensus/sync/bulk/bulkServer.ts";

it("A request that must wait holds up no later request of its peer, and is answered when it can be", () => {
  const answered: number[] = [];
  let height = 5;
  const server = new BulkServer<number>((_, anchor) => (anchor > height ? "early" : answered.push(anchor)));
  for (const anchor of [9, 3, 4]) server.onRequest("peer", anchor);
  while (server.serveNext());
  expect(answered).toEqual([3, 4]);
  height = 9;
  while (server.serveNext());
  expect([answered, server.waiting]).toEqual([[3, 4, 9], 0]);
});
