/**
 * Accounts add organisations, roles and approvals to an application. Begin with {@link accounts};
 * docs/guides/accounts.md is the guide.
 *
 * This code executes the blocks of users' chains. So its receipts, its state and the number of its reads and writes never
 * change. Other behaviour needs an option, new rules of the chain, or a new version.
 */
export type { RoleOf } from "../v1/guards.ts";
export {
  type AccountOperations,
  type AccountQueries,
  accounts,
  type AccountsOptions,
  type AddsAccounts,
} from "./accounts.ts";
export {
  allow,
  type AllowOptions,
  type Approved,
  approvedBy,
  type Policy,
  type RequestOptions,
  type WithReservation,
} from "./guards.ts";
export type { Approval, Voided } from "./approvalRule.ts";
export type { ConfirmationNotice } from "./confirmations.ts";
export type { ApprovalOutcome, InboxOperations } from "./inbox.ts";
export type { LoginOperations } from "./logins.ts";
export type { Founding } from "./members.ts";
export type { ApprovalOptions, Party } from "./approvalParties.ts";
export type { PendingPage, RequestView, WaitingRequest } from "./requestViews.ts";
export { convertReservations } from "./reservationConverters.ts";
export type { ReleaseContext, ReservationOptions, ReserveContext } from "./reservations.ts";
export { disclosed, requireSealed, type SealedTerms } from "./sealed.ts";
export { type Disclosure, isSealed, type Sealed } from "./sealedFormat.ts";
export type {
  Account,
  AccountFailure,
  AccountParts,
  Caller,
  Cancellation,
  Grant,
  LoginFailure,
  LoginService,
  Organisation,
  UnreleasedRequest,
} from "./state.ts";
export { keepRequests } from "./upgrades.ts";
