/** The route that runs a transaction without submitting it. */
import { z } from "zod";
import { TIME_MAX_MS } from "../../chain/constants.ts";
import { QUERY_BODY_BYTES } from "./limits.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  atParam,
  count,
  entryChange,
  flag,
  height,
  hex,
  EXAMPLE_KEY,
  linearizable,
  time,
  timeParameter,
} from "./schemas.ts";

export type DryRunAnswer = AnswerOf<typeof dryRunSchema>;

const dryRunSchema = z.object({
  ok: z.boolean().describe("false: a node would refuse the transaction, or it would fail"),
  result: z.unknown().optional(),
  error: z.object({ code: z.string(), message: z.string(), applicationCode: z.string().optional() }).optional(),
  events: z.array(z.looseObject({})),
  changes: z
    .array(
      entryChange.extend({
        oldForm: z.literal(true).optional().describe("before has the form of the previous version"),
      }),
    )
    .describe("in the order of collections and keys"),
  scheduled: z
    .array(z.object({ key: z.string(), at: time, operation: z.unknown() }))
    .describe("the calls that it would schedule"),
  steps: count.nullable().describe("null: the transaction was refused, or nothing counts the steps of this code"),
  warning: z.string().optional().describe("names unknown fields, or says that a call needs more steps"),
  height: height.describe("height of the state that was read"),
});

export const dryRunRoute = route({
  method: "POST",
  path: "/v1/dry-run",
  right: "read",
  operationId: "dryRun",
  tag: "application",
  summary: "Runs a transaction without submitting it",
  description:
    "The body is the JSON of a transaction. It runs as if it were alone in the next block, and changes nothing. " +
    "It needs no signature, and has the limits of a query. A failure or refusal is an answer with status 200.",
  notForKv: true,
  query: z.strictObject({
    author: hex.optional().meta({
      description: "public key that would sign it (default: the author in the body, or none)",
      example: EXAMPLE_KEY,
    }),
    scheduled: flag
      .default(false)
      .meta({ description: "run it as a scheduled call, for which no author counts", example: "false" }),
    time: timeParameter
      .refine((ms) => ms > 0 && ms <= TIME_MAX_MS, "must be in the years 1970 to 9999")
      .optional()
      .meta({ description: "time of its block: ms, or ISO 8601 (default: now)", example: "2040-01-31T18:00:00Z" }),
    at: atParam,
    linearizable,
  }),
  bodyBytes: QUERY_BODY_BYTES,
  bodies: { "application/json": { schema: z.unknown(), examples: { open: { open: { id: "a", title: "It leaks" } } } } },
  answer: dryRunSchema,
  example: {
    ok: true,
    events: [{ opened: { id: "a" } }],
    changes: [{ collection: "tickets", key: "a", after: { title: "It leaks" } }],
    scheduled: [],
    steps: 41_200,
    height: 2,
  },
  errors: [
    "NO_COLLECTIONS",
    "TRANSACTION_JSON_INVALID",
    "NOT_AN_OPERATION",
    "OPERATION_COUNT",
    "QUERY_FAILED",
    "QUERY_TOO_LARGE",
    "NO_LEADER",
    "NO_QUORUM",
    "BEHIND",
  ],
});
