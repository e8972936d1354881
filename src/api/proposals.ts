/** Routes for the governance proposals that nodes store and gossip, and the schema of a proposal's diff. */
import { z } from "zod";
import type { Result } from "../../base/result.ts";
import { PRODUCERS_MAX, PROPOSAL_MAX_CHARACTERS } from "../../chain/constants.ts";
import { ENGINE_NAMES } from "../../chain/producers/engineName.ts";
import { PROPOSAL_BODY_BYTES } from "./limits.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  cap,
  count,
  height,
  hex,
  EXAMPLE_ID,
  EXAMPLE_KEY,
  EXAMPLE_PEER_KEY,
  producerEntry,
  time,
  EXAMPLE_TIME,
} from "./schemas.ts";

export type SignedProposal = AnswerOf<typeof signedProposalSchema>;
export type ProposalView = AnswerOf<typeof proposalSchema>;
export type Proposals = AnswerOf<typeof proposalsSchema>;
export type ProposalSummary = AnswerOf<typeof proposalSummarySchema>;

/** The part of a node's interface that these routes need. */
export interface ProposalReports {
  /** Lists the open and the recently ended proposals, oldest first. */
  proposals(): ProposalView[];
  /**
   * Stores and gossips a proposal, or further approvals or withdrawals. They are on disk when the call returns.
   * @returns the proposal after the update, or the reason for its rejection
   */
  publishProposal(signed: SignedProposal): Result<ProposalView, string>;
}

const signature = z.string().regex(/^[\w-]{86}$/, "must be base64url of 64 bytes");
const signatures = z.array(z.strictObject({ producer: hex, signature })).max(PRODUCERS_MAX);

export const signedProposalSchema = z.strictObject({
  proposal: z
    .string()
    .max(PROPOSAL_MAX_CHARACTERS)
    .describe("message ProducerProposal of proto/chain.proto, base64url"),
  proposer: hex,
  openedAt: time,
  expiresAt: time,
  signature: signature.describe("by the proposer, over the fields above"),
  approvals: signatures,
  withdrawals: signatures.describe(
    "a withdrawal by the proposer ends the proposal; any other withdrawal cancels that producer's approval",
  ),
});

const createValueChangeSchema = <Value extends z.ZodType>(value: Value) => z.object({ from: value, to: value });

export const differenceSchema = z.object({
  joins: z.array(producerEntry),
  leaves: z.array(producerEntry),
  newKeys: z
    .array(createValueChangeSchema(producerEntry))
    .describe("a key leaves, and another key joins under its name"),
  edited: z.array(createValueChangeSchema(producerEntry)).describe("a key stays, with another name or address"),
  sharedNames: z.array(z.string()).describe("names that several producers of the new set have"),
  reordered: z.boolean().optional(),
  engine: createValueChangeSchema(z.enum(ENGINE_NAMES)).optional(),
  rules: createValueChangeSchema(count).optional(),
  application: createValueChangeSchema(count).optional(),
  code: createValueChangeSchema(hex.nullable()).optional(),
  private: createValueChangeSchema(z.boolean()).optional(),
  governanceKeys: z
    .array(createValueChangeSchema(z.string().nullable()).extend({ producer: producerEntry }))
    .optional()
    .describe("null: the producer has none"),
  limits: z
    .array(createValueChangeSchema(z.string().nullable()).extend({ name: z.string() }))
    .optional()
    .describe("null: the value of the genesis"),
  caps: z
    .array(createValueChangeSchema(cap.nullable()).extend({ producer: producerEntry }))
    .optional()
    .describe("null: the producer has none"),
  barred: z.array(z.string()).optional().describe("node keys that get no links any more"),
  unbarred: z.array(z.string()).optional(),
  tolerates: createValueChangeSchema(z.object({ producers: count, crashed: count, lying: count })).describe(
    "producers that can fail",
  ),
  force: z.boolean().optional().describe("the change does not wait for all new producers"),
  cancelsWaiting: z.boolean().optional().describe("the proposal cancels a change that waits for its new producers"),
});

export const namedKeySchema = z.object({
  key: hex,
  name: z.string(),
  governanceKey: hex.optional().describe("the key that signs for this producer in place of `key`"),
});

/** States in which a proposal can no longer be approved. */
const ENDED_STATES = ["accepted", "withdrawn", "expired", "replaced", "refused"] as const;

export const endSchema = z.object({
  state: z.enum(ENDED_STATES),
  because: z.string().optional().describe("why the proposal was replaced or refused"),
  transaction: z
    .object({ id: hex, height, byNode: z.boolean().describe("a node submitted it, and not an operator with files") })
    .optional()
    .describe("the transaction that brought an accepted proposal into the chain"),
});

const proposalSchema = z.object({
  id: hex,
  ...endSchema.shape,
  state: z
    .enum(["open", "approved", ...ENDED_STATES])
    .describe("approved: nodes submit it; accepted: the chain has it"),
  proposer: namedKeySchema,
  expiresAt: time,
  approvedBy: z.array(namedKeySchema),
  withdrawnBy: z.array(namedKeySchema),
  undecided: z.array(namedKeySchema).describe("producers that have neither approved nor withdrawn"),
  needed: count.describe("approvals"),
  missing: count.describe("approvals"),
  difference: differenceSchema,
  signed: signedProposalSchema,
});

const proposalsSchema = z.object({
  time: time.describe("the time by which this node judges expiry, ms since the epoch"),
  proposals: z.array(proposalSchema),
});

export const proposalSummarySchema = proposalSchema
  .pick({ id: true, approvedBy: true, missing: true, expiresAt: true })
  .extend({ summary: z.string().describe("what would change, in one line") });

const NO_FAILURE = { producers: 2, crashed: 0, lying: 0 };

const EXAMPLE_SIGNATURE = "_Ur6wNhNhyKbCwYUVm7R9LgkoGJi_Zc-FZv2oi30fYV_Sf_CY1RGP-bOIlFzAInM8n0AY3hIfRlFTXC_y2nJDg";

const EXAMPLE_PROPOSAL: ProposalView = {
  id: EXAMPLE_ID,
  state: "open",
  proposer: { key: EXAMPLE_KEY, name: "node0" },
  expiresAt: EXAMPLE_TIME + 86_400_000,
  approvedBy: [{ key: EXAMPLE_KEY, name: "node0" }],
  withdrawnBy: [],
  undecided: [{ key: EXAMPLE_PEER_KEY, name: "node1" }],
  needed: 2,
  missing: 1,
  difference: {
    joins: [],
    leaves: [],
    newKeys: [],
    edited: [],
    sharedNames: [],
    rules: { from: 1, to: 5 },
    tolerates: { from: NO_FAILURE, to: NO_FAILURE },
  },
  signed: {
    proposal: "CiAyus7N39nd3YjLYcY4Zx0M_mjib6ebl6hOesQUSJOcYiAF",
    proposer: EXAMPLE_KEY,
    openedAt: EXAMPLE_TIME,
    expiresAt: EXAMPLE_TIME + 86_400_000,
    signature: EXAMPLE_SIGNATURE,
    approvals: [{ producer: EXAMPLE_KEY, signature: EXAMPLE_SIGNATURE }],
    withdrawals: [],
  },
};

export const proposalsRoute = route({
  method: "GET",
  path: "/v1/proposals",
  right: "read",
  operationId: "proposals",
  tag: "node",
  summary: "Proposals to change the producers, with their approvals and states",
  description: "Oldest first. The list has the open proposals and recently ended proposals, each with its state.",
  answer: proposalsSchema,
  example: { time: EXAMPLE_TIME, proposals: [EXAMPLE_PROPOSAL] },
});

export const publishProposalRoute = route({
  method: "POST",
  path: "/v1/proposals",
  right: "write",
  operationId: "publishProposal",
  tag: "node",
  summary: "Publishes a proposal, or further approvals or withdrawals of it",
  description:
    "Only signatures of current producers are accepted; docs/design/network.md says what they cover. The " +
    "node merges them with the signatures that it has, and passes them on. With enough approvals it " +
    "submits the change. The request is idempotent.",
  bodyBytes: PROPOSAL_BODY_BYTES,
  bodies: { "application/json": { schema: signedProposalSchema, examples: { proposal: EXAMPLE_PROPOSAL.signed } } },
  answer: proposalSchema,
  example: EXAMPLE_PROPOSAL,
  errors: ["BODY_MISSING", "PROPOSAL_REFUSED", "NOT_KEPT"],
});
