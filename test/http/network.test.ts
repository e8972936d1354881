import { expect, test } from "vitest";
import type { RouteJson } from "../../src/api/network.ts";
import { appOf, FakeNode, PRODUCER } from "./fakeNode.ts";

const [B, C, D, E] = ["b", "c", "d", "e"].map((digit) => digit.repeat(64)) as [string, string, string, string];

test("The network map has this node's links, and the links that its neighbours' routes imply", async () => {
  const node = new FakeNode();
  const peer = (key: string, rttMs?: number) => ({ key, name: `node ${key[0]}`, role: "producer", rttMs }) as never;
  const follower = { key: E, name: "node e", role: "follower", rttMs: 3 } as never;
  node.linked.push(peer(B, 2), peer(C), follower);
  node.producers = () => [
    { key: PRODUCER, name: "node0", address: "", state: "self" },
    { key: B, name: "node b", address: "", state: "active" },
    { key: D, name: "node d", address: "", state: "faulty" },
  ];
  const route = (producer: string, ways: readonly (readonly [via: string, metric: number])[]): RouteJson => {
    const candidates = ways.map(([via, metric]) => ({ via, metric, feasible: true }));
    return { producer, name: "", via: null, metric: null, seqno: null, candidates };
  };
  // B has a link of 5 ms to D, and one to C of 7 ms, or 8 ms as seen by C. C reaches D by way of another node. The
  // follower E has a link of 9 ms to D, and the one to E costs 2,000 ms more than one to a producer.
  node.routes = () => [
    route(B, [
      [B, 152],
      [C, 150 + 158],
    ]),
    route(C, [
      [C, 150],
      [B, 152 + 157],
    ]),
    route(D, [
      [B, 152 + 155],
      [C, 150 + 312],
      [E, 2_153 + 159],
    ]),
  ];
  const answer = await (await appOf(node)).inject("/v1/network");
  expect(answer.json()).toEqual({
    nodes: [
      { key: PRODUCER, name: "node0", role: "producer", state: "self" },
      { key: B, name: "node b", role: "producer", state: "active" },
      { key: D, name: "node d", role: "producer", state: "faulty" },
      { key: C, name: "node c", role: "producer", state: "active" },
      { key: E, name: "node e", role: "follower", state: "active" },
    ],
    links: [
      { from: PRODUCER, to: B, rttMs: 2, measured: true },
      { from: PRODUCER, to: C, rttMs: null, measured: true },
      { from: PRODUCER, to: E, rttMs: 3, measured: true },
      { from: B, to: C, rttMs: 7, measured: false },
      { from: B, to: D, rttMs: 5, measured: false },
      { from: D, to: E, rttMs: 9, measured: false },
    ],
  });
});
