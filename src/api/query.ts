/** Routes for the queries of an application that is not built in. The input is in the URL, or in the body if it is long. */
import { z } from "zod";
import { QUERIES_PER_BATCH, QUERY_BODY_BYTES } from "./limits.ts";
import { route } from "./route.ts";
import { atParam, height, linearizable, NDJSON } from "./schemas.ts";

const stateQuery = z.strictObject({ at: atParam, linearizable });

const QUERY_ERRORS = [
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
  "QUERY_TOO_LARGE",
  "NO_LEADER",
  "NO_QUORUM",
  "BEHIND",
] as const;

const commonRouteFields = {
  tag: "application" as const,
  notForKv: true,
  params: z.object({
    name: z.string().meta({ description: "name of the query, as the application defines it", example: "list" }),
  }),
  answer: z.object({
    result: z.unknown(),
    isUndefined: z.literal(true).optional().describe("the result is undefined, which JSON shows as null"),
    height: height.describe("height of the state that was read"),
    now: z
      .number()
      .optional()
      .describe("the current time, if the query has read it; the result can then change without a block"),
  }),
  example: { result: [["a", { title: "It leaks" }]], height: 2 },
};

export const queryRoute = route({
  method: "GET",
  path: "/v1/query/:name",
  right: "read",
  ...commonRouteFields,
  operationId: "query",
  summary: "Runs a query of the application",
  description: "Not for the built-in application. The inputs of the queries are described under x-queries.",
  query: z.strictObject({
    input: z.string().optional().meta({
      description: "JSON input of the query (default: {})",
      example: '{"after":"a"}',
    }),
    ...stateQuery.shape,
  }),
  errors: QUERY_ERRORS,
});

export const queryWithBodyRoute = route({
  method: "POST",
  path: "/v1/query/:name",
  right: "read",
  ...commonRouteFields,
  operationId: "queryWithBody",
  summary: "A query whose input is too long for a URL",
  description: "The body is the input. The request changes nothing, and needs the same right as a GET.",
  query: stateQuery,
  bodyBytes: QUERY_BODY_BYTES,
  bodies: { "application/json": { schema: z.unknown(), examples: { list: { after: "a" } } } },
  errors: QUERY_ERRORS,
});

export const queryBatchBody = z.strictObject({
  queries: z
    .array(z.strictObject({ name: z.string(), input: z.unknown().optional().describe("default: {}") }))
    .min(1)
    .max(QUERIES_PER_BATCH),
});

export const queryBatchRoute = route({
  method: "POST",
  path: "/v1/queries",
  right: "read",
  tag: "application",
  notForKv: true,
  operationId: "queryBatch",
  summary: "Runs several short queries",
  description:
    "The answer has a line for each query, in order: the HTTP status and the members that /v1/query/{name} would give. " +
    "Heights may differ. A line is null if its query is long, or if those before it took too much time or space: " +
    "ask that query by itself.",
  query: stateQuery,
  bodyBytes: QUERY_BODY_BYTES,
  bodies: { "application/json": { schema: queryBatchBody, examples: { list: { queries: [{ name: "list" }] } } } },
  answer: z.string().describe("a line for each query: status, and result and height or error; or null"),
  answerType: NDJSON,
  example: '{"status":200,"result":[["a",{"title":"It leaks"}]],"height":2}\n',
  errors: ["NO_LEADER", "NO_QUORUM", "BEHIND"],
});
