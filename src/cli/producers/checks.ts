/** Checks that run before a producer signs a proposal or submits it: the change must not stop the chain. */
import type { EngineName } from "../../../chain/genesis.ts";
import type { ProducerEntry, ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { NodeStatus, Producers } from "../../client/answers.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { isNodes } from "../../diagnosis/network.ts";
import { printable } from "../../system/shownText.ts";
import { answerOf, type ClientFlags, clientOf, urlsOf } from "../client.ts";
import { CliError, EXIT } from "../error.ts";
import { type CutOff, warnOfCutOff } from "../followers/closing.ts";
import { colour, printError } from "../terminal.ts";
import { type EngineFacts, engineOf, factsOf, requireEngineRules, requireTolerance } from "./engineProposal.ts";
import {
  absentProducers,
  type NetworkView,
  quorumFaults,
  runningSet,
  toBeDialed,
  unfitProducers,
} from "./readiness.ts";
import { nodesToTry, type Tried, tryUpgrade } from "./upgradeTrials.ts";
import { checkCode } from "../code/proposedCode.ts";

const OWN_STATUS_MS = 3_000;

/** Facts about a proposal, as fields of the printed JSON. */
export interface Told extends EngineFacts {
  readonly trials?: readonly Tried[];
  /** Nodes that lose their links, if the proposal closes the chain. */
  readonly cutOff?: readonly CutOff[];
}

/** The node that a command asks, and its answers. */
export interface Asked {
  readonly client: CairnClient;
  readonly status: NodeStatus;
  readonly now: Producers;
}

export interface CheckFlags extends ClientFlags {
  readonly force?: boolean;
  readonly engine?: EngineName;
}

export async function ask(flags: ClientFlags): Promise<Asked> {
  const client = clientOf(flags);
  return { client, status: await answerOf(client.status()), now: await answerOf(client.producers()) };
}

/**
 * Throws CliError 1 if the proposal would harm the chain, unless the user insists. Any approval may be the last one, so
 * `propose` and `approve ID` both call this.
 * @param dirs directories whose keys sign
 */
export async function checkProposal(
  proposal: ProducerProposal,
  { client, status, now }: Asked,
  dirs: readonly string[],
  flags: CheckFlags,
): Promise<Told> {
  const { chainId, node, consensus, head } = status;

  const engine = engineOf(proposal);
  if (engine !== undefined) requireEngineRules(now);
  const named = engine ?? flags.engine;
  if (named !== undefined) await requireTolerance(client, proposal.producers, named, flags);
  const peers = await answerOf(client.peers());
  // Proposed code brings its version to the nodes.
  requireVersions(
    proposal.code === undefined ? proposal : { ...proposal, applicationVersion: 1 },
    [node, ...peers.peers],
    flags,
  );
  await checkCode(proposal, dirs, { client, chainId, engine: engine ?? consensus.engine, now });
  const trials = await tryUpgrade(proposal, nodesToTry(flags, dirs), flags);
  const statuses = await statusesOf(flags);
  const ownStatuses = new Map(statuses.map((each) => [each.node.key, each.consensus.status]));
  const view = { engine: consensus.engine, producers: now, peers, head: head.height, ownStatuses };
  const running = runningSet(proposal, now);
  const faults = quorumFaults(running, view, engine);
  if (faults.length > 0 && flags.force !== true) {
    const why = faults.map((fault) => `no quorum would be left: ${fault}`).join("\n");
    const remedy = "The chain could stop. Start the missing producers first, or override with --force";
    throw new CliError(EXIT.no, `${why}\n${remedy}`);
  }
  for (const fault of faults) printError(colour("yellow", `cairn: no quorum, as this node sees it: ${fault}`));
  if (flags.force !== true) {
    await requireReachable(running, view, { chainId, node });
    requireFit(running, await problemsOf(client, statuses));
  }
  const closing = proposal.private === true && { cutOff: await warnOfCutOff(flags) };
  return { ...toldOf(trials, factsOf(proposal.producers, named)), ...closing };
}

export function toldOf(trials: readonly Tried[], facts: EngineFacts): Told {
  return trials.length > 0 ? { ...facts, trials } : facts;
}

/** Throws CliError 1 if nodes lack a version that a proposal brings, unless the user insists. */
function requireVersions(
  { rulesVersion = 1, applicationVersion = 1 }: ProducerProposal,
  nodes: readonly Pick<NodeStatus["node"], "name" | "understands">[],
  { force }: CheckFlags,
): void {
  const wanted = [
    ["rules", rulesVersion, "the rules of the chain", "Install the new release of Cairn there first"],
    ["application", applicationVersion, "the application", "Restart them with the new application first"],
  ] as const;
  const faults = wanted.flatMap(([kind, version, what, remedy]) => {
    const lacking = nodes.filter(({ understands }) => (understands?.[kind] ?? 1) < version);
    const names = lacking.map(({ name }) => printable(name)).join(", ");
    const why = `these nodes lack version ${version} of ${what}, and would stop: ${names}`;
    return lacking.length === 0 ? [] : [{ why, remedy }];
  });
  if (faults.length > 0 && force !== true)
    throw new CliError(
      EXIT.no,
      faults.map(({ why, remedy }) => `${why}\n${remedy}, or override with --force`).join("\n"),
    );
  for (const { why } of faults) printError(colour("yellow", `cairn: ${why}`));
}

/** Throws CliError 1 if a new producer runs nowhere, or the others could not reach it: a typo is enough for either. */
async function requireReachable(
  next: readonly ProducerEntry[],
  view: NetworkView,
  { chainId, node }: Pick<NodeStatus, "chainId" | "node">,
): Promise<void> {
  const dialed = toBeDialed(next, view).filter(({ key }) => key !== node.key);
  const { understands = { rules: 1, application: 1 } } = node;
  const found =
    dialed.length === 0
      ? new Set<string>()
      : await (await import("../../diagnosis/whoAnswers.ts")).findNodes(dialed, { chainId, understands });
  const absent = absentProducers(next, view, dialed, found);
  if (absent.length === 0) return;
  const remedy = "Start it as a follower first, and check its key and address; or override with --force";
  throw new CliError(EXIT.no, `${absent.join("\n")}\n${remedy}`);
}

/** Throws CliError 1 if a new producer could not vote. Chains with earlier rules would depend on it at once. */
function requireFit(next: readonly ProducerEntry[], problems: ReadonlyMap<string, readonly string[]>): void {
  const unfit = unfitProducers(next, problems);
  if (unfit.length === 0) return;
  const remedy = "Create the node again with a new key (cairn join), and propose that key; or override with --force";
  throw new CliError(EXIT.no, `${unfit.join("\n")}\n${remedy}`);
}

/** Codes of the problems that nodes report of themselves, by key: to their neighbours, or in these statuses. */
async function problemsOf(
  client: CairnClient,
  statuses: readonly NodeStatus[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  // Earlier releases do not know the other nodes.
  const { nodes = [] } = await client
    .get("/v1/nodes", { timeoutMs: OWN_STATUS_MS }, isNodes)
    .catch((error: unknown) => {
      if (error instanceof ClientError) return { nodes: undefined };
      throw error;
    });
  return new Map([
    ...nodes.map(({ key, problems = [] }) => [key, problems] as const),
    ...statuses.map(({ node, problems = [] }) => [node.key, problems.map(({ code }) => code)] as const),
  ]);
}

/** The statuses of the nodes that `--url` names. A node that does not answer is left out. */
async function statusesOf(flags: ClientFlags): Promise<readonly NodeStatus[]> {
  const asked = urlsOf(flags).map(async (url) => {
    try {
      return [await clientOf({ ...flags, url }).status({ timeoutMs: OWN_STATUS_MS })];
    } catch (error) {
      if (error instanceof ClientError) return [];
      throw error;
    }
  });
  return (await Promise.all(asked)).flat();
}
