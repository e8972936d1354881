/** Relays leave out a neighbour with a direct route (docs/design/network.md, "Broadcast"). */
import { expect, it } from "vitest";
import { RouteTable } from "../../../net/transport/routeTable.ts";

/** Returns the table of a node whose only neighbour announces this metric for the producer. */
function hear(neighbour: string, metric: number): RouteTable {
  const table = new RouteTable(() => true);
  table.onNeighbourUp(neighbour);
  table.onRoundTrip(neighbour, 0);
  table.update(neighbour, "producer", { seqno: 1n, metric, signature: new Uint8Array() }, Infinity);
  return table;
}

it.each([
  ["producer", true],
  ["byzantine", false],
])("A node that hears the metric 0 from the %s announces a direct route: %s", (via, isDirect) => {
  const { total } = hear(via, 0).select("producer");
  expect(hear("node", total).hasDirectRoute("node", "producer")).toBe(isDirect);
});
