/**
 * Version 1 of accounts serves the chains that run it; a new application uses `cairn-ledger/accounts/v2`. It is built
 * on `cairn-ledger/application` alone.
 *
 * This code executes the blocks of users' chains. So its receipts, messages of failures included, its state and the number
 * of its reads and writes never change: test/accounts/vectors.test.ts pins them. Other behaviour needs a new version.
 */
export {
  type AccountOperations,
  type AccountQueries,
  accounts,
  type AccountsOptions,
  type AddsAccounts,
  type Founding,
} from "./accounts.ts";
export type { Approval, Approved } from "./approvals.ts";
export { allow, type AllowOptions, type ApprovalOptions, approvedBy, type RoleOf } from "./guards.ts";
export type { Account, AccountFailure, AccountParts, ApprovalRequest, Caller } from "./state.ts";
