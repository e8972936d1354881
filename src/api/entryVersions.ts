/** Routes for the history of collections that are `versioned()`. */
import { z } from "zod";
import { KV_LIMIT } from "./limits.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  atParam,
  count,
  cursor,
  entryChange,
  height,
  hex,
  EXAMPLE_ID,
  EXAMPLE_KEY,
  time,
  timeParameter,
  wholeNumber,
} from "./schemas.ts";

export type EntryHistoryAnswer = AnswerOf<typeof entryHistorySchema>;
export type TransactionChangesAnswer = AnswerOf<typeof transactionChangesSchema>;

const limit = wholeNumber(1, KV_LIMIT).default(100).meta({ example: "20" });
const anyNumber = wholeNumber(0, Number.MAX_SAFE_INTEGER);

/** The parameters that say which block a height means on a recovered chain. */
export const recoveredHeightParams = {
  chainId: hex
    .optional()
    .meta({ description: "the chain whose block height names; a recovered chain needs it", example: EXAMPLE_ID }),
  applicationHeight: anyNumber.optional().meta({
    description: "in place of height: a height as operations and versions have it, which counts on across recoveries",
    example: "2",
  }),
};

const versionSchema = z.object({
  number: count.describe("the versions of an entry count from 1"),
  height: height.describe("as operations see it: after a recovery it includes the blocks of the earlier chain"),
  block: z
    .object({ chainId: hex, height })
    .optional()
    .describe("the block as its own chain counts it; absent if it precedes the last two recoveries"),
  time: time.optional().describe("absent for the genesis"),
  transaction: hex.optional().describe("absent for the genesis and for migrations"),
  operation: z.string().optional(),
  author: z.string().optional().describe("the public key that the operation saw as its author"),
  authorName: z.string().optional(),
  request: hex.optional().describe("the request for approval that has run the operation"),
  approvedBy: z
    .array(z.string())
    .optional()
    .describe("the accounts that have approved it, beginning with the requester"),
  declinedBy: z.array(z.string()).optional(),
  applicationVersion: count.optional().describe("version of the application that wrote it; absent for version 1"),
  value: z.unknown().optional().describe("as it is stored, in the form of applicationVersion"),
  deleted: z.literal(true).optional(),
  converted: z
    .object({ applicationVersion: count, value: z.unknown() })
    .optional()
    .describe("the value in the present form, if that differs, and the last version that has converted it"),
  unconverted: z.string().optional().describe("why the value cannot be given in the present form"),
  pending: z.literal(true).optional().describe("a migration has yet to store this version, so it has no proof yet"),
});

const entryHistorySchema = z.object({
  versions: z.array(versionSchema).describe("the newest first"),
  count: count.describe("number of all versions of the entry"),
  next: count.nullable().describe("before of the next request; null at the end"),
  since: z
    .object({ height, time })
    .optional()
    .describe(
      "the migration with which the history begins, if that is later than the collection's creation; its height is as operations see it",
    ),
  height: height.describe("height of the state that was read"),
  warning: z.string().optional().describe("present if key has another form than the stored keys"),
});

export const entryHistoryRoute = route({
  method: "GET",
  path: "/v1/collections/:name/history",
  right: "read",
  operationId: "entryHistory",
  tag: "application",
  summary: "Versions of an entry, or the entry as it was at a height or a time",
  description:
    "With height or time, the list begins with the version that was in force then, and is empty if the entry had " +
    "none yet. A page has fewer than limit versions if they exceed 8 MiB together. Each version is also an entry of " +
    "the collection NAME_history, with its number as the last element of its key, and can be proven there.",
  notForKv: true,
  params: z.object({ name: z.string().meta({ description: "of the collection", example: "assets" }) }),
  query: z.strictObject({
    key: z.string().meta({ description: 'JSON of the key, such as "a" or ["ann",2]', example: '"a"' }),
    before: anyNumber.optional().meta({ description: "only versions with lower numbers", example: "3" }),
    height: anyNumber.optional().meta({ description: "only versions up to this block", example: "2" }),
    ...recoveredHeightParams,
    time: timeParameter
      .optional()
      .meta({ description: "only versions up to this time: ms, or ISO 8601", example: "2026-03-17T12:00:00Z" }),
    limit,
    at: atParam,
  }),
  answer: entryHistorySchema,
  example: {
    versions: [
      {
        number: 1,
        height: 2,
        block: { chainId: EXAMPLE_ID, height: 2 },
        time: 1773748800000,
        transaction: EXAMPLE_ID,
        operation: "give",
        author: EXAMPLE_KEY,
        value: "ann",
      },
    ],
    count: 1,
    next: null,
    height: 2,
  },
  errors: ["NO_HISTORY", "BEFORE_HISTORY", "AMBIGUOUS_HEIGHT", "OTHER_CHAIN", "BEHIND", "BUSY"],
});

const transactionChangesSchema = z.object({
  changes: z.array(
    entryChange.extend({
      number: count.describe("of the version that the transaction has left"),
      applicationVersion: versionSchema.shape.applicationVersion,
    }),
  ),
  next: z.string().nullable().describe("cursor of the next request; null at the end"),
  height: height.describe("height of the state that was read"),
});

export const transactionChangesRoute = route({
  method: "GET",
  path: "/v1/transactions/:id/changes",
  right: "read",
  operationId: "transactionChanges",
  tag: "application",
  summary: "The entries that a transaction has changed in collections that keep their history",
  description: "The list is empty for a transaction that is not in the state that was read.",
  notForKv: true,
  params: z.object({ id: hex.meta({ example: EXAMPLE_ID }) }),
  query: z.strictObject({ cursor, limit, at: atParam }),
  answer: transactionChangesSchema,
  example: {
    changes: [{ collection: "assets", key: "a", number: 2, before: "ann", after: "bob" }],
    next: null,
    height: 2,
  },
});
