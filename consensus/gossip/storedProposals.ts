/**
 * A node's list of stored proposals (the "board"), and pure functions over it. Signatures are only ever added, and only
 * a fixed number of each producer's newest proposals is retained. Nodes thus converge regardless of message order, and
 * an old message cannot revive an ended proposal.
 */
import { err, ok, type Result } from "../../base/result.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import {
  type Approval,
  countRequiredApprovals,
  CHANGE_REFUSALS,
  type ChangeValidationState,
  listApproverKeys,
  validateProposal,
  type ProducerProposal,
} from "../../chain/producers/producerChange.ts";
import {
  type GovernedSettings,
  type ProducerDifference,
  diffProposal,
} from "../../chain/producers/producerDifference.ts";
import type { SignedProposal } from "./messages.ts";
import {
  listActiveApprovals,
  listApprovalSignatures,
  computeProposalId,
  isLive,
  LIFETIME_MAX_MS,
  toProposerSignatureClaim,
  decodeProposedChange,
  type SignatureJson,
  withApprovals,
} from "./signedProposal.ts";

/** Maximum number of proposals stored per producer for the current set, including withdrawn and expired ones. */
export const PROPOSALS_PER_PRODUCER = 8;
/** Number of proposals for earlier producer sets that are retained, so that operators can see their outcome. */
export const PAST_PROPOSALS_MAX = 20;

interface NamedKey {
  readonly key: string;
  readonly name: string;
  /** The key that signs for this producer in place of its node key. */
  readonly governanceKey?: string;
}

/** The key that proposes, approves and withdraws for a producer. */
export function getGovernanceKey({ key, governanceKey }: Omit<NamedKey, "name">): string {
  return governanceKey ?? key;
}

/** The final outcome of a proposal. */
interface ProposalOutcome {
  readonly state: "accepted" | "withdrawn" | "expired" | "replaced" | "refused";
  /** Why the proposal was replaced or refused. */
  readonly because?: string;
  readonly transaction?: { readonly id: string; readonly height: number; readonly byNode: boolean };
}

/** A proposal as a node holds and stores it. */
export interface StoredProposal {
  readonly id: string;
  readonly signed: SignedProposal;
  /** Hash of the producer set for which the proposal was made, and the number of changes before it. */
  readonly position: string;
  /**
   * Irreversible height at which the node accepted the proposal. After a crash, the node's chain may briefly be lower.
   */
  readonly height: number;
  /** Hash of the proposed configuration. */
  readonly next: string;
  /** The producers that may approve the proposal. The field `needed` is the number of approvals required. */
  readonly producers: readonly NamedKey[];
  readonly needed: number;
  readonly difference: ProducerDifference;
  readonly end?: ProposalOutcome;
  /** True once the chain has accepted any change after the proposal was made. */
  readonly isPast?: boolean;
}
export type ProposalBoard = readonly StoredProposal[];

/** A proposal with its state at a given time. `src/api/proposals.ts` describes the fields. */
export interface ProposalSnapshot
  extends Omit<ProposalOutcome, "state">, Pick<StoredProposal, "id" | "needed" | "difference" | "signed"> {
  readonly state: "open" | "approved" | ProposalOutcome["state"];
  readonly proposer: NamedKey;
  readonly expiresAt: number;
  readonly approvedBy: readonly NamedKey[];
  readonly withdrawnBy: readonly NamedKey[];
  readonly undecided: readonly NamedKey[];
  readonly missing: number;
}

/** The governance state of the chain after its irreversible block. */
export interface GovernanceState {
  readonly chainId: string;
  readonly height: number;
  readonly base: Omit<ChangeValidationState, "time">;
  readonly governed: GovernedSettings;
  /** Hash of the configuration that results from the last accepted change. */
  readonly newest: string;
}

export interface Refusal {
  readonly why: string;
  /**
   * True if the refusal is the sender's fault: a correct node relays such a proposal only if its stored copy is
   * damaged.
   */
  readonly isForged?: boolean;
}

/**
 * Returns the governance position that a proposal is made for: the current producer set's hash and the number of
 * changes so far.
 */
export function getGovernanceEpoch({ base }: Pick<GovernanceState, "base">): string {
  return `${base.configuration.hash}/${base.changes}`;
}

/** Adds a proposal to the stored list, or adds its new signatures. Returns the same list object if nothing is new. */
export function mergeProposal(
  board: ProposalBoard,
  signed: SignedProposal,
  chain: GovernanceState,
  verify: (claim: SignatureClaim) => boolean,
): Result<{ readonly board: ProposalBoard; readonly held: StoredProposal }, Refusal> {
  const id = computeProposalId(chain.chainId, signed);
  const known = board.find((each) => each.id === id);
  if (known !== undefined && known.position !== getGovernanceEpoch(chain)) return ok({ board, held: known });
  const proposal = decodeProposedChange(signed);
  if (proposal === undefined) return err({ why: "the proposal does not decode", isForged: true });
  const before = known === undefined ? createStoredProposal(id, signed, proposal, chain) : ok(known);
  if (!before.ok) return before;
  const { signed: had } = before.value;
  const approvals = filterNewSignatures(signed.approvals, had.approvals);
  const withdrawals = filterNewSignatures(signed.withdrawals, had.withdrawals);
  const claims = listApprovalSignatures(chain.chainId, id, proposal, { approvals, withdrawals });
  if (known === undefined) claims.unshift(toProposerSignatureClaim(id, signed));
  if (claims.length === 0) return ok({ board, held: before.value });
  const deciders = listApproverKeys(chain.base);
  const stranger = claims.find(({ key }) => !deciders.includes(key))?.key;
  if (stranger !== undefined) {
    const what = chain.base.configuration.producers.includes(stranger)
      ? "is the node key of a producer whose governance key decides"
      : "is not a current producer";
    return err({ why: `${stranger} ${what}`, isForged: true });
  }
  const held = {
    ...before.value,
    signed: { ...had, approvals: [...had.approvals, ...approvals], withdrawals: [...had.withdrawals, ...withdrawals] },
  };
  const all = [...board.filter((each) => each !== known), held].sort(compareByAge);
  const own = all.filter((each) => each.position === held.position && each.signed.proposer === signed.proposer);
  const dropped = own.slice(0, -PROPOSALS_PER_PRODUCER);
  if (dropped.includes(held)) return err({ why: "its proposer has made too many later proposals" });
  const forged = claims.find((claim) => !verify(claim));
  if (forged !== undefined) return err({ why: `a signature of ${forged.key} is wrong`, isForged: true });
  return ok({ board: all.filter((each) => !dropped.includes(each)), held });
}

function createStoredProposal(
  id: string,
  signed: SignedProposal,
  proposal: ProducerProposal,
  chain: GovernanceState,
): Result<StoredProposal, Refusal> {
  const { openedAt, expiresAt } = signed;
  if (expiresAt > Math.min(openedAt + LIFETIME_MAX_MS, proposal.expiresAt ?? expiresAt))
    return err({ why: "it would be open for longer than 90 days, or than its approvals are valid", isForged: true });
  // The proposal is validated at its own opening time, so that nodes with different clocks keep the same proposals.
  const next = validateProposal(proposal, { ...chain.base, time: openedAt });
  if (!next.ok) return err({ why: `${CHANGE_REFUSALS[next.error]} (${next.error})` });
  const deciders = listApproverKeys(chain.base);
  return ok({
    id,
    signed: { ...signed, approvals: [], withdrawals: [] },
    position: getGovernanceEpoch(chain),
    height: chain.height,
    next: next.value.hash,
    producers: chain.governed.producers.map(({ key, name }, index) => ({
      key,
      name,
      ...(deciders[index] !== key && { governanceKey: deciders[index] as string }),
    })),
    needed: countRequiredApprovals(chain.base),
    difference: diffProposal(chain.governed, proposal, chain.base.waiting !== undefined),
  });
}

/** Returns one signature of each producer that has none in `known`. */
function filterNewSignatures(given: readonly SignatureJson[], known: readonly SignatureJson[]): SignatureJson[] {
  const seen = new Set(known.map(({ producer }) => producer));
  return given.filter(({ producer }) => !seen.has(producer) && seen.add(producer));
}

function compareByAge(one: StoredProposal, other: StoredProposal): number {
  return one.signed.openedAt - other.signed.openedAt || (one.id < other.id ? -1 : 1);
}

/** A change that the chain has accepted: its encoded proposal, and its transaction. */
export interface AcceptedChange {
  readonly proposal: string;
  readonly approvals: readonly Approval[];
  readonly transaction: NonNullable<ProposalOutcome["transaction"]>;
}

/**
 * Closes the proposals for a producer set that has since changed. Returns the same list object if there are none.
 * @param accepted finds the changes in the blocks that have just become irreversible
 */
export function closeSettledProposals(
  board: ProposalBoard,
  chain: GovernanceState,
  time: number,
  accepted: () => readonly AcceptedChange[],
): ProposalBoard {
  const isLeft = ({ isPast, position, height }: StoredProposal): boolean =>
    isPast !== true && position !== getGovernanceEpoch(chain) && height <= chain.height;
  if (!board.some(isLeft)) return board;
  const changes = accepted();
  const ended = (held: StoredProposal): StoredProposal => {
    const change = changes.find(({ proposal }) => proposal === held.signed.proposal);
    if (change === undefined) return { ...held, end: held.end ?? inferOutcome(held, chain, time), isPast: true };
    // Use the block's approvals and clear the withdrawals: the block may have arrived before the last approval, and the
    // chain ignores withdrawals.
    const signed = { ...withApprovals(held.signed, change.approvals), withdrawals: [] };
    return { ...held, signed, end: { state: "accepted", transaction: change.transaction }, isPast: true };
  };
  const all = board.map((held) => (isLeft(held) ? ended(held) : held));
  // Past proposals are ordered by height, because a proposer can claim any time.
  const past = all.filter(({ isPast }) => isPast === true).sort((one, other) => one.height - other.height);
  const forgotten = past.slice(0, -PAST_PROPOSALS_MAX);
  return all.filter((held) => !forgotten.includes(held));
}

/** Infers the outcome of a proposal for which no transaction was found. */
function inferOutcome(held: StoredProposal, { newest }: GovernanceState, time: number): ProposalOutcome {
  const { state } = toProposalSnapshot(held, time);
  if (state !== "open" && state !== "approved") return { state };
  if (held.next === newest) return { state: "accepted" };
  return { state: "replaced", because: "another change of the producers came first" };
}

/** Notes why the chain has refused a proposal, so that this node does not submit it again. */
export function markProposalRefused(board: ProposalBoard, id: string, because: string): ProposalBoard {
  return board.map((held) => (held.id === id && !held.end ? { ...held, end: { state: "refused", because } } : held));
}

export function toProposalSnapshot(
  { id, signed, producers, needed, difference, end }: StoredProposal,
  time: number,
): ProposalSnapshot {
  const among = (list: readonly { readonly producer: string }[]): StoredProposal["producers"] =>
    producers.filter((each) => list.some(({ producer }) => producer === getGovernanceKey(each)));
  const [approvedBy, withdrawnBy] = [among(listActiveApprovals(signed)), among(signed.withdrawals)];
  const missing = Math.max(0, needed - approvedBy.length);
  const computeState = (): ProposalSnapshot["state"] => {
    if (withdrawnBy.some((each) => getGovernanceKey(each) === signed.proposer)) return "withdrawn";
    if (time > signed.expiresAt) return "expired";
    return missing === 0 ? "approved" : "open";
  };
  return {
    id,
    ...(end ?? { state: computeState() }),
    proposer: producers.find((each) => getGovernanceKey(each) === signed.proposer) ?? {
      key: signed.proposer,
      name: "",
    },
    expiresAt: signed.expiresAt,
    approvedBy,
    withdrawnBy,
    undecided: producers.filter((each) => !approvedBy.includes(each) && !withdrawnBy.includes(each)),
    needed,
    missing,
    difference,
    signed,
  };
}

/** Finds an open or approved proposal that is in the list `before` but was evicted from `after`. */
export function findEvictedProposal(
  before: ProposalBoard,
  after: ProposalBoard,
  time: number,
): StoredProposal | undefined {
  return before.find((held) => !after.some(({ id }) => id === held.id) && isLive(toProposalSnapshot(held, time)));
}

/**
 * Orders proposals round-robin by proposer, each proposer's newest first. If only the first few are served, one
 * producer cannot crowd out the others.
 */
export function interleaveByProposer<T extends Pick<StoredProposal, "signed">>(oldestFirst: readonly T[]): T[] {
  const counts = new Map<string, number>();
  const ranked = oldestFirst.toReversed().map((held) => {
    const turn = counts.get(held.signed.proposer) ?? 0;
    counts.set(held.signed.proposer, turn + 1);
    return { held, turn };
  });
  return ranked.sort((one, other) => one.turn - other.turn).map(({ held }) => held);
}
