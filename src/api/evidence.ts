/** The route for evidence against Byzantine producers. */
import { z } from "zod";
import { EVIDENCE_KINDS } from "../../consensus/bft/evidence.ts";
import { PRODUCER_EVIDENCE_FORMAT } from "../../consensus/proofs/producerEvidence.ts";
import { attachedProducersSchema } from "./proofs.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  base64url,
  EXAMPLE_BLOCK_ID,
  EXAMPLE_CHAIN_ID,
  count,
  height,
  hex,
  EXAMPLE_ID,
} from "./schemas.ts";

const statementSchema = z.object({
  what: z.enum(["block", "prepare", "commit", "viewChange"]),
  view: count.describe("of the block; of a view change: the view that is asked for"),
  height: height.describe("of the block; of a view change: of the block that it reports"),
  id: hex,
  reportedView: count.optional().describe("of a view change: the view of the block that it reports"),
  digest: hex.describe("the bytes that are signed"),
  signature: base64url.describe("Ed25519, by the producer"),
});

const evidenceSchema = z.object({
  evidence: z
    .array(
      z.object({
        format: z.literal(PRODUCER_EVIDENCE_FORMAT),
        chainId: hex,
        kind: z.enum(EVIDENCE_KINDS),
        producer: hex.describe("the accused"),
        view: count,
        height,
        first: statementSchema,
        second: statementSchema,
        evidence: base64url.describe("message Evidence of proto/bft.proto"),
      }),
    )
    .describe("at most one piece per producer and kind"),
});

/** Example of evidence: two conflicting BFT commit votes. */
export const EXAMPLE_EVIDENCE: AnswerOf<typeof evidenceSchema> = {
  evidence: [
    {
      format: "cairn-producer-evidence-1",
      chainId: EXAMPLE_CHAIN_ID,
      kind: "twoVotes",
      producer: "ea4a6c63e29c520abef5507b132ec5f9954776aebebe7b92421eea691446d22c",
      view: 1,
      height: 2,
      first: {
        what: "commit",
        view: 1,
        height: 2,
        id: EXAMPLE_BLOCK_ID,
        digest: "c4f2c82bbe3870e7db32cf7fc29215b14a68a8a96233c09af0f8be183862aef0",
        signature: "_Ur6wNhNhyKbCwYUVm7R9LgkoGJi_Zc-FZv2oi30fYV_Sf_CY1RGP-bOIlFzAInM8n0AY3hIfRlFTXC_y2nJDg",
      },
      second: {
        what: "commit",
        view: 1,
        height: 2,
        id: EXAMPLE_ID,
        digest: "a1af56eb5cdd634f1f4fe1e16ba51ce55648adea62fdd232d2f9ffd144cf977d",
        signature: "jo_pO13yWgCCdYk9jZ_BjCMM18nsUmQbU6JFodOCielLrXDbwTXO-0NsnmBlfdR-JfuiamdASax8R4aZqO_dDA",
      },
      evidence:
        "Ev4BCiDqSmxj4pxSCr71UHsTLsX5lUd2rr6-e5JCHuppFEbSLBJsCAESJggBEAIaIDK6zs3f2d3diMthxjhnHQz-aOJvp5uXqE56xBRIk5xiGkD9SvrA2E2HIpsLBhRWbtH0uCSgYmL9lz4Vm_aiLfR9hX9J_8JjVEY_5s4iUXMAiczyfQBjeEh9GUVNcL_LackOGmwIARImCAEQAhogJo2MLDzEBrSy_284ZpZR5EB3xfHeUGnSwFvUo427QhsaQI6P6Ttd8loAgnWJPY2fwYwjDNfJ7FJkG1OiRaHTgonpS61w28E1zvtDbJ5gZX3UfiX7ompnQEmsfEeGmajv3Qw",
    },
  ],
};

export const evidenceRoute = route({
  method: "GET",
  path: "/v1/evidence",
  right: "read",
  operationId: "evidence",
  tag: "node",
  summary: "Evidence of Byzantine producers: two conflicting messages that one producer signed",
  description:
    "This node found the evidence or received it from peers, verified it, and keeps it across restarts. " +
    "Each piece can be verified alone, as docs/design/proofs.md describes. Raft and VSR have no evidence: they " +
    "trust their producers.",
  answer: evidenceSchema.extend({ producers: attachedProducersSchema }),
  example: EXAMPLE_EVIDENCE,
});
