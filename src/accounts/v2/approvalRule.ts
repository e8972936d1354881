/** The rule by which a guard asks for approvals, and the results that it gives. */
import type { ApprovalOptions, Party } from "./approvalParties.ts";
import type { Caller, OpenRequest, View } from "./state.ts";
import type { ReservationRule } from "./reservations.ts";

export const WEEK_MS = 7 * 86_400_000;

/** Result of an operation that needs approvals, and of `approve`. */
export type Approval<Result = unknown> = {
  /** Id to give to `approve`. It is a hash of the operation and its input, and no other request has it. */
  readonly request: string;
  readonly approvedBy: readonly string[];
  /** Number of approvals that are still needed. */
  readonly missing: number;
} & ({ readonly status: "waiting" } | { readonly status: "executed"; readonly result?: Result });

/**
 * An outcome of `approveEach` if the operation's policy fails, or requires different approvers than when the request was
 * made. The request ends without running.
 */
export interface Voided {
  readonly status: "void";
  readonly request: string;
  /** `PARTIES_CHANGED`, `INVALID_INPUT` if new code refuses or changes the input, or the code with which the policy has failed. */
  readonly reason: string;
  /** The message with which the policy has failed. */
  readonly message?: string;
}

/** The approvals that a rule demands for one input. */
export interface RequiredApprovals {
  readonly parties: readonly Party[];
  readonly atLeast?: ApprovalOptions["atLeast"] | undefined;
  /** New public keys that the operation assigns to accounts. */
  readonly keys?: readonly string[];
  /** Numbers the event that the request answers, such as a suspension. Another number makes the request void. */
  readonly occasion?: number | undefined;
  /** The account that the operation changes. */
  readonly subject?: string;
  /**
   * True if the required approvers depend on the list of all organisations, so that a change of that list voids the
   * request.
   */
  readonly namesAll?: boolean;
}

export interface ApprovalRule<Input> extends ReservationRule {
  /** The requester must have one of these roles. Nodes reject other requests before they enter a block. */
  readonly roles: readonly string[] | undefined;
  readonly withinMs?: number;
  readonly deadline?: ((input: Input, state: View, requester: Caller) => number) | undefined;
  readonly isAdministration?: boolean;
  readonly demand: (input: Input, state: View, requester: Caller) => RequiredApprovals;
}

export interface WithApprovalRule<Input> {
  readonly rule: ApprovalRule<Input>;
}

export interface RequestWithId {
  readonly id: string;
  readonly request: OpenRequest;
}
