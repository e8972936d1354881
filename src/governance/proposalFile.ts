/**
 * A proposal as a JSON file, for keys that are kept offline. Each operator who approves
 * adds a signature and passes the file on. Nothing in it is secret.
 */
import { z } from "zod";
import { equalBytes } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isUsableKey } from "../../chain/block/ed25519.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import { CLAUSES_MAX_BYTES } from "../../chain/producers/configuration.ts";
import { ENGINE_NAMES } from "../../chain/genesis.ts";
import {
  type Approval,
  computeApprovalDigest,
  encodeProducerChange,
  type ProducerProposal,
  producerProposalMessage,
} from "../../chain/producers/producerChange.ts";
import { VERSION_MAX } from "../../chain/versions.ts";
import { getGovernanceKey } from "../../consensus/gossip/storedProposals.ts";
import type { Signer } from "../../consensus/gossip/signedProposal.ts";
import { toValueIssue } from "../directory/zodIssue.ts";
import { Failure } from "../system/failure.ts";
import { verifySignature } from "../system/signatureThreadPool.ts";
import { describeReadError, describeWriteError } from "../system/systemError.ts";
import { describeJsonSyntaxError, readText } from "../system/textFile.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import { parseJsonFile } from "../application/parseJson.ts";
import { existsSync, statSync } from "node:fs";

const PROPOSAL_FORMAT = "cairn-producer-proposal-1";

/** Maximum size of a proposal file. A proposal of 200 producers with all approvals is far shorter. */
export const PROPOSAL_MAX_BYTES = 256 * 1024;

export interface ProposalFile {
  readonly chainId: string;
  readonly proposal: ProducerProposal;
  /** Approvals with valid signatures, at most one for each producer. */
  readonly approvals: readonly Approval[];
}

export interface Tally<P> {
  /** Number of producers of the set that have approved. */
  readonly have: number;
  /** Producers of the set that have not approved. */
  readonly open: readonly P[];
  /** Keys that have approved, but are not in the set. */
  readonly foreign: readonly string[];
}

/** Counts the approvals of a proposal by the producers of a set. */
export function tallyApprovals<P extends Parameters<typeof getGovernanceKey>[0]>(
  { approvals }: Pick<ProposalFile, "approvals">,
  set: readonly P[],
): Tally<P> {
  const given = new Set(approvals.map(({ producer }) => producer));
  const open = set.filter((each) => !given.has(getGovernanceKey(each)));
  const members = new Set(set.map(getGovernanceKey));
  return { have: set.length - open.length, open, foreign: [...given].filter((key) => !members.has(key)) };
}

const hexSchema = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hex digits");
const plainTextSchema = (maxBytes: number) =>
  z
    .string()
    .regex(/^\P{Cc}*$/u, "must have no control characters")
    .refine((text) => Buffer.byteLength(text) <= maxBytes, `must have at most ${maxBytes} bytes`);
const versionSchema = z.number().int().min(1).max(VERSION_MAX);
const producerSchema = z.strictObject({
  key: hexSchema.refine(isUsableKey, "is not a usable Ed25519 public key"),
  name: plainTextSchema(64),
  address: plainTextSchema(256),
});
const approvalSchema = z.strictObject({
  producer: hexSchema,
  signature: z.string().regex(/^[\w-]{86}$/, "must be base64url of 64 bytes"),
});

const proposalSchema = z.strictObject({
  format: z.literal(PROPOSAL_FORMAT),
  chainId: hexSchema,
  base: hexSchema,
  changesBefore: z.number().int().min(0).max(Number.MAX_SAFE_INTEGER),
  producers: z.array(producerSchema).min(1).max(PRODUCERS_MAX),
  rulesVersion: versionSchema.optional(),
  applicationVersion: versionSchema.optional(),
  engine: z.enum(ENGINE_NAMES).optional(),
  private: z.boolean().optional(),
  code: hexSchema.optional(),
  clauses: z
    .string()
    .max(CLAUSES_MAX_BYTES)
    .regex(/^[\n -~]*$/, "must be lines of plain ASCII")
    .optional(),
  force: z.boolean().optional(),
  expiresAt: z.number().int().min(0).max(Number.MAX_SAFE_INTEGER).optional(),
  approvals: z.array(approvalSchema).max(PRODUCERS_MAX),
});

export function formatProposalFile({ chainId, proposal, approvals }: ProposalFile): string {
  const signed = approvals.map(({ producer, signature }) => ({
    producer,
    signature: Buffer.from(signature).toString("base64url"),
  }));
  const engine = proposal.engine === undefined ? {} : { engine: ENGINE_NAMES[proposal.engine] };
  const value = { format: PROPOSAL_FORMAT, chainId, ...proposal, ...engine, approvals: signed };
  return formatJsonFile(value, PROPOSAL_MAX_BYTES);
}

/** Parses the text of a proposal file and verifies its signatures. Returns the proposal or an error message. */
export function parseProposal(text: string): Result<ProposalFile, string> {
  let value: unknown;
  try {
    value = parseJsonFile(text);
  } catch (error) {
    return err(describeJsonSyntaxError(error));
  }
  const parsed = proposalSchema.safeParse(value);
  if (!parsed.success) {
    const { path, message } = toValueIssue(parsed.error, value);
    return err(path === "" ? message : `${path}: ${message}`);
  }
  const { format: _, chainId, approvals, engine, ...rest } = parsed.data;
  const proposal = { ...rest, ...(engine && { engine: ENGINE_NAMES.indexOf(engine) }) };
  const digest = computeApprovalDigest(chainId, proposal);
  const byProducer = new Map<string, Approval>();
  for (const { producer, signature: encoded } of approvals) {
    const signature = Uint8Array.from(Buffer.from(encoded, "base64url"));
    if (!verifySignature({ key: producer, digest, signature }))
      return err(
        `the approval of ${producer} does not match this proposal: it was signed for another proposal, or is ` +
          "damaged",
      );
    byProducer.set(producer, { producer, signature });
  }
  return ok({ chainId, proposal, approvals: [...byProducer.values()] });
}

/** Signs a proposal, and adds that approval. */
export function addApproval(file: ProposalFile, key: Signer): ProposalFile {
  const signature = Uint8Array.from(key.sign(computeApprovalDigest(file.chainId, file.proposal)));
  const others = file.approvals.filter(({ producer }) => producer !== key.publicKey);
  return { ...file, approvals: [...others, { producer: key.publicKey, signature }] };
}

/** Merges the approvals of two proposal files. Returns undefined if the files hold different proposals. */
export function mergeApprovals(one: ProposalFile, other: ProposalFile): ProposalFile | undefined {
  const [ours, theirs] = [one, other].map(({ proposal }) => producerProposalMessage.encode(proposal));
  if (one.chainId !== other.chainId || !equalBytes(ours!, theirs!)) return undefined;
  const known = new Set(one.approvals.map(({ producer }) => producer));
  return { ...one, approvals: [...one.approvals, ...other.approvals.filter(({ producer }) => !known.has(producer))] };
}

/** Encodes an approved proposal as the payload of the transaction that applies the change. */
export function encodeProposalPayload({ proposal, approvals }: ProposalFile): Uint8Array {
  return encodeProducerChange({ proposal, approvals });
}

/** Reads a proposal file, and verifies its approvals. Throws a Failure. */
export function readProposal(file: string): ProposalFile {
  let text: string;
  try {
    text = readText(file, PROPOSAL_MAX_BYTES);
  } catch (error) {
    throw new Failure("unavailable", describeReadError(file, error));
  }
  const parsed = parseProposal(text);
  if (parsed.ok) return parsed.value;
  throw new Failure("unavailable", `${file}: ${parsed.error}`);
}

/**
 * Throws a Failure if the file holds anything but a proposal, so that a mistyped `--out` overwrites no key or setting.
 */
export function requireSafeToOverwrite(file: string): void {
  const stats = existsSync(file) ? statSync(file) : undefined;
  if (stats?.isFile() !== true || stats.size === 0) return;
  try {
    readProposal(file);
  } catch {
    throw new Failure("invalid", `${file} exists and is not a proposal; name another file with --out`);
  }
}

/** Writes the file atomically, so that a full disk cannot destroy the approvals already in it. */
export function writeProposal(file: string, proposal: ProposalFile): void {
  try {
    writeAtomically(file, formatProposalFile(proposal));
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(file, error));
  }
}
