/** Refuses an application with accounts in which an operation lacks a guard, or has one that a single administrator passes. */
import type { Application } from "../../../chain/execution/application.ts";

/** Returns a message that names all that is missing; undefined if nothing is. */
export function describeUnguardedOperations({
  name,
  unguardedOperations = [],
  unprotectedRoles = [],
}: Pick<Application, "name" | "unguardedOperations" | "unprotectedRoles">): string | undefined {
  const problems: string[] = [];
  if (unguardedOperations.length > 0)
    problems.push(
      `${name} has accounts, but everybody could call these operations, even without a signature: ${unguardedOperations.join(", ")}. ` +
        'Give each a guard after its schema, such as allow("buyer"). A public one takes anybody, from cairn-ledger/application',
    );
  if (unprotectedRoles.length > 0)
    problems.push(
      `in ${name}, one administrator could add accounts with these roles, and give all approvals: ${unprotectedRoles.join(", ")}. ` +
        "List them in the option protectedRoles of accounts, or move from cairn-ledger/accounts/v1 to v2",
    );
  return problems.length > 0 ? problems.join(". Also, ") : undefined;
}
