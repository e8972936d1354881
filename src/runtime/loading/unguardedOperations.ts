/** Refuses an application with accounts in which an operation does not say who may call it. */
import type { Application } from "../../../chain/execution/application.ts";

/** Returns a message that names all such operations; undefined if there are none. */
export function describeUnguardedOperations({
  name,
  unguardedOperations = [],
}: Pick<Application, "name" | "unguardedOperations">): string | undefined {
  if (unguardedOperations.length === 0) return undefined;
  return (
    `${name} has accounts, but everybody could call these operations, even without a signature: ${unguardedOperations.join(", ")}. ` +
    'Give each a guard after its schema, such as allow("buyer"). A public one takes anybody, from cairn-ledger/application'
  );
}
