/**
 * Shares the guard for an organisation's settings, which requires its administrators' approval, with the extensions
 * for documents and chains.
 */
import type { DefinedApplication } from "../../application/index.ts";
import type { createApprovalGuard } from "./guards.ts";

export type AdminGuard = ReturnType<typeof createApprovalGuard<unknown>>;

/** A guard that takes its number of approvals from the administrators' guard. */
export interface DerivedGuard {
  readonly admins: AdminGuard;
  readonly deriveFrom: (admins: AdminGuard) => DerivedGuard;
}

const adminGuards = new WeakMap<object, AdminGuard>();

/**
 * Finds the administrators' guard that the last call of `accounts` created, in this application version or an earlier
 * one.
 */
export function findAdminGuard(application: object | undefined): AdminGuard | undefined {
  return (
    application && (adminGuards.get(application) ?? findAdminGuard((application as { previous?: object }).previous))
  );
}

/**
 * Sets the administrators' guard of an application version, and applies it to the inherited operations
 * `setDocumentNodes` and `registerChain`.
 */
export function setAdminGuard(application: DefinedApplication<{}, {}, {}>, guard: AdminGuard): void {
  const inherited = application.findOperation("setDocumentNodes");
  if (inherited?.guard !== undefined && Object.is(inherited.guard, findAdminGuard(application)))
    application.operation("setDocumentNodes", inherited.schema, guard as never, inherited.run as never);
  const register = application.findOperation("registerChain");
  const derived = (register?.guard as Partial<DerivedGuard> | undefined)?.deriveFrom?.(guard);
  if (register && derived)
    application.operation("registerChain", register.schema, derived as never, register.run as never);
  adminGuards.set(application, guard);
}
