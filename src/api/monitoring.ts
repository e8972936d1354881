/** Routes for monitoring a node: metrics, health checks and statistics of the last hour. */
import { z } from "zod";
import { route } from "./route.ts";
import { type AnswerOf, count, hex, EXAMPLE_KEY, time, wholeNumber } from "./schemas.ts";

export type LastHour = AnswerOf<typeof lastHourSchema>;
export type HourSample = LastHour["samples"][number];

/** Accepts and ignores any query parameters, because monitoring programs may add their own. */
const anyQuery = z.looseObject({});

export const metricsRoute = route({
  method: "GET",
  path: "/metrics",
  right: "read",
  operationId: "metrics",
  tag: "node",
  summary: "Metrics for Prometheus",
  query: anyQuery,
  answer: z.string(),
  answerType: "text/plain",
  example: `# HELP cairn_consensus_height Height of the last irreversible block.
# TYPE cairn_consensus_height gauge
cairn_consensus_height 2
`,
});

const healthSchema = z.object({ status: z.string() });

/** Health checks need no authorization, because process supervisors have no token. */
export const liveRoute = route({
  method: "GET",
  path: "/health/live",
  right: "none",
  operationId: "live",
  tag: "node",
  summary: "Is the process alive?",
  query: anyQuery,
  answer: healthSchema,
  example: { status: "live" },
});

export const readyRoute = route({
  method: "GET",
  path: "/health/ready",
  right: "none",
  operationId: "ready",
  tag: "node",
  summary: "Can the node serve the newest state of the chain?",
  query: anyQuery,
  answer: healthSchema,
  example: { status: "ready" },
});

const lastHourSchema = z.object({
  everyMs: count.describe("length of a sample"),
  samples: z.array(
    z.object({
      time: time.describe("of its beginning"),
      transactions: count.describe("made irreversible, by the time that their blocks say"),
      blocks: z.record(z.string(), count).describe("irreversible blocks, by the key of their producer"),
      latencyMs: count
        .optional()
        .describe("average time from a block's timestamp until it was irreversible on this node"),
      latencyMaxMs: count.optional(),
      seen: z
        .object({
          view: count,
          leader: hex.nullable(),
          waiting: count.describe("transactions that waited for a block"),
          peers: count,
          faulty: z.array(hex).describe("producers"),
          stopped: z.array(hex).describe("producers"),
          stalledBecause: z
            .string()
            .optional()
            .describe("why this node received no blocks; absent: there was no outage"),
        })
        .optional()
        .describe("the state of the cluster as this node saw it; absent if the node was not running"),
    }),
  ),
});

export const lastHourRoute = route({
  method: "GET",
  path: "/v1/hour",
  right: "read",
  operationId: "lastHour",
  tag: "node",
  summary: "The last hour in samples of a few seconds: blocks, transactions, latency and the state of the cluster",
  description:
    "At most 720 samples, oldest first, without the unfinished sample. A block counts at the time in its " +
    "header, even if this node received it later. The samples are kept in memory, so a restart clears them.",
  query: z.strictObject({
    from: wholeNumber(0, Number.MAX_SAFE_INTEGER)
      .default(0)
      .meta({ description: "samples from this time on only, ms", example: "2" }),
  }),
  answer: lastHourSchema,
  example: {
    everyMs: 5000,
    samples: [
      {
        time: 1795634725000,
        transactions: 1,
        blocks: { [EXAMPLE_KEY]: 2 },
        latencyMs: 3,
        latencyMaxMs: 4,
        seen: { view: 1, leader: EXAMPLE_KEY, waiting: 0, peers: 1, faulty: [], stopped: [] },
      },
    ],
  },
});
