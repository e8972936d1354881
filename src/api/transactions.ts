/** Routes that look up a transaction, and search for transactions. */
import { z } from "zod";
import { TRANSACTION_PROOF_FORMAT } from "../../consensus/proofs/proofs.ts";
import { SEARCH_LIMIT } from "./limits.ts";
import { withValidationSchema } from "./responseValidation.ts";
import { merklePathSchema, attachedProducersSchema, attachedProofSchema } from "./proofs.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  base64url,
  EXAMPLE_BLOCK_ID,
  count,
  encoding,
  flag,
  height,
  hex,
  EXAMPLE_ID,
  idParams,
  EXAMPLE_PEER_KEY,
  EXAMPLE_INCLUSION,
  receipt,
  time,
  EXAMPLE_TIME,
  EXAMPLE_TRANSACTION_CONTENT,
  transactionSchema,
  wholeNumber,
} from "./schemas.ts";

/** The status of a transaction, as a node knows it. */
export type TransactionAnswer = AnswerOf<typeof transactionStateSchema>;

const proofSchema = z.object({
  format: z.literal(TRANSACTION_PROOF_FORMAT),
  chainId: hex,
  id: hex,
  height,
  index: count,
  count: count.describe("transactions of the block"),
  transaction: base64url,
  transactionPath: merklePathSchema,
  receipt: base64url,
  receiptPath: merklePathSchema,
  countPeaks: z.array(z.object({ receipt: base64url, path: merklePathSchema })),
  header: base64url,
  historyPath: merklePathSchema,
  certificate: base64url,
});

const transactionStateSchema = z.object({
  id: hex,
  status: z.enum(["pending", "included", "irreversible"]),
  chainId: hex
    .optional()
    .describe(
      "the earlier chain that has the transaction, if it is not in this one; blockId and transaction are absent then",
    ),
  height: height.optional(),
  index: count.optional(),
  blockId: hex.optional(),
  receipt: receipt.optional(),
  transaction: transactionSchema.omit({ id: true, index: true }).optional(),
  authorName: z.string().optional().describe("name that the application has for the key that signed"),
  authorProof: attachedProofSchema.describe(
    "with proof=true: proof of authorName, if the chain has proofs of its state",
  ),
  proof: proofSchema.optional().describe("with proof=true; docs/design/proofs.md says how it is checked"),
  producers: attachedProducersSchema,
});

const EXAMPLE_TRANSACTION = {
  ...EXAMPLE_INCLUSION,
  blockId: EXAMPLE_BLOCK_ID,
  transaction: EXAMPLE_TRANSACTION_CONTENT,
};

export const transactionRoute = route({
  method: "GET",
  path: "/v1/transactions/:id",
  right: "read",
  operationId: "transaction",
  tag: "transactions",
  summary: "A transaction and its status",
  description:
    "A 404 is final if from <= expiresAt < to in details.absentIfExpired. details.absentThrough is a block " +
    "up to which the chain does not have the transaction; a node that lacks the first blocks leaves it out. " +
    "The node may not know a transaction of an earlier chain that expires before details.unrecordedBefore.",
  params: idParams,
  query: z.strictObject({ proof: flag.default(false).meta({ example: "false" }) }),
  answer: transactionStateSchema,
  example: EXAMPLE_TRANSACTION,
  bytes: "the transaction as it was submitted",
  errors: ["TRANSACTION_NOT_FOUND", "BLOCKS_GONE", "NO_PROOF"],
});

const digits = z.string().regex(/^[0-9a-f]{8,64}$/, "must be 64 lower-case hex digits, or at least the first 8");

const searchQuery = z.strictObject({
  id: digits.optional().meta({ description: "first digits of the transaction id", example: EXAMPLE_ID.slice(0, 12) }),
  author: digits
    .optional()
    .meta({ description: "the key that signed the transaction, or its first digits", example: EXAMPLE_PEER_KEY }),
  key: z.string().min(1).optional().meta({ description: "kv: a key that the transaction writes", example: "greeting" }),
  encoding,
  text: z.string().min(1).optional().meta({ description: "a string in the payload, as UTF-8", example: "hello" }),
  words: z.string().min(1).max(200).optional().meta({
    description: "words that are all in the payload, in any order and any case",
    example: "Hello",
  }),
  request: z
    .string()
    .regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hex digits")
    .optional()
    .meta({
      description: "accounts: a request that the transaction has opened, approved, declined or ended, or has tried to",
      example: EXAMPLE_ID,
    }),
  before: z
    .string()
    .regex(/^\d{1,15}(\.\d{1,5})?$/, "must be a height, or the next of the previous response")
    .optional()
    .meta({
      description: "the next of the previous response, or a height: only transactions in lower blocks",
      example: "812.5",
    }),
  limit: wholeNumber(1, SEARCH_LIMIT).default(20).meta({ example: "20" }),
});

type Query = z.output<typeof searchQuery>;
export type SearchQuery = Omit<Query, "encoding"> & Partial<Pick<Query, "encoding">>;
type AnyAnswer = AnswerOf<typeof searchSchema>;
type SearchHit = AnyAnswer["transactions"][number];

/** Response of a transaction search. Every hit is in a block, so only its receipt and author name are optional. */
export interface SearchAnswer extends Omit<AnyAnswer, "transactions"> {
  readonly transactions: readonly (Required<Omit<SearchHit, "receipt" | "authorName">> &
    Pick<SearchHit, "receipt" | "authorName">)[];
}

const searchHitSchema = transactionStateSchema
  .omit({ chainId: true, proof: true, authorProof: true, producers: true })
  .extend({ time: time.describe("of its block") });

const inBlock = { height, index: count, blockId: hex, transaction: searchHitSchema.shape.transaction.unwrap() };

const searchSchema = z.object({
  transactions: z
    .array(withValidationSchema(searchHitSchema, searchHitSchema.extend(inBlock)))
    .describe("newest first"),
  looked: z
    .object({ from: height, to: height })
    .nullable()
    .describe("the lowest and the highest block that was searched; null if none was searched"),
  next: z.string().nullable().describe("pass it as before to search further back; null at the end"),
});

export const searchTransactionsRoute = route({
  method: "GET",
  path: "/v1/transactions",
  right: "read",
  operationId: "searchTransactions",
  tag: "transactions",
  summary: "Searches irreversible transactions by author, written key or content, newest first",
  description:
    "The search has no index: a request scans at most 2,000 blocks or 64 MiB, downwards from before, and " +
    "reports the range. If next is not null, lower blocks can have more matches.",
  query: searchQuery,
  answer: searchSchema as z.ZodType<SearchAnswer>,
  example: { transactions: [{ ...EXAMPLE_TRANSACTION, time: EXAMPLE_TIME }], looked: { from: 1, to: 2 }, next: null },
  errors: ["NO_KV", "BLOCKS_GONE"],
});
