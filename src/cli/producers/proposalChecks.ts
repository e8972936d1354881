/**
 * Runs the safety checks of a proposal, and prints their warnings. A failed check ends the command, unless `--force`
 * overrides it.
 */
import type { EngineName } from "../../../chain/genesis.ts";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { CairnClient } from "../../client/index.ts";
import type { Producers } from "../../client/responseGuards.ts";
import { type NodeContext, findSafetyConcerns } from "../../governance/proposalSafetyChecks.ts";
import type { CodeChange } from "../../governance/codeChange.ts";
import { findPrivateChainConcerns } from "../../governance/privateChainChecks.ts";
import {
  type Concern,
  type UnadmittedNode,
  forbidsSigning,
  type NodeTrialResult,
} from "../../governance/safetyConcern.ts";
import { type EngineTolerance, computeEngineFaultTolerance } from "../../governance/faultTolerance.ts";
import { verifyReportedProducerSet } from "../../governance/verifyProducerSet.ts";
import { readMatchingGenesis, findNodePublicKey } from "../../governance/signer.ts";
import { type NamedClient, findUpgradeTrialConcerns } from "../../governance/upgradeTrials.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { type ClientFlags, createCliClient, narrowFlagsToNode, resolveUrls } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { colourize, print, printError, printJson } from "../terminal.ts";
import { type ConcernMessages, type ProposalSubject, describeConcern } from "./concernMessages.ts";
import { showTrialProgress } from "./trialProgress.ts";
import { createLocalNodeClient, findP2pProxy } from "./localNodeClient.ts";

/** The results of a proposal's safety checks, as fields of the `--json` output. */
export interface CheckResultJson extends EngineTolerance {
  readonly codeChange?: CodeChange;
  readonly trials?: readonly NodeTrialResult[];
  /** Nodes that would be disconnected because the proposal makes the chain private. */
  readonly cutOff?: readonly UnadmittedNode[];
}

export interface CheckFlags extends ClientFlags {
  readonly force?: boolean;
  readonly strict?: boolean;
  readonly engine?: EngineName;
}

/**
 * Fetches the node's status and its current producer set.
 * @param dir a directory whose genesis is used to verify the reported set; required before anything is signed
 */
export async function fetchNodeContext(flags: ClientFlags, dir: string | undefined): Promise<NodeContext> {
  const client = createCliClient(flags);
  const [status, now] = [await client.status(), await client.producers()];
  return {
    client,
    status,
    now: dir === undefined ? now : verifyReportedProducerSet(now, readMatchingGenesis(dir, status.chainId)),
  };
}

/**
 * Runs the safety checks, and throws a Failure (exit status 1) if the proposal would harm the chain.
 * @param dirs directories whose keys sign the proposal
 */
export function checkProposal(
  proposal: ProducerProposal,
  asked: NodeContext,
  dirs: readonly string[],
  flags: CheckFlags,
): Promise<CheckResultJson> {
  const nodes = createUrlClients(flags);
  const triers = [...nodes, ...dirs.flatMap((dir) => createLocalNodeClients(dir, flags))];
  const signers = dirs.map((dir) => ({ dir, key: findNodePublicKey(dir) }));
  const { engine, force, strict } = flags;
  return reportSafetyConcerns(
    findSafetyConcerns(proposal, asked, { nodes, triers, signers, engine, force, strict, proxy: findP2pProxy(dirs) }),
    proposal,
    flags,
  );
}

/**
 * Dry-runs the proposed upgrade on the node of `dir`, and on the one that `--url` names. Throws a Failure (exit status
 * 1) if the dry run fails.
 * @param reached the node that has answered the command, if any
 */
export function runUpgradeTrial(
  proposal: ProducerProposal,
  dir: string,
  reached: CairnClient | undefined,
  flags: CheckFlags,
): Promise<CheckResultJson> {
  const own = createLocalNodeClients(dir, flags);
  const named =
    reached && (flags.url !== undefined || own.length === 0)
      ? [{ name: "the node", client: reached, onTrialProgress: showTrialProgress }]
      : [];
  return reportSafetyConcerns(findUpgradeTrialConcerns(proposal, [...named, ...own], flags.strict), proposal, flags);
}

/** Throws a Failure (exit status 1) if the chain's rules version is too old to support private chains. */
export async function requirePrivateChainSupport(now: Producers, flags: CheckFlags): Promise<void> {
  await reportSafetyConcerns(findPrivateChainConcerns(now), now, flags);
}

/** Creates a client for each `--url`. */
function createUrlClients(flags: ClientFlags): NamedClient[] {
  return resolveUrls(flags).map((url) => ({
    name: url,
    client: createCliClient(narrowFlagsToNode(flags, url)),
    onTrialProgress: showTrialProgress,
  }));
}

/** Returns a list with a client for a directory's node, or an empty list if the node's settings cannot be read. */
function createLocalNodeClients(dir: string, flags: ClientFlags): NamedClient[] {
  const client = createLocalNodeClient(dir, flags);
  return client === undefined ? [] : [{ name: dir, client, onTrialProgress: showTrialProgress }];
}

/** Throws the first refusal. `--force` overrides all checks at once, so the findings of the later ones are printed before it. */
async function reportSafetyConcerns(
  concerns: AsyncIterable<Concern> | Iterable<Concern>,
  proposal: ProposalSubject,
  { force = false, json = false }: CheckFlags,
): Promise<CheckResultJson> {
  let told: CheckResultJson = {};
  let refused: ConcernMessages | undefined;
  try {
    for await (const concern of concerns) {
      const words = describeConcern(concern, proposal);
      if (refused === undefined && forbidsSigning(concern, force)) refused = words;
      else printConcern(words, json ? undefined : refused ? printError : print);
      if (forbidsSigning(concern, true)) break;
      told = { ...told, ...toConcernJson(concern) };
    }
  } catch (error) {
    if (refused === undefined) throw error;
    printError(`cairn: the remaining checks have not run: ${getErrorMessage(error)}`);
  }
  if (refused !== undefined) throwProposalRefused(refused, json);
  return told;
}

function printConcern(
  { note, warnings, refusal, report }: ConcernMessages,
  printReport?: (text: string) => void,
): void {
  if (note !== undefined) printError(note);
  for (const warning of warnings ?? (refusal === undefined ? [] : [`cairn: ${refusal}`]))
    printError(colourize("yellow", warning));
  if (report !== undefined) printReport?.(report);
}

function throwProposalRefused({ refusal = "", refusedJson }: ConcernMessages, json: boolean): never {
  if (json && refusedJson !== undefined) printJson(refusedJson);
  throw new Failure("refused", refusal);
}

function toConcernJson(concern: Concern): CheckResultJson {
  if (concern.code === "TOLERANCE") return computeEngineFaultTolerance(concern.producers, concern.engine);
  if (concern.code === "TRIED") return { trials: concern.trials };
  return concern.code === "CUT_OFF" ? { cutOff: concern.nodes } : {};
}
