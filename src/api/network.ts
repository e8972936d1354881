/** Routes about the network: the paths to the producers, and the graph of the links. */
import { z } from "zod";
import { route } from "./route.ts";
import { type AnswerOf, hex, EXAMPLE_KEY, EXAMPLE_PEER_KEY } from "./schemas.ts";

export type Routes = AnswerOf<typeof routesSchema>;
export type RouteJson = Routes["routes"][number];
export type NetworkGraph = AnswerOf<typeof networkSchema>;
export type NetworkNode = NetworkGraph["nodes"][number];
export type NetworkLink = NetworkGraph["links"][number];

const routesSchema = z.object({
  routes: z.array(
    z.object({
      producer: hex,
      name: z.string(),
      via: hex
        .nullable()
        .describe("the peer that messages go to, possibly the producer itself; null: no route is known"),
      metric: z.number().nullable().describe("cost of the route in use, in milliseconds"),
      seqno: z.string().nullable().describe("sequence number of the route in use, 16 hex digits"),
      candidates: z
        .array(z.object({ via: hex, metric: z.number(), feasible: z.boolean() }))
        .describe("all routes that peers have reported"),
    }),
  ),
});

export const routesRoute = route({
  method: "GET",
  path: "/v1/routes",
  right: "read",
  operationId: "routes",
  tag: "node",
  summary: "The routes by which messages reach the producers",
  answer: routesSchema,
  example: {
    routes: [
      {
        producer: EXAMPLE_KEY,
        name: "node0",
        via: EXAMPLE_PEER_KEY,
        metric: 103,
        seqno: "01a2131a2b3c0001",
        candidates: [{ via: EXAMPLE_PEER_KEY, metric: 103, feasible: true }],
      },
    ],
  },
});

const networkSchema = z.object({
  nodes: z.array(
    z.object({
      key: hex,
      name: z.string(),
      role: z.enum(["producer", "follower"]),
      state: z.enum(["self", "active", "faulty", "stopped"]),
    }),
  ),
  links: z.array(
    z.object({
      from: hex,
      to: hex,
      rttMs: z.number().nullable().describe("null: not measured yet"),
      measured: z.boolean().describe("by this node; false: it follows from what its neighbours tell"),
    }),
  ),
});

export const networkRoute = route({
  method: "GET",
  path: "/v1/network",
  right: "read",
  operationId: "network",
  tag: "node",
  summary: "The network as a graph: nodes, and links with their round trips",
  description:
    "This node's links, and the links to producers that its peers report in their routes. A peer's link is " +
    "not shown if its round trip exceeds 150 ms.",
  answer: networkSchema,
  example: {
    nodes: [
      { key: EXAMPLE_KEY, name: "node0", role: "producer", state: "self" },
      { key: EXAMPLE_PEER_KEY, name: "node1", role: "follower", state: "active" },
    ],
    links: [{ from: EXAMPLE_KEY, to: EXAMPLE_PEER_KEY, rttMs: 0.9, measured: true }],
  },
});
