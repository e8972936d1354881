/** Checks that run before a producer signs a proposal or submits it: the change must not stop the chain. */
import type { EngineName } from "../../chain/genesis.ts";
import type { ProducerEntry, ProducerProposal } from "../../chain/producers/producerChange.ts";
import { ENGINE_RULES, NEWCOMER_RULES } from "../../chain/versions.ts";
import type { ProxyOptions } from "../../net/link/types.ts";
import type { NodeStatus, Producers } from "../client/responseGuards.ts";
import type { CairnClient } from "../client/index.ts";
import { nodesRoute } from "../api/node.ts";
import { callRoute } from "../client/callRoute.ts";
import { queryAllNodes } from "./queryNodes.ts";
import { findUnadmittedNodes } from "./privateChainChecks.ts";
import { findCodeConcerns, type SigningProducer } from "./codeChecks.ts";
import type { Concern, LackingVersion } from "./safetyConcern.ts";
import { findFaultToleranceConcerns, getProposedEngine } from "./faultTolerance.ts";
import {
  describeOfflineNewProducers,
  findUndialableProducers,
  type NetworkView,
  findLiveQuorumProblems,
  computeSetForLivenessCheck,
  listProducersToDial,
  describeMissingVoteRecords,
} from "./producerReadiness.ts";
import { type NamedClient, findUpgradeTrialConcerns } from "./upgradeTrials.ts";

/** A node's client, with the status and the producers that the node has reported. */
export interface NodeContext {
  readonly client: CairnClient;
  readonly status: NodeStatus;
  readonly now: Producers;
}

export interface CheckOptions {
  /** Nodes that are queried for their status and their peers. */
  readonly nodes: readonly NamedClient[];
  /** Nodes that are asked to test-run a proposed upgrade. */
  readonly triers: readonly NamedClient[];
  readonly signers: readonly SigningProducer[];
  /** The consensus engine to assume for the fault tolerance checks, if the proposal does not change it. */
  readonly engine?: EngineName | undefined;
  /** The proxy through which this machine dials nodes. */
  readonly proxy?: ProxyOptions | undefined;
  /** Skips the checks that new producers are reachable and can vote. */
  readonly force?: boolean | undefined;
  /** Whether a trial refuses the code for what it could not check. */
  readonly strict?: boolean | undefined;
}

/**
 * Yields the problems (concerns) found in a proposal. Every signer runs these checks, because any approval may be the
 * deciding one. Later checks run code and dial nodes, so callers stop at the first concern that forbids signing.
 * Rejects with a ClientError.
 */
export async function* findSafetyConcerns(
  proposal: ProducerProposal,
  { client, status, now }: NodeContext,
  options: CheckOptions,
): AsyncGenerator<Concern> {
  const { node, consensus, head, migration } = status;
  const clients = options.nodes.map((each) => each.client);
  const engine = getProposedEngine(proposal);
  const { rules } = now.versions;
  if (engine !== undefined && rules < ENGINE_RULES) yield { code: "ENGINE_NEEDS_RULES", rules };
  const named = engine ?? options.engine;
  if (named !== undefined) yield* findFaultToleranceConcerns(client, proposal.producers, named);
  const peers = await client.peers();
  const lacking = findUnsupportedVersions(proposal, [node, ...peers.peers]);
  if (lacking.length > 0) yield { code: "VERSIONS_LACKING", lacking };
  yield* findCodeConcerns(proposal, options.signers, { client, engine: engine ?? consensus.engine, now });
  const bringsCode = (proposal.code ?? proposal.applicationVersion) !== undefined;
  if (bringsCode && migration !== undefined && migration.version !== now.skippedVersion)
    yield { code: "MIGRATION_UNFINISHED", migration };
  yield* findUpgradeTrialConcerns(proposal, options.triers, options.strict);

  const statuses = await queryAllNodes(clients, (each, limit) => each.status(limit));
  const ownStatuses = new Map(statuses.map((each) => [each.node.key, each.consensus.status]));
  const view = { engine: consensus.engine, producers: now, peers, head: head.height, ownStatuses };
  const running = computeSetForLivenessCheck(proposal, now);
  const faults = findLiveQuorumProblems(running, view, engine);
  if (faults.length > 0) yield { code: "NO_QUORUM", faults };
  if (options.force !== true) {
    const { absent, hidden } = await findAbsentProducers(running, view, status, options.proxy);
    if (hidden.length > 0) yield { code: "PRODUCERS_HIDDEN", producers: hidden };
    // A site that only dials out cannot reach another such site, so there an unreachable new producer is only reported,
    // and does not block signing. This is safe because the change waits for the new producer's confirmation [N1].
    const isShielded =
      options.proxy !== undefined || now.producers.some(({ key, address }) => key === node.key && address === "");
    const mayBeUnseen = isShielded && rules >= NEWCOMER_RULES && proposal.force !== true;
    if (absent.length > 0) yield { code: mayBeUnseen ? "PRODUCERS_UNSEEN" : "PRODUCERS_ABSENT", faults: absent };
    // Report producers that cannot vote: under older rules versions they would count towards the quorum at once.
    const unfit = describeMissingVoteRecords(running, await fetchNodeProblems(client, statuses));
    if (unfit.length > 0) yield { code: "PRODUCERS_UNFIT", faults: unfit };
  }
  if (proposal.private === true) yield { code: "CUT_OFF", nodes: await findUnadmittedNodes(clients) };
}

function findUnsupportedVersions(
  { rulesVersion = 1, applicationVersion = 1, code }: ProducerProposal,
  nodes: readonly Pick<NodeStatus["node"], "name" | "understands">[],
): LackingVersion[] {
  const wanted = [
    ["rules", rulesVersion],
    // A proposal with code supplies its own application version, so nodes need not support that version already.
    ["application", code === undefined ? applicationVersion : 1],
  ] as const;
  return wanted.flatMap(([kind, version]) => {
    const names = nodes.filter(({ understands }) => understands[kind] < version).map(({ name }) => name);
    return names.length === 0 ? [] : { kind, version, names };
  });
}

/**
 * Finds new producers that are not running (`absent`), or run but cannot be dialed (`hidden`). A typo can cause either.
 */
async function findAbsentProducers(
  next: readonly ProducerEntry[],
  view: NetworkView,
  { chainId, node }: NodeStatus,
  proxy: ProxyOptions | undefined,
): Promise<{ readonly absent: readonly string[]; readonly hidden: readonly ProducerEntry[] }> {
  const dialed = listProducersToDial(next, view).filter(({ key }) => key !== node.key);
  const { understands } = node;
  const found =
    dialed.length === 0
      ? new Set<string>()
      : await (await import("../diagnosis/probePeers.ts")).findReachableNodes(dialed, { chainId, understands }, proxy);
  return {
    absent: describeOfflineNewProducers(next, view, dialed, found),
    hidden: findUndialableProducers(view, dialed, found),
  };
}

/**
 * Fetches each node's self-reported problem codes, by node key. Sources are the queried node's cluster report and
 * `statuses`.
 */
async function fetchNodeProblems(
  client: CairnClient,
  statuses: readonly NodeStatus[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const answers = await queryAllNodes([client], (each, limit) => callRoute(each, nodesRoute, limit));
  return new Map([
    ...answers.flatMap(({ nodes }) => nodes).map(({ key, problems = [] }) => [key, problems] as const),
    ...statuses.map(({ node, problems }) => [node.key, problems.map(({ code }) => code)] as const),
  ]);
}
