/** Routes for blocks: single ones, pages and the stream. */
import { z } from "zod";
import { ENGINE_NAMES } from "../../chain/producers/engineName.ts";
import { BLOCKS_LIMIT } from "./limits.ts";
import { route } from "./route.ts";
import {
  optionalInOldReleases,
  type AnswerOf,
  base64url,
  EXAMPLE_BLOCK_ID,
  count,
  encoding,
  EVENT_STREAM,
  flag,
  height,
  hex,
  EXAMPLE_ID,
  EXAMPLE_KEY,
  EXAMPLE_PARENT_ID,
  receipt,
  EXAMPLE_RECEIPT,
  terms,
  time,
  EXAMPLE_TIME,
  EXAMPLE_TRANSACTION_CONTENT,
  transactionSchema,
  versions,
  wholeNumber,
} from "./schemas.ts";

export type BlockAnswer = AnswerOf<typeof blockSchema>;
export type StreamQuery = z.output<typeof streamQuery>;

const headerSchema = z.object({
  height,
  parent: hex,
  view: count,
  producer: hex,
  time,
  transactionRoot: hex,
  receiptRoot: hex,
  stateHash: hex,
  historyRoot: hex,
  irreversibleHeight: height,
  config: hex,
  nextConfig: hex.optional(),
  closing: z.boolean(),
  entryHash: hex.optional(),
  proofHash: hex.optional(),
  billHash: hex.optional(),
});

const blockSchema = z.object({
  height,
  id: hex,
  status: z.enum(["pending", "irreversible"]),
  engine: optionalInOldReleases(z.enum(ENGINE_NAMES).describe("the producer set that votes on the block")),
  header: headerSchema,
  signature: base64url.describe("the producer's signature of the block id"),
  entry: base64url
    .optional()
    .describe("BFT, in the first block of a view: the justification of the view; message Entry of proto/bft.proto"),
  nextProducers: z.array(hex).optional().describe("keys of the producer set that the block proposes, in their order"),
  nextVersions: versions
    .partial()
    .optional()
    .describe("versions that are in force after this change; absent: the versions of the genesis"),
  nextTerms: terms.optional().describe("terms of that set that differ from those of the genesis, or once did"),
  nextEngine: z
    .enum(ENGINE_NAMES)
    .optional()
    .describe("consensus engine of that set; absent: the engine of the genesis, which was never changed"),
  bill: base64url.optional().describe("on a chain with caps: who pays for the transactions, message Bill"),
  proof: base64url
    .optional()
    .describe(
      "BFT, in a block with a greater irreversibleHeight than its parent: the commit certificate of that " +
        "height, message QuorumCertificate",
    ),
  certificate: base64url
    .nullable()
    .describe(
      "the first at or above this height: message IrreversibilityCertificate of proto/consensus.proto, under bft a commit certificate, message QuorumCertificate of proto/bft.proto",
    ),
  transactionCount: count,
  transactions: z.array(transactionSchema).optional(),
  receipts: z.array(receipt).nullable().optional(),
});

export const EXAMPLE_BLOCK: BlockAnswer & { readonly certificate: string } = {
  height: 2,
  id: EXAMPLE_BLOCK_ID,
  status: "irreversible",
  engine: "raft",
  header: {
    height: 2,
    parent: EXAMPLE_PARENT_ID,
    view: 1,
    producer: EXAMPLE_KEY,
    time: EXAMPLE_TIME,
    transactionRoot: EXAMPLE_ID,
    receiptRoot: "30c8292b9c5f362a31d3832f80c9c367ca485a0193aaefc896e2df3e73aa0d6d",
    stateHash: "3ca9f9138cbc724e6b5bd50c690485e3eeca05d25f0aa7cca42d36f62ea998a7",
    historyRoot: "bd8ffc166a9aa9f97bfd18db476db965496f171e3f46e175793e860adbeadf01",
    irreversibleHeight: 1,
    config: "5f049c9264c173fd47c8a7b9708b635b1cf8a16869956eaeb5f4070df2b6a404",
    closing: false,
  },
  signature: "6xtOeS9DrLbSWJfz3-GGKRft8wqHGw_sSeydHYxiv2mj9kR-f1Lvmi5YUHR6HYl7ctcxSdIfn49B0wpf1hmSAQ",
  certificate:
    "CAES-wEIAhIgGsW8cHFaHj3MDVcS1bdqrS6Glqh32nMfhmBu4LflRasYASIgAyeJMZbqotGWQCuSnboV71VYGdzNEUwSKlwaoG6WCi0oqKKuoaE0MiAmjYwsPMQGtLL_bzhmllHkQHfF8d5QadLAW9SjjbtCGzogMMgpK5xfNiox04MvgMnDZ8pIWgGTqu_IluLfPnOqDW1CIDyp-ROMvHJOa1vVDGkEhePuygXSXwqnzKQtNvYuqZinSiC9j_wWapqp-Xv9GNtHbbllSW8XHj9G4XV5PoYK2-rfAVABWiBfBJySZMFz_UfIp7lwi2NbHPihaGmVbq619AcN8rakBBpkCiADJ4kxluqi0ZZAK5KduhXvVVgZ3M0RTBIqXBqgbpYKLRpACW6c32An1VzLp6Ryqe5gfFnwbyl2tAc-6zf7SW3dxcxIjB3UPDRslblButhAIHnlhzlQ9W5hgZpfEQ_hs9BTCQ",
  transactionCount: 1,
  transactions: [{ id: EXAMPLE_ID, index: 0, ...EXAMPLE_TRANSACTION_CONTENT }],
  receipts: [EXAMPLE_RECEIPT],
};

export const blocksRoute = route({
  method: "GET",
  path: "/v1/blocks",
  right: "read",
  operationId: "blocks",
  tag: "chain",
  summary: "Blocks of the best chain, in order",
  description:
    "A page has fewer than limit blocks if they exceed 8 MiB together. Pass next as from in the next request.",
  query: z.strictObject({
    from: wholeNumber(0, Number.MAX_SAFE_INTEGER).default(0).meta({ example: "2" }),
    limit: wholeNumber(1, BLOCKS_LIMIT).default(20).meta({ example: "20" }),
    transactions: flag
      .default(true)
      .meta({ description: "false: without the transactions and receipts", example: "false" }),
  }),
  answer: z.object({
    blocks: z.array(blockSchema),
    next: height.nullable().describe("from of the next request; null at the head"),
  }),
  example: { blocks: [EXAMPLE_BLOCK], next: null },
  errors: ["BLOCKS_GONE"],
});

export const pageRoute = route({
  method: "GET",
  path: "/v1/pages",
  right: "read",
  operationId: "page",
  tag: "chain",
  summary: "Irreversible blocks and their receipts in the stored encoding, for backups",
  description: "A page ends after 256 blocks or 1 MiB, and before the first block that is missing or not irreversible.",
  query: z.strictObject({
    from: wholeNumber(1, Number.MAX_SAFE_INTEGER).default(1).meta({ example: "2" }),
    to: wholeNumber(1, Number.MAX_SAFE_INTEGER).optional().meta({ description: "the last block", example: "2" }),
  }),
  answer: z.object({
    entries: z.array(
      z.object({
        block: base64url.describe("message Block of proto/chain.proto"),
        receipts: base64url.optional().describe("the encoded list; absent if the node does not hold it"),
        certificate: base64url.optional().describe("the first at or above this height"),
      }),
    ),
  }),
  example: { entries: [{ block: "CvsBCAISIBrFvHBx", receipts: "CgQIARAC", certificate: EXAMPLE_BLOCK.certificate }] },
  errors: ["BLOCKS_GONE"],
});

export const blockParams = z.object({
  ref: z
    .string()
    .regex(
      /^(?:head|irreversible|\d{1,15}|[0-9a-f]{8,64})$/,
      "must be a height, an id or at least 8 digits of one (lower-case hex), head or irreversible",
    )
    .meta({ example: "2" }),
});

export const blockRoute = route({
  method: "GET",
  path: "/v1/blocks/:ref",
  right: "read",
  operationId: "block",
  tag: "chain",
  summary: "A block by height, id, prefix of an id, head or irreversible",
  description: "An irreversible block has an ETag, and can be cached permanently under its whole id.",
  params: blockParams,
  answer: blockSchema,
  example: EXAMPLE_BLOCK,
  bytes: "the block as nodes send it",
  errors: ["AMBIGUOUS_ID", "BLOCK_NOT_FOUND", "BLOCKS_GONE"],
});

const eventId = z
  .string()
  .regex(/^(?:\d{1,15}(?:@[0-9a-f]{16})?)?$/, "must be the id of an event: a height, and perhaps @ and a chain")
  .optional();

const streamQuery = z.strictObject({
  from: wholeNumber(0, Number.MAX_SAFE_INTEGER).optional().meta({
    description:
      "the first block to send; the stream waits for a block above the head (default: the next irreversible block)",
    example: "2",
  }),
  after: eventId.meta({
    description: "as Last-Event-ID, which a new EventSource cannot send; overrides from",
    example: "1",
  }),
  topic: z.string().min(1).optional().meta({
    description: "kv: a key prefix; other applications: the name of an event. Other transactions are left out",
    example: "greet",
  }),
  encoding: encoding.describe("the encoding of the topic"),
});

export const streamRoute = route({
  method: "GET",
  path: "/v1/stream",
  right: "read",
  isLasting: true,
  operationId: "stream",
  tag: "chain",
  summary: "Irreversible blocks as server-sent events, in order",
  description:
    "One event per block: id is its height, and data is the block as in /v1/blocks/{ref}. from is inclusive, " +
    "Last-Event-ID is exclusive. With a topic, events have only the matching transactions, and a block " +
    "without any sends no event; an id without data then reports the progress. Each event is followed by an " +
    "id without data that also names the chain, so a client that resumes with it gets an error from a node " +
    "of another chain. On a recovered chain, the event has that id, too, and a plain height is refused. " +
    "A node that may lack newer blocks sends the field stale after its last one. A transaction also has " +
    "applicationVersion, if the node knows which version of the application has executed it. If the " +
    "topic is no event of the present version, the stream begins with a comment that says so.",
  query: streamQuery,
  headers: z.object({
    "last-event-id": eventId.meta({ description: "resumes after this event; overrides from and after", example: "1" }),
  }),
  answer: z
    .string()
    .describe("id: HEIGHT, data: the block as /v1/blocks/{height} gives it; then id: HEIGHT@CHAIN without data"),
  answerType: EVENT_STREAM,
  example: `retry: 1000

id: 2
data: ${JSON.stringify(EXAMPLE_BLOCK)}

id: 2@20861894ca94f1d0

: keep-alive

`,
  errors: ["NO_TOPICS", "OTHER_CHAIN", "BLOCKS_GONE", "BEHIND", "TOO_MANY_STREAMS"],
});
