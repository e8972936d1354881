/**
 * Shares the guard for an organisation's settings, which requires its administrators' approval, with the documents
 * extension.
 */
import type { DefinedApplication } from "../../application/index.ts";
import type { createApprovalGuard } from "./guards.ts";

type AdminGuard = ReturnType<typeof createApprovalGuard<unknown>>;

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
 * Sets the administrators' guard of an application version, and applies it to an inherited `setDocumentNodes`
 * operation.
 */
export function setAdminGuard(application: DefinedApplication<{}, {}, {}>, guard: AdminGuard): void {
  const inherited = application.findOperation("setDocumentNodes");
  if (inherited?.guard !== undefined && Object.is(inherited.guard, findAdminGuard(application)))
    application.operation("setDocumentNodes", inherited.schema, guard as never, inherited.run as never);
  adminGuards.set(application, guard);
}
