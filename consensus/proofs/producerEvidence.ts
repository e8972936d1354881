/**
 * Evidence against a producer, as JSON that anybody with the genesis can verify (docs/design/proofs.md). The `evidence` field
 * is complete by itself. The other fields repeat its content in readable form, and must agree with it.
 */
import { isProducer as isOfSet } from "../../chain/producers/configuration.ts";
import type { ProducerLookup } from "../../chain/producers/producerSets.ts";
import { sha256Hex } from "../../base/hash.ts";
import { headerMessage } from "../../chain/block/header.ts";
import { toBase64Url } from "../../base/base64url.ts";
import { toHex } from "../../base/bytes.ts";
import { toCanonicalJson } from "../../base/canonicalJson.ts";
import type { Result } from "../../base/result.ts";
import { decodeEvidence, type Evidence, type EvidenceKind, evidenceMessage } from "../bft/evidence.ts";
import type { SignedVote } from "../messages/bft.ts";
import { InvalidProof, type ProofError, catchInvalidProof } from "./proofReader.ts";
import { readProof, type TrustedGenesis } from "./proofs.ts";

export const PRODUCER_EVIDENCE_FORMAT = "cairn-producer-evidence-1";

/** One of the two contradicting messages that the producer has signed. Hashes are hex, bytes are unpadded base64url. */
export interface SignedStatement {
  readonly what: "block" | "prepare" | "commit" | "viewChange";
  /** View of the block; for a view change, the requested view. */
  readonly view: number;
  /** Height of the block; for a view change, of the reported block. */
  readonly height: number;
  readonly id: string;
  /** For a view change: the view of the reported block. */
  readonly reportedView?: number;
  /** Digest that was signed, 32 bytes. */
  readonly digest: string;
  /** The producer's Ed25519 signature. */
  readonly signature: string;
}

export interface ProducerEvidence {
  readonly format: typeof PRODUCER_EVIDENCE_FORMAT;
  readonly chainId: string;
  readonly kind: EvidenceKind;
  /** Public key of the accused producer. */
  readonly producer: string;
  /** View and height of the blocks, of the lower vote, or of the commit. */
  readonly view: number;
  readonly height: number;
  readonly first: SignedStatement;
  readonly second: SignedStatement;
  /** The message `Evidence` of proto/bft.proto. It contains both messages and the headers between two votes. */
  readonly evidence: string;
}

export function toProducerEvidence(chainId: string, evidence: Evidence): ProducerEvidence {
  const { kind, producer, view, height, bytes, claims } = evidence;
  const [first, second] = decodeConflictingMessages(bytes).map((statement, i) => ({
    ...statement,
    digest: toHex(claims[i]?.digest as Uint8Array),
    signature: toBase64Url(claims[i]?.signature as Uint8Array),
  })) as [SignedStatement, SignedStatement];
  const format = PRODUCER_EVIDENCE_FORMAT;
  return { format, chainId, kind, producer, view, height, first, second, evidence: toBase64Url(bytes) };
}

const EVIDENCE_FIELDS = [
  "format",
  "chainId",
  "kind",
  "producer",
  "view",
  "height",
  "first",
  "second",
  "evidence",
] as const;

/**
 * Checks evidence from untrusted JSON, except for the signatures of its `claims`.
 * @param isProducer who can be accused; default: the producers of the genesis and of the known changes
 */
export function checkProducerEvidence(
  value: unknown,
  genesis: TrustedGenesis,
  isProducer: ProducerLookup["isProducer"] = (key) => wasEverProducer(genesis, key),
): Result<Evidence, ProofError> {
  return catchInvalidProof(() => {
    const members = readProof(value, PRODUCER_EVIDENCE_FORMAT, EVIDENCE_FIELDS, genesis);
    const sets = [genesis.configuration, ...(genesis.changes ?? []).map(({ next }) => next)];
    if (sets.every(({ engine = genesis.engine }) => engine !== "bft"))
      throw new InvalidProof("format", `is not evidence under ${genesis.engine}`, "PRODUCERS_UNKNOWN");
    const decoded = decodeEvidence(members.readBytes("evidence"), genesis.chainId, { isProducer });
    if (!decoded.ok) {
      const { code, detail } = decoded.error;
      throw new InvalidProof("evidence", detail, code === "PRODUCERS_UNKNOWN" ? code : undefined);
    }
    const told = toProducerEvidence(genesis.chainId, decoded.value);
    for (const name of EVIDENCE_FIELDS) {
      const given = toCanonicalJson((value as Record<string, unknown>)[name]);
      const wanted = toCanonicalJson(told[name]);
      if (!given.ok || !wanted.ok || given.value !== wanted.value)
        throw new InvalidProof(name, "is not what the evidence says");
    }
    return decoded.value;
  });
}

type Statement = Omit<SignedStatement, "digest" | "signature">;

/** Decodes the two contradicting statements of evidence, in the order of its signature claims. */
function decodeConflictingMessages(bytes: Uint8Array): readonly Statement[] {
  const decoded = evidenceMessage.decode(bytes);
  if (!decoded.ok) throw new Error(`evidence that is none: ${decoded.error.detail}`);
  const { twoBlocks, twoVotes, lessReported } = decoded.value;
  if (twoBlocks !== undefined) return [twoBlocks.first, twoBlocks.second].map(({ header }) => toBlockStatement(header));
  if (twoVotes !== undefined) return [twoVotes.first, twoVotes.second].map(toVoteStatement);
  const { commit, viewChange } = lessReported as NonNullable<typeof lessReported>;
  const { view: reportedView, height, id } = viewChange.highQc;
  return [toVoteStatement(commit), { what: "viewChange", view: viewChange.view, height, id, reportedView }];
}

function toBlockStatement(headerBytes: Uint8Array): Statement {
  const header = headerMessage.decode(headerBytes);
  if (!header.ok) throw new Error(`evidence that is none: ${header.error.detail}`);
  const { view, height } = header.value;
  return { what: "block", view, height, id: sha256Hex(headerBytes) };
}

function toVoteStatement({ commit, vote: { view, height, id } }: SignedVote): Statement {
  return { what: commit ? "commit" : "prepare", view, height, id };
}

function wasEverProducer({ configuration, changes = [] }: TrustedGenesis, key: string): boolean {
  return [configuration, ...changes.map(({ next }) => next)].some((set) => isOfSet(set, key));
}
