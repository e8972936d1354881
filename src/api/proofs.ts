/** Routes for proofs, and the proofs that other answers carry. docs/design/proofs.md specifies the formats. */
import { z } from "zod";
import { ENGINE_NAMES } from "../../chain/producers/engineName.ts";
import { PRODUCERS_PROOF_FORMAT } from "../../consensus/proofs/producerChangeProof.ts";
import { BLOCK_PROOF_FORMAT, HEAD_PROOF_FORMAT } from "../../consensus/proofs/proofs.ts";
import { STATE_PROOF_FORMAT } from "../../consensus/proofs/stateProof.ts";
import { KV_LIMIT } from "./limits.ts";
import { EXAMPLE_BLOCK, blockParams } from "./blocks.ts";
import { route } from "./route.ts";
import {
  base64url,
  EXAMPLE_CHAIN_ID,
  count,
  flag,
  height,
  hex,
  EXAMPLE_KEY,
  EXAMPLE_PARENT_ID,
  EXAMPLE_PEER_KEY,
  terms,
  wholeNumber,
} from "./schemas.ts";

export const merklePathSchema = z.array(hex).describe("hashes of siblings, lowest first");

const certifiedMembers = { chainId: hex, historyPath: merklePathSchema, certificate: base64url };

// Common fields of the example proofs. They have the right shape, but their hashes do not verify.
const EXAMPLE_CERTIFIED = {
  chainId: EXAMPLE_CHAIN_ID,
  historyPath: [EXAMPLE_PARENT_ID],
  certificate: EXAMPLE_BLOCK.certificate,
};

const EXAMPLE_HEADER =
  "CAESINzDXn2bgG40FEPhWxeSQj49SB2v1cMAZ7MrpP1MxV1DIiAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACgB";

const blockProofSchema = z.object({
  format: z.literal(BLOCK_PROOF_FORMAT),
  height,
  header: base64url,
  ...certifiedMembers,
});

const EXAMPLE_BLOCK_PROOF = {
  format: "cairn-block-proof-1" as const,
  height: 1,
  header: EXAMPLE_HEADER,
  ...EXAMPLE_CERTIFIED,
};

const stateProofSchema = z.object({
  format: z.literal(STATE_PROOF_FORMAT),
  block: blockProofSchema,
  start: base64url,
  end: base64url.optional().describe("absent: the range has no upper bound"),
  entries: z.array(z.object({ key: base64url, value: base64url })),
  tree: base64url.describe("the part of the tree that shows them"),
});

const producersProofSchema = z.object({
  format: z.literal(PRODUCERS_PROOF_FORMAT),
  chainId: hex,
  above: height,
  changes: z.array(
    z.object({
      header: base64url.describe("header of the block that began the change"),
      producers: z.array(hex).describe("keys of the new set"),
      rulesVersion: count.optional().describe("new version of the chain's rules; absent: as in the genesis"),
      applicationVersion: count.optional(),
      engine: z.enum(ENGINE_NAMES).optional().describe("new engine; absent: as in the genesis"),
      ...terms.shape,
      historyPath: merklePathSchema,
      certificate: base64url,
    }),
  ),
});

/** Schema of the producer changes that accompany a proof in a response. */
export const attachedProducersSchema = z
  .array(producersProofSchema)
  .optional()
  .describe(
    "changes of the producers and of versions, if there were any: with them, the genesis is enough for a check",
  );

/**
 * Query parameter that adds the producer changes to a proof. It is opt-in, because older verifiers reject extra fields.
 */
const withProducersParam = flag.default(false).meta({
  description: "adds the changes of the producers, so that a saved response can be verified alone",
  example: "false",
});

/** Schema of the optional state proof in a response. */
export const attachedProofSchema = stateProofSchema
  .optional()
  .describe("with proof=true; docs/design/proofs.md says how it is checked");

const EXAMPLE_STATE_PROOF = {
  format: "cairn-state-proof-1" as const,
  block: EXAMPLE_BLOCK_PROOF,
  start: "Z3JlZXRpbmc",
  end: "Z3JlZXRpbmcA",
  entries: [{ key: "Z3JlZXRpbmc", value: "AAAAAAAAAAJoZWxsbw" }],
  tree: "AAhncmVldGluZw",
};

export const EXAMPLE_PROVEN_PAGE =
  "With proof=true, the response shows the state of the newest certified block, and proves that it leaves out " +
  "no entry.";

export const blockProofRoute = route({
  method: "GET",
  path: "/v1/blocks/:ref/proof",
  right: "read",
  operationId: "blockProof",
  tag: "chain",
  summary: "Proof that a block is irreversible, verifiable with the genesis alone",
  description:
    "docs/design/proofs.md says how it is checked. The first proof after a start reads the ids of all blocks.",
  params: blockParams,
  query: z.strictObject({ producers: withProducersParam }),
  answer: blockProofSchema.extend({ producers: attachedProducersSchema }),
  example: EXAMPLE_BLOCK_PROOF,
  errors: ["AMBIGUOUS_ID", "BLOCK_NOT_FOUND", "BLOCKS_GONE", "NO_PROOF"],
});

export const producersProofRoute = route({
  method: "GET",
  path: "/v1/proofs/producers",
  right: "read",
  operationId: "producersProof",
  tag: "chain",
  summary: "Proof of at most 32 changes of the producers that began above a height (default: 0)",
  description: "The list is empty if there is no later change. docs/design/proofs.md says how it is checked.",
  query: z.strictObject({
    above: wholeNumber(0, Number.MAX_SAFE_INTEGER).default(0).meta({ example: "0" }),
  }),
  answer: producersProofSchema,
  example: {
    format: "cairn-producers-proof-1",
    chainId: EXAMPLE_CHAIN_ID,
    above: 0,
    changes: [
      {
        header: EXAMPLE_HEADER,
        producers: [EXAMPLE_KEY, EXAMPLE_PEER_KEY],
        historyPath: EXAMPLE_CERTIFIED.historyPath,
        certificate: EXAMPLE_CERTIFIED.certificate,
      },
    ],
  },
  errors: ["NO_PROOF"],
});

export const stateProofRoute = route({
  method: "GET",
  path: "/v1/proofs/state",
  right: "read",
  operationId: "stateProof",
  tag: "chain",
  summary: "Proof of all entries of the state with start <= key < end, after the newest certified block",
  description:
    "The range can end earlier than asked: after limit entries, or 8 MiB. With end = start and a zero " +
    "byte, it proves the value of one key, or its absence. The chain needs version 3 of the rules. " +
    "docs/design/proofs.md says how it is checked.",
  query: z.strictObject({
    start: z.string().default("").meta({ description: "base64url", example: "Z3JlZXRpbmc" }),
    end: z.string().optional().meta({ description: "base64url; absent: no upper bound", example: "Z3JlZXRpbmcA" }),
    limit: wholeNumber(1, KV_LIMIT).default(100).meta({ example: "20" }),
    producers: withProducersParam,
  }),
  answer: stateProofSchema.extend({ producers: attachedProducersSchema }),
  example: EXAMPLE_STATE_PROOF,
  errors: ["NO_PROOF"],
});

export const headProofRoute = route({
  method: "GET",
  path: "/v1/proofs/head",
  right: "read",
  operationId: "headProof",
  tag: "chain",
  summary: "Proof that the newest certified block descends from the block at height from (default: block 0)",
  description: "docs/design/proofs.md says how it is checked.",
  query: z.strictObject({
    from: wholeNumber(0, Number.MAX_SAFE_INTEGER).default(0).meta({ example: "2" }),
    producers: withProducersParam,
  }),
  answer: z.object({
    format: z.literal(HEAD_PROOF_FORMAT),
    from: height,
    fromHeader: base64url,
    consistencyPath: merklePathSchema,
    ...certifiedMembers,
    producers: attachedProducersSchema,
  }),
  example: {
    format: "cairn-head-proof-1",
    from: 1,
    fromHeader: EXAMPLE_HEADER,
    consistencyPath: [EXAMPLE_PARENT_ID],
    ...EXAMPLE_CERTIFIED,
  },
  errors: ["BLOCK_NOT_FOUND", "BLOCKS_GONE", "NO_PROOF"],
});
