/** Makes sure that a producer who leaves keeps neither its access nor its accounts by oversight. */
import { z } from "zod";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { CLAUSE_RULES } from "../../../chain/versions.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import type { RequestedChanges } from "../../governance/buildProposal.ts";
import { findAccessChanges } from "../../governance/proposalImpact.ts";
import type { NodeContext } from "../../governance/proposalSafetyChecks.ts";
import { formatNameOrKey, toPrintable } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { computeProposalDiff } from "./formatProposals.ts";

const KEEP_REMEDY = "To remove only the node, add --keep-accounts";

/**
 * Drafts a proposal that also bars each replaced key which an admission would keep connected. Throws a Failure if a
 * removed producer would keep its access or its accounts, unless that is wanted.
 */
export async function buildCompleteRemoval(
  build: (wanted: RequestedChanges) => ProducerProposal,
  wanted: RequestedChanges & { readonly keepAccounts?: boolean; readonly keepAccess?: boolean },
  { client, now }: Pick<NodeContext, "client" | "now">,
): Promise<ProducerProposal> {
  const draft = build(wanted);
  const difference = computeProposalDiff(now, draft);
  if (difference === undefined) return draft;
  const names = difference.leaves.map(({ name }) => name);
  if (names.length > 0 && wanted.keepAccounts !== true) await requireNoOrganisation(names, client);
  if (!(draft.private ?? now.terms.private) || wanted.keepAccess === true) return draft;
  const { keepAccess = [] } = (await findAccessChanges(draft, difference, { client, dir: undefined })) ?? {};
  const canBar = now.versions.rules >= CLAUSE_RULES;
  const removed = keepAccess.find(({ key }) => difference.leaves.some((each) => each.key === key));
  if (removed !== undefined) {
    const why = `${formatNameOrKey(removed)} could still read and write, as a follower of ${removed.admittedBy.join(", ")}`;
    const remedy = canBar ? `add --bar ${removed.key}` : `these run: cairn followers revoke DIR ${removed.key}`;
    throw new Failure("refused", `${toPrintable(why)}\nTo end that, ${remedy}\nTo allow it, add --keep-access`);
  }
  if (!canBar) return draft;
  return build({ ...wanted, bar: [...(wanted.bar ?? []), ...keepAccess.map(({ key }) => key)] });
}

const organisationsSchema = z.object({ result: z.array(z.object({ name: z.string() })) });

async function requireNoOrganisation(names: readonly string[], client: CairnClient): Promise<void> {
  const answer = await client.get("/v1/query/listOrganisations?input=%7B%7D").catch((error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
    // An application without accounts lacks this query.
    if (error.details.httpStatus === 404) return undefined;
    throw new Failure(
      "unavailable",
      `cannot tell whose accounts would go on working: ${error.message}\n${KEEP_REMEDY}`,
    );
  });
  const found = organisationsSchema.safeParse(answer).data?.result.find(({ name }) => names.includes(name));
  if (found === undefined) return;
  const call = `cairn call removeOrganisation '${JSON.stringify({ name: found.name })}' --key ADMINISTRATOR`;
  const why = `the accounts of the organisation ${toPrintable(found.name)} would go on working without its node`;
  throw new Failure("refused", `${why}\nEnd them first: ${toPrintable(call)}\n${KEEP_REMEDY}`);
}
