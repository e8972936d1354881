/** Notifies code that caches state of each rollback to a savepoint. */
import type { ExecutionContext, Savepoint } from "../../../chain/execution/application.ts";

export function watchRollbacks(context: ExecutionContext, onRolledBack: () => void): ExecutionContext {
  const { savepoint } = context;
  if (savepoint === undefined) return context;
  const value: Savepoint = {
    set: (steps) => savepoint.set(steps),
    rollBack() {
      savepoint.rollBack();
      onRolledBack();
    },
  };
  return Object.create(context, { savepoint: { value } }) as ExecutionContext;
}
