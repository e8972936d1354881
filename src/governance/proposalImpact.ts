/**
 * Finds what a proposal invalidates when it takes effect: follower admissions, open proposals and approval requests.
 */
import { z } from "zod";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import { summarizeDifference, type ProducerDifference } from "../../chain/producers/producerDifference.ts";
import { encodeProposalText, isLive } from "../../consensus/gossip/signedProposal.ts";
import { type Admission, followersRoute } from "../api/node.ts";
import { callRoute } from "../client/callRoute.ts";
import { type CairnClient, ClientError } from "../client/index.ts";
import { listAdmissions, readFollowerLists } from "../directory/followersFile.ts";
import { fetchProposals } from "./publishedProposals.ts";

/** Maximum number of pages of approval requests to fetch. */
const PAGES_MAX = 10;
/** Page size of the query `pendingApprovals` in version 1 of the accounts module. */
const V1_PAGE_SIZE = 100;

export interface AffectedFollower {
  readonly key: string;
  readonly name: string;
  /** Name or key of the leaving producer that admitted the follower; absent if the proposal bans the follower. */
  readonly producer?: string;
  /** True if the admitting producer stays under a new key, which can admit the follower again. */
  readonly hasNewKey: boolean;
}

/** A key that leaves the producers, and stays connected as a follower. */
export interface RetainedAccess {
  readonly key: string;
  readonly name: string;
  /** Names or keys of the remaining producers that admit it. */
  readonly admittedBy: readonly string[];
}

export interface Dependents {
  readonly followers: readonly AffectedFollower[];
  readonly keepAccess: readonly RetainedAccess[];
  readonly proposals: readonly { readonly id: string; readonly summary: string }[];
  readonly requests: readonly { readonly id: string; readonly operation: string; readonly requester: string }[];
  /** The lists that may be incomplete, because no source had them or they are too long. */
  readonly incomplete: readonly ("followers" | "proposals" | "requests")[];
}

export interface DependentSources {
  readonly client: CairnClient | undefined;
  /** A node's directory, from which the follower admissions are read if no node answers. */
  readonly dir: string | undefined;
}

export async function findProposalImpact(
  proposal: ProducerProposal,
  difference: ProducerDifference,
  { client, dir }: DependentSources,
): Promise<Dependents> {
  const [access, proposals, requests] = await Promise.all([
    findAccessChanges(proposal, difference, { client, dir }),
    client && ignoreClientError(fetchOtherOpenProposals(proposal, client)),
    // An application upgrade ends pending approval requests unless the new version retains them. Only a test run can
    // tell which, so list them all.
    difference.application === undefined
      ? { list: [], isAll: true }
      : client && ignoreClientError(fetchPendingApprovalRequests(client)),
  ]);
  const incomplete = [
    ...(access === undefined ? (["followers"] as const) : []),
    ...(proposals === undefined ? (["proposals"] as const) : []),
    ...(requests?.isAll !== true ? (["requests"] as const) : []),
  ];
  const { followers = [], keepAccess = [] } = access ?? {};
  return { followers, keepAccess, proposals: proposals ?? [], requests: requests?.list ?? [], incomplete };
}

export async function findAccessChanges(
  { producers }: ProducerProposal,
  { leaves, newKeys, barred = [] }: ProducerDifference,
  sources: DependentSources,
): Promise<Pick<Dependents, "followers" | "keepAccess"> | undefined> {
  const leaving = [...leaves, ...newKeys.map(({ from }) => from)];
  if (leaving.length + barred.length === 0) return { followers: [], keepAccess: [] };
  const admissions = await fetchFollowerAdmissions(sources);
  if (admissions === undefined) return undefined;
  const stays = (key: string): boolean => producers.some((each) => each.key === key);
  const staying = new Set(admissions.filter(({ producer }) => stays(producer)).map(({ key }) => key));
  const losing = admissions.flatMap(({ key, name, producer }): AffectedFollower[] => {
    if (stays(key) || leaving.some((each) => each.key === key && !leaves.includes(each))) return [];
    if (barred.includes(key)) return [{ key, name, hasNewKey: false }];
    const by = leaving.find((each) => each.key === producer);
    if (by === undefined || staying.has(key)) return [];
    return [{ key, name, producer: by.name || by.key, hasNewKey: !leaves.includes(by) }];
  });
  // A producer revokes a follower's admission when that node becomes a producer, but not while it is down.
  const keepAccess = leaving.flatMap(({ key, name }) => {
    const admittedBy = producers
      .filter((each) => admissions.some((admission) => admission.key === key && admission.producer === each.key))
      .map((each) => each.name || each.key);
    return admittedBy.length === 0 || barred.includes(key) ? [] : { key, name, admittedBy };
  });
  return { followers: [...new Map(losing.map((each) => [each.key, each])).values()], keepAccess };
}

async function fetchFollowerAdmissions({ client, dir }: DependentSources): Promise<readonly Admission[] | undefined> {
  const answer = client && (await ignoreClientError(callRoute(client, followersRoute, {})));
  if (answer !== undefined || dir === undefined) return answer?.followers;
  const lists = readFollowerLists(dir);
  return lists.ok ? listAdmissions(lists.value) : undefined;
}

/** Fetches the other open proposals, which become void when `proposal` replaces the producer set. */
async function fetchOtherOpenProposals(
  proposal: ProducerProposal,
  client: CairnClient,
): Promise<Dependents["proposals"]> {
  const own = encodeProposalText(proposal);
  return (await fetchProposals(client)).proposals
    .filter((each) => isLive(each) && each.signed.proposal !== own)
    .map(({ id, difference }) => ({ id, summary: summarizeDifference(difference) }));
}

const requestsSchema = z.array(
  z.object({
    request: z.string(),
    operation: z.string(),
    proposer: z.string().optional(),
    requester: z.string().optional(),
  }),
);

/** A page of pending requests. Version 1 of the accounts module returns a plain list instead of an object. */
const pageSchema = z.union([
  z.object({ requests: requestsSchema, next: z.string().optional() }),
  requestsSchema.transform((requests) => ({ requests, next: requests[V1_PAGE_SIZE - 1]?.request })),
]);

/** Fetches the waiting approval requests. An application without accounts has none. */
async function fetchPendingApprovalRequests(
  client: CairnClient,
): Promise<{ list: Dependents["requests"]; isAll: boolean }> {
  const list: Dependents["requests"][number][] = [];
  let after: string | undefined;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const input = encodeURIComponent(JSON.stringify({ after }));
    const answer = await client.get(`/v1/query/pendingApprovals?input=${input}`).catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.details.httpStatus !== 404) throw error;
    });
    const page = pageSchema.safeParse((answer as { result?: unknown } | undefined)?.result).data;
    for (const each of page?.requests ?? [])
      list.push({ id: each.request, operation: each.operation, requester: each.requester ?? each.proposer ?? "" });
    after = page?.next;
    if (after === undefined) break;
  }
  return { list, isAll: after === undefined };
}

async function ignoreClientError<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}
