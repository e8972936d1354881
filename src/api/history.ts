/** Routes for the chain's history: past producer sets, the signers of a block, and blocks on abandoned forks. */
import { z } from "zod";
import { ENGINE_NAMES } from "../../chain/producers/engineName.ts";
import { blockParams } from "./blocks.ts";
import { EXAMPLE_LOST_BLOCK, lostBlockSchema } from "./chain.ts";
import { differenceSchema } from "./proposals.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  count,
  height,
  hex,
  EXAMPLE_ID,
  idParams,
  EXAMPLE_KEY,
  time,
  EXAMPLE_TRANSACTION_CONTENT,
  transactionSchema,
} from "./schemas.ts";

export type ProducerHistoryAnswer = AnswerOf<typeof producerHistorySchema>;
export type SignersAnswer = AnswerOf<typeof signersSchema>;
export type LostBlockAnswer = AnswerOf<typeof lostBlockAnswerSchema>;
export type LostOutcome = LostBlockAnswer["outcomes"][number];

const namedProducerSchema = z.object({
  key: hex,
  name: z.string().describe("empty: it has none, or this node lacks the block that gave it"),
});

const EXAMPLE_PRODUCER = { key: EXAMPLE_KEY, name: "node0" };

const producerHistorySchema = z.object({
  sets: z
    .array(
      z.object({
        from: height.describe("first block on which these producers vote"),
        engine: z.enum(ENGINE_NAMES),
        members: z.array(hex).describe("public keys, in the order in which BFT certificates refer to them"),
        changing: z.boolean().describe("the old and the new set vote together, and members has both sets"),
        difference: differenceSchema
          .optional()
          .describe("the difference that the change makes; only with changing, for the newest 100"),
      }),
    )
    .describe("the sets of the irreversible chain, oldest first"),
  producers: z.array(namedProducerSchema).describe("all current and former producers"),
});

export const producerHistoryRoute = route({
  method: "GET",
  path: "/v1/producers/history",
  right: "read",
  operationId: "producerHistory",
  tag: "chain",
  summary: "All producer sets of the irreversible chain, and the names of current and former producers",
  answer: producerHistorySchema,
  example: {
    sets: [{ from: 0, engine: "raft", members: [EXAMPLE_KEY], changing: false }],
    producers: [EXAMPLE_PRODUCER],
  },
});

const signersSchema = z.object({
  producer: namedProducerSchema.nullable().describe("the producer of the block; null for block 0"),
  certifiedHeight: height
    .nullable()
    .describe(
      "height of the block whose certificate makes this block irreversible; null: this node has no certificate yet",
    ),
  signers: z.array(namedProducerSchema).describe("of that certificate"),
});

export const blockSignersRoute = route({
  method: "GET",
  path: "/v1/blocks/:ref/signers",
  right: "read",
  operationId: "blockSigners",
  tag: "chain",
  summary: "The producer of a block, and the signers of the certificate that makes it irreversible",
  description: "The response is not a proof. For a proof, use /v1/blocks/{ref}/proof.",
  params: blockParams,
  answer: signersSchema,
  example: { producer: EXAMPLE_PRODUCER, certifiedHeight: 2, signers: [EXAMPLE_PRODUCER] },
  errors: ["AMBIGUOUS_ID", "BLOCK_NOT_FOUND", "BLOCKS_GONE"],
});

const lostBlockAnswerSchema = lostBlockSchema.extend({
  outcomes: z
    .array(
      z.object({
        id: hex,
        expiresAt: time,
        status: z
          .enum(["irreversible", "included", "pending", "expired", "absent", "unknown"])
          .describe(
            "irreversible, included: in another block. pending: it waits for a block. expired: it is not in the chain, and never " +
              "will be. absent: it is not in the chain so far. unknown: this node lacks the blocks or the index to tell",
          ),
        height: height.optional().describe("height of the block that has the transaction"),
        index: count.optional(),
        transaction: transactionSchema.omit({ id: true, index: true }).optional().describe("absent: it was not kept"),
      }),
    )
    .describe("the outcomes of the block's first 1,000 transactions, in order"),
});

export const lostBlockRoute = route({
  method: "GET",
  path: "/v1/forks/lost/:id",
  right: "read",
  operationId: "lostBlock",
  tag: "chain",
  summary: "A block from /v1/forks/lost, with the outcomes of its transactions",
  params: idParams,
  answer: lostBlockAnswerSchema,
  example: {
    ...EXAMPLE_LOST_BLOCK,
    outcomes: [
      {
        id: EXAMPLE_ID,
        expiresAt: EXAMPLE_TRANSACTION_CONTENT.expiresAt,
        status: "irreversible",
        height: 2,
        index: 0,
        transaction: EXAMPLE_TRANSACTION_CONTENT,
      },
    ],
  },
  errors: ["BLOCK_NOT_FOUND"],
});
