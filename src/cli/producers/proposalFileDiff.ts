/**
 * Computes what a proposal file changes. The file is untrusted, and has only the hash of the producer set that it
 * replaces. So that set is read from the approver's own genesis, node or database.
 */
import { fromBinaryString } from "../../../base/bytes.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import {
  type ProducerEntry,
  type ProducerProposal,
  getVersionsInForce,
} from "../../../chain/producers/producerChange.ts";
import { type ProducerDifference, diffProposal } from "../../../chain/producers/producerDifference.ts";
import type { Versions } from "../../../chain/versions.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { getInitialVersions, type GenesisFile } from "../../directory/genesisFile.ts";
import { getProposedEngine } from "../../governance/faultTolerance.ts";
import { verifyReportedProducerSet } from "../../governance/verifyProducerSet.ts";
import { readDirectoryGenesis, type ProducersAndTerms } from "../../governance/signer.ts";
import { getSettingsInForce } from "../../node/proposals/settingChangeHistory.ts";
import { StorageError } from "../../storage/types.ts";
import { shortenId, formatUtcTime } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { colourize, printError, formatTable } from "../terminal.ts";
import { resolveUrlAndTokenFlags, createLocalNodeClient, hasExplicitUrl } from "./localNodeClient.ts";
import { computeProposalDiff, toProducerCells } from "./formatProposals.ts";

const REQUEST_TIMEOUT_MS = 2_500;

interface ProposalComparison {
  /** The producer set and chain settings that the proposal replaces. */
  readonly before: ProducersAndTerms;
  readonly difference: ProducerDifference;
}

/** Compares a proposal with the producer set that it replaces. Warns and returns undefined if that set is unknown. */
export async function computeProposalFileDiff(
  proposal: ProducerProposal,
  dir: string,
  client: CairnClient | undefined,
): Promise<ProposalComparison | undefined> {
  const genesis = readDirectoryGenesis(dir);
  const first = makeConfiguration(genesis.producers.map(({ key }) => key));
  const compared =
    (proposal.changesBefore === 0
      ? compareWithConfiguration(first, genesis.producers, genesis, proposal)
      : undefined) ??
    (await compareWithNodeProducerSet(proposal, genesis, client)) ??
    (await compareWithStoredProducerSet(proposal, genesis, dir));
  if (compared !== undefined) return compared;
  const why = `${dir} does not have the set ${shortenId(proposal.base)} in force, which this proposal replaces`;
  const remedy =
    "Every producer that is not listed is removed. To see the difference, name a node that you trust with --url";
  for (const line of [`the difference is unknown: ${why}`, remedy]) printError(colourize("yellow", `cairn: ${line}`));
  return undefined;
}

/**
 * Compares a proposal with `configuration`; undefined if the proposal replaces a different configuration.
 * @param versions the rules and application versions in force, which differ from the configuration's after a failed
 * migration
 */
function compareWithConfiguration(
  configuration: Configuration,
  entries: readonly ProducerEntry[],
  genesis: GenesisFile,
  proposal: ProducerProposal,
  versions?: Versions,
): ProposalComparison | undefined {
  if (configuration.hash !== proposal.base) return undefined;
  const getProducerEntry = (key: string): ProducerEntry =>
    entries.find((each) => each.key === key) ?? { key, name: "", address: "" };
  const before = { ...getSettingsInForce(configuration, genesis, getProducerEntry), ...(versions && { versions }) };
  return { before, difference: diffProposal(before, proposal) };
}

/**
 * Returns a client for `--url`, or else for the directory's node, or else for CAIRN_URL. Undefined if no node of this
 * chain answers there.
 */
export async function findReachableNode(dir: string, flags: ClientFlags): Promise<CairnClient | undefined> {
  const own = flags.url === undefined ? createLocalNodeClient(dir, flags) : undefined;
  const client =
    own ?? (hasExplicitUrl(flags) ? createCliClient(await resolveUrlAndTokenFlags([dir], flags)) : undefined);
  try {
    return (await client?.status({ timeoutMs: REQUEST_TIMEOUT_MS }))?.chainId === readDirectoryGenesis(dir).chainId
      ? client
      : undefined;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

async function compareWithNodeProducerSet(
  proposal: ProducerProposal,
  genesis: GenesisFile,
  client: CairnClient | undefined,
): Promise<ProposalComparison | undefined> {
  if (client === undefined) return undefined;
  try {
    const now = await client.producers({ timeoutMs: REQUEST_TIMEOUT_MS });
    if (now.config !== proposal.base || now.change !== null) return undefined;
    const before = verifyReportedProducerSet(now, genesis);
    return { before, difference: computeProposalDiff(before, proposal) };
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

async function compareWithStoredProducerSet(
  proposal: ProducerProposal,
  genesis: GenesisFile,
  dir: string,
): Promise<ProposalComparison | undefined> {
  const { ChainDirectory } = await import("../../inspect/chainDirectory.ts");
  try {
    using chain = ChainDirectory.open(dir);
    const [sets, state] = [chain.getNextProducerSets(), { get: (key: string) => chain.read(fromBinaryString(key)) }];
    const versions = getVersionsInForce(sets, getInitialVersions(genesis), state);
    return compareWithConfiguration(sets.current, chain.listProducers(), genesis, proposal, versions);
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}

/**
 * Formats all signed fields of a proposal, for display when its difference from the current producer set cannot be
 * computed.
 */
export function formatFullProposal(proposal: ProducerProposal): string {
  const { producers, rulesVersion, applicationVersion, code, force, expiresAt } = proposal;
  const engine = getProposedEngine(proposal);
  return [
    formatTable(["NAME", "KEY", "ADDRESS"], producers.map(toProducerCells)),
    rulesVersion !== undefined && `version ${rulesVersion} of the rules of the chain`,
    applicationVersion !== undefined && `version ${applicationVersion} of the application`,
    code !== undefined && `code ${code} of the application`,
    engine !== undefined && `the engine is ${engine}`,
    proposal.private !== undefined && `the chain is ${proposal.private ? "private" : "open"}`,
    proposal.clauses !== undefined &&
      `governance keys, limits, caps and barred nodes; all others end:\n${proposal.clauses}`,
    force === true && "forced: the change begins before all new producers can vote",
    expiresAt !== undefined && `expires at ${formatUtcTime(expiresAt)}`,
    "",
  ]
    .filter((line) => line !== false)
    .join("\n");
}
