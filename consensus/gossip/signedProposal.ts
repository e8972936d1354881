/**
 * The wire form of a proposal (docs/design/network.md, "Proposals"). The proposer signs its opening and expiry times
 * separately, because earlier chain rules cannot express them. Approvals are the signatures that the chain verifies.
 */
import { fromBase64Url, toBase64Url } from "../../base/base64url.ts";
import { fromTrustedHex, toHex, utf8 } from "../../base/bytes.ts";
import { type SignatureClaim, computeSigningDigest } from "../../chain/block/signing.ts";
import {
  type Approval,
  computeApprovalDigest,
  type ProducerProposal,
  producerProposalMessage,
} from "../../chain/producers/producerChange.ts";
import type { SignedProposal } from "./messages.ts";

/** Longest time for which a proposal is open, ms. */
export const LIFETIME_MAX_MS = 90 * 24 * 3_600_000;

export interface Signer {
  readonly publicKey: string;
  sign(digest: Uint8Array): Uint8Array;
}
export type SignatureJson = SignedProposal["approvals"][number];
type UnsignedProposal = Pick<SignedProposal, "proposal" | "proposer" | "openedAt" | "expiresAt">;

/**
 * Computes a proposal's id, the digest that its proposer signs. The digest covers the opening time, so a repeated
 * proposal gets a new id.
 */
export function computeProposalId(
  chainId: string,
  { proposal, proposer, openedAt, expiresAt }: UnsignedProposal,
): string {
  return toHex(
    computeSigningDigest("proposalOpening", chainId, utf8(`${proposer} ${openedAt} ${expiresAt} ${proposal}`)),
  );
}

export function encodeProposalText(proposal: ProducerProposal): string {
  return toBase64Url(producerProposalMessage.encode(proposal));
}

/** Decodes the change that is proposed; undefined for invalid bytes. */
export function decodeProposedChange({ proposal }: Pick<SignedProposal, "proposal">): ProducerProposal | undefined {
  const decoded = producerProposalMessage.decode(decodeBase64UrlOrEmpty(proposal));
  return decoded.ok ? decoded.value : undefined;
}

/** Signs a new proposal, which has no approvals yet. */
export function createSignedProposal(
  chainId: string,
  proposal: ProducerProposal,
  { openedAt, expiresAt }: Pick<SignedProposal, "openedAt" | "expiresAt">,
  key: Signer,
): SignedProposal {
  const opening = { proposal: encodeProposalText(proposal), proposer: key.publicKey, openedAt, expiresAt };
  const signature = toBase64Url(key.sign(fromTrustedHex(computeProposalId(chainId, opening))));
  return { ...opening, signature, approvals: [], withdrawals: [] };
}

/**
 * Returns the proposal with these approvals, for publishing. A receiving node merges them with the approvals it has.
 */
export function withApprovals(signed: SignedProposal, approvals: readonly Approval[]): SignedProposal {
  const encoded = approvals.map(({ producer, signature }) => ({ producer, signature: toBase64Url(signature) }));
  return { ...signed, approvals: encoded };
}

/** Returns the proposal with this key's signed withdrawal, for publishing. */
export function withWithdrawal(chainId: string, signed: SignedProposal, key: Signer): SignedProposal {
  const signature = toBase64Url(key.sign(hashWithdrawal(chainId, computeProposalId(chainId, signed))));
  return { ...signed, withdrawals: [{ producer: key.publicKey, signature }] };
}

/** Lists the approvals that their producers have not withdrawn. */
export function listActiveApprovals({ approvals, withdrawals }: SignedProposal): Approval[] {
  return approvals
    .filter(({ producer }) => !withdrawals.some((each) => each.producer === producer))
    .map(({ producer, signature }) => ({ producer, signature: decodeBase64UrlOrEmpty(signature) }));
}

export function toProposerSignatureClaim(id: string, { proposer, signature }: SignedProposal): SignatureClaim {
  return { key: proposer, digest: fromTrustedHex(id), signature: decodeBase64UrlOrEmpty(signature) };
}

/** Lists the signatures to verify in a proposal's approvals and withdrawals. */
export function listApprovalSignatures(
  chainId: string,
  id: string,
  proposal: ProducerProposal,
  { approvals, withdrawals }: Pick<SignedProposal, "approvals" | "withdrawals">,
): SignatureClaim[] {
  const claims = (list: readonly SignatureJson[], digest: Uint8Array): SignatureClaim[] =>
    list.map(({ producer, signature }) => ({ key: producer, digest, signature: decodeBase64UrlOrEmpty(signature) }));
  return [
    ...claims(approvals, computeApprovalDigest(chainId, proposal)),
    ...claims(withdrawals, hashWithdrawal(chainId, id)),
  ];
}

/** Whether a proposal can still take effect. */
export function isLive({ state }: { readonly state: string }): boolean {
  return state === "open" || state === "approved";
}

function hashWithdrawal(chainId: string, id: string): Uint8Array {
  return computeSigningDigest("proposalWithdrawal", chainId, fromTrustedHex(id));
}

/** Decodes base64url. Invalid text gives an empty array, which is neither a valid proposal nor a signature. */
function decodeBase64UrlOrEmpty(text: string): Uint8Array {
  return fromBase64Url(text) ?? new Uint8Array(0);
}
