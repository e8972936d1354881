/** The route for live queries, whose results are streamed again whenever they change. */
import { z } from "zod";
import { LIVE_QUERIES_PER_STREAM, QUERY_BODY_BYTES } from "./limits.ts";
import { route } from "./route.ts";
import { EVENT_STREAM } from "./schemas.ts";

export const liveBody = z.strictObject({
  queries: z
    .array(
      z.strictObject({
        name: z.string(),
        input: z.unknown().optional().describe("default: {}"),
        refreshMs: z
          .number()
          .min(0)
          .optional()
          .describe("how often a query that reads now runs; default 1000, at least 100"),
      }),
    )
    .min(1)
    .max(LIVE_QUERIES_PER_STREAM),
  once: z.boolean().optional().describe("ends after the first answers, and does not count as live queries"),
});

export const liveRoute = route({
  method: "POST",
  path: "/v1/live",
  right: "read",
  isLasting: true,
  notForKv: true,
  operationId: "liveQueries",
  tag: "application",
  summary: "Answers of queries as server-sent events, at first and whenever they change",
  description:
    "The data of an event is the answer of /v1/query/{name}, or the height and the error, with the index of its query. " +
    "Changed answers come together and are of one height: all but the last have more: true. " +
    "Answers come from the irreversible state. A slow reader gets only the newest ones. A node that may lack newer " +
    "blocks sends the field stale. To change the queries, open another stream. If a stream is refused or ends, poll.",
  bodyBytes: QUERY_BODY_BYTES,
  bodies: { "application/json": { schema: liveBody, examples: { list: { queries: [{ name: "list", input: {} }] } } } },
  answer: z.string().describe("data: index, height, and result or error"),
  answerType: EVENT_STREAM,
  example: 'data: {"index":0,"height":2,"result":[["a",{"title":"It leaks"}]]}\n\n: keep-alive\n\n',
  errors: ["TOO_MANY_STREAMS"],
});
