/** The extension that adds the registry of other chains to an application, through `use`. */
import { SIGNATURE_RULES } from "../../../chain/versions.ts";
import type { Calls, DefinedApplication, Guard, Merged, Parts, ViewOf } from "../../application/index.ts";
import { getExecutionContext } from "../../application/running/operations.ts";
import { object, optional, type Shape, shape } from "../v1/shapes.ts";
import { type AdminGuard, type DerivedGuard, findAdminGuard } from "../v2/adminGuard.ts";
import { allow, type Approved, createApprovalGuard } from "../v2/guards.ts";
import type { Approval } from "../v2/approvalRule.ts";
import { type AccountParts, ADMIN } from "../v2/state.ts";
import { type ChainRegistration, checkRegistration, followChain, registerChain } from "./registry.ts";
import {
  anyObjectShape,
  CHAIN_PARTS,
  type ChainFailure,
  type ChainParts,
  FAILURES,
  failOperation,
  nameShape,
  type RegisteredChain,
} from "./state.ts";

/** A request has at most 100 approvals, and each member gives two by default. */
const MEMBERS_MAX = 50;
/** A node's proof has at most so many changes. */
const CHANGES_MAX = 32;

type Operations = {
  readonly registerChain: { readonly input: ChainRegistration; readonly result: Approval<RegisteredChain> };
  readonly followChain: {
    readonly input: { chain: string; changes: readonly unknown[] };
    readonly result: RegisteredChain;
  };
};
type Queries = { readonly findChain: { readonly input: { chain: string }; readonly result: RegisteredChain | null } };

/** Adds the registry of other chains to an application that has accounts. */
export type AddsChains = <P extends Parts, O extends Calls, Q extends Calls, Name extends string, Code extends string>(
  application: DefinedApplication<P, O, Q, Name, Code>,
) => DefinedApplication<Merged<P, ChainParts>, Merged<O, Operations>, Merged<Q, Queries>, Name, Code | ChainFailure>;

function list<T>(item: Shape<T>, minItems: number, maxItems: number): Shape<readonly T[]> {
  return shape({ type: "array", items: item.json, minItems, maxItems, uniqueItems: true }, (value) =>
    Array.isArray(value) && value.length >= minItems && value.length <= maxItems && new Set(value).size === value.length
      ? value.map(item.issueOf).find((issue) => issue !== undefined)
      : { message: `must be an array of ${minItems} to ${maxItems} different items`, path: [] },
  );
}

const registrationShape = object<ChainRegistration>({
  chain: nameShape,
  genesis: anyObjectShape,
  members: list(nameShape, 2, MEMBERS_MAX),
  changes: optional(list(anyObjectShape, 0, 2)),
});

/** Demands the administrators of each member, and of each former member of a chain with this name. */
function createRegistrationGuard(
  admins: AdminGuard,
): Guard<AccountParts & ChainParts, ChainRegistration, Approved, Approval> & DerivedGuard {
  const guard = createApprovalGuard<ChainRegistration>({
    roles: [ADMIN],
    demand({ chain, members }, state, requester) {
      const own = requester.organisation;
      if (!members.includes(own)) failOperation("OTHER_ORGANISATION", `only a member of ${chain} can register it`);
      const former = (state as unknown as ViewOf<ChainParts>).registeredChains.get(chain)?.members ?? [];
      const all = new Set([own, ...members, ...former.filter((each) => state.organisations.has(each))]);
      const count = admins.rule.demand(undefined, state, requester).parties[0]?.count as number;
      return { parties: [...all].map((organisation) => ({ organisation, role: ADMIN, count })) };
    },
  });
  return {
    ...guard,
    admins,
    deriveFrom: createRegistrationGuard,
    run(call, state, context, next) {
      // Every other use of a signature needs a registered chain, and the version of the rules never falls.
      if (getExecutionContext(context).rules < SIGNATURE_RULES)
        failOperation("RULES_TOO_OLD", "this needs version 8 of the rules; run cairn producers propose --upgrade");
      const approval = guard.run(call, state, context, next) as Approval;
      // The policy does not check the chain, because queries run it for each request of an inbox.
      if (approval.status === "waiting") checkRegistration(call.input, state);
      return approval;
    },
  };
}

/**
 * Adds the operations `registerChain` and `followChain`, and the query `findChain`. Give its result to `use`, after that
 * of `accounts`.
 * @example
 * import { accounts, allow } from "cairn-ledger/accounts/v2";
 * import { application, collection } from "cairn-ledger/application";
 * import { acceptEntry, chainProof, chains } from "cairn-ledger/chains/v1";
 *
 * export default application("reports", { totals: collection<number, [chain: string, month: string]>() })
 *   .use(accounts({ inbox: true }))
 *   .use(chains())
 *   .operation("report", chainProof, allow(), (input, state) => {
 *     const { chain, key, value } = acceptEntry<number, string>(state, input, "totals");
 *     state.totals.set([chain, key], value);
 *   });
 */
export function chains(): AddsChains {
  const extend = (application: DefinedApplication<AccountParts, {}, {}>): unknown => {
    const admins = findAdminGuard(application);
    if (admins === undefined || !("organisationChanges" in application.lineage.parts))
      throw new TypeError("chains: put .use(accounts()) of cairn-ledger/accounts/v2 before .use(chains())");
    const extended = application.parts(CHAIN_PARTS).failures(...FAILURES);
    if ((extended.findOperation("registerChain")?.guard as Partial<DerivedGuard> | undefined)?.admins !== admins)
      extended.operation("registerChain", registrationShape, createRegistrationGuard(admins), registerChain);
    return extended
      .operation(
        "followChain",
        object({ chain: nameShape, changes: list(anyObjectShape, 0, CHANGES_MAX) }),
        allow(),
        ({ chain, changes }, state, { caller }) => followChain(state, chain, changes, caller.organisation),
      )
      .query(
        "findChain",
        object({ chain: nameShape }),
        ({ chain }, state) => state.registeredChains.get(chain) ?? null,
      );
  };
  return extend as never;
}
