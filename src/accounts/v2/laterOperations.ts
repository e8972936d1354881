/** Adds the operations that came after release 0.8.0, without changing a chain or an application of that release. */
import { markAsPlain, takesNoApprovals } from "../../application/guard.ts";
import { type CallContext, type DefinedApplication, fail, type Guard } from "../../application/index.ts";
import { library } from "../../application/libraryMode.ts";
import type { Shape } from "../v1/shapes.ts";
import type { AccountParts, State } from "./state.ts";

/**
 * An application's own operation of the same name wins. In trusted code under earlier rules, the call fails as on a node
 * whose library lacks it.
 */
export function addLaterOperation<Input, Added extends object, Result>(
  application: DefinedApplication<AccountParts, {}, {}>,
  name: string,
  schema: Shape<Input>,
  guard: Guard<AccountParts, NoInfer<Input>, Added, Result>,
  run: (input: Input, state: State, context: CallContext & Added) => unknown,
): void {
  const defined = application.findOperation(name);
  if (defined && !defined.guard?.givesWay) return;
  const later: typeof guard = {
    ...guard,
    givesWay: true,
    run: (call, state, context, next) =>
      library.followsRules9
        ? guard.run(call, state, context, next)
        : fail("INVALID_INPUT", `not what ${name} takes in this version of ${application.name}`),
  };
  application.operation(name, schema, (takesNoApprovals(guard) ? markAsPlain(later) : later) as never, run as never);
}
