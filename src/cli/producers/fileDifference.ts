/**
 * Computes what a proposal file changes. The file is untrusted, and has only the hash of the producer set that it
 * replaces. So that set is read from the approver's own genesis, node or database.
 */
import { fromBinaryString } from "../../../base/bytes.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { type ProducerEntry, type ProducerProposal, versionsInForce } from "../../../chain/producers/producerChange.ts";
import { type ProducerDifference, proposedDifference } from "../../../chain/producers/producerDifference.ts";
import type { Versions } from "../../../chain/versions.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { firstVersions, type GenesisFile } from "../../directory/genesisFile.ts";
import { engineOf } from "../../governance/engine.ts";
import { checkedSet } from "../../governance/setInForce.ts";
import { genesisIn, type Governing } from "../../governance/signer.ts";
import { governedBy } from "../../node/proposals/pastChanges.ts";
import { StorageError } from "../../storage/types.ts";
import { shortId, timeText } from "../../system/shownText.ts";
import { type ClientFlags, clientOf } from "../client.ts";
import { colour, printError, table } from "../terminal.ts";
import { askingOwnNode, connectToOwnNode } from "./ownNode.ts";
import { differenceAt, entryCells } from "./shownProposals.ts";

const ANSWER_MS = 2_500;

interface Compared {
  /** The set that the proposal replaces. */
  readonly before: Governing;
  readonly difference: ProducerDifference;
}

/** Compares a proposal with the producer set that it replaces. Warns and returns undefined if that set is unknown. */
export async function fileDifference(
  proposal: ProducerProposal,
  dir: string,
  client: CairnClient | undefined,
): Promise<Compared | undefined> {
  const genesis = genesisIn(dir);
  const first = makeConfiguration(genesis.producers.map(({ key }) => key));
  const compared =
    (proposal.changesBefore === 0 ? against(first, genesis.producers, genesis, proposal) : undefined) ??
    (await atNode(proposal, genesis, client)) ??
    (await inDatabase(proposal, genesis, dir));
  if (compared !== undefined) return compared;
  const why = `${dir} does not have the set ${shortId(proposal.base)} in force, which this proposal replaces`;
  const remedy =
    "Every producer that is not listed is removed. To see the difference, name a node that you trust with --url";
  for (const line of [`the difference is unknown: ${why}`, remedy]) printError(colour("yellow", `cairn: ${line}`));
  return undefined;
}

/** @param versions the versions in force, which differ from the configuration's after a failed migration */
function against(
  configuration: Configuration,
  entries: readonly ProducerEntry[],
  genesis: GenesisFile,
  proposal: ProducerProposal,
  versions?: Versions,
): Compared | undefined {
  if (configuration.hash !== proposal.base) return undefined;
  const entryOf = (key: string): ProducerEntry =>
    entries.find((each) => each.key === key) ?? { key, name: "", address: "" };
  const before = { ...governedBy(configuration, genesis, entryOf), ...(versions && { versions }) };
  return { before, difference: proposedDifference(before, proposal) };
}

/** A client of the node that `--url` or the directory names; undefined if no node of this chain answers there. */
export async function answeringNode(dir: string, flags: ClientFlags): Promise<CairnClient | undefined> {
  const client = flags.url === undefined ? connectToOwnNode(dir, flags) : clientOf(await askingOwnNode([dir], flags));
  try {
    return (await client?.status({ timeoutMs: ANSWER_MS }))?.chainId === genesisIn(dir).chainId ? client : undefined;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

async function atNode(
  proposal: ProducerProposal,
  genesis: GenesisFile,
  client: CairnClient | undefined,
): Promise<Compared | undefined> {
  if (client === undefined) return undefined;
  try {
    const now = await client.producers({ timeoutMs: ANSWER_MS });
    if (now.config !== proposal.base || now.change !== null) return undefined;
    const before = checkedSet(now, genesis);
    return { before, difference: differenceAt(before, proposal) };
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

async function inDatabase(
  proposal: ProducerProposal,
  genesis: GenesisFile,
  dir: string,
): Promise<Compared | undefined> {
  const { ChainDirectory } = await import("../../inspect/chainDirectory.ts");
  try {
    const chain = ChainDirectory.open(dir);
    try {
      const [sets, state] = [chain.nextSets(), { get: (key: string) => chain.read(fromBinaryString(key)) }];
      const versions = versionsInForce(sets, firstVersions(genesis), state);
      return against(sets.current, chain.producers(), genesis, proposal, versions);
    } finally {
      chain.close();
    }
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}

/** Formats all signed fields of a proposal. They are shown if its changes cannot be computed. */
export function wholeProposalText(proposal: ProducerProposal): string {
  const { producers, rulesVersion, applicationVersion, code, force, expiresAt } = proposal;
  const engine = engineOf(proposal);
  return [
    table(["NAME", "KEY", "ADDRESS"], producers.map(entryCells)),
    rulesVersion !== undefined && `version ${rulesVersion} of the rules of the chain`,
    applicationVersion !== undefined && `version ${applicationVersion} of the application`,
    code !== undefined && `code ${code} of the application`,
    engine !== undefined && `the engine is ${engine}`,
    proposal.private !== undefined && `the chain is ${proposal.private ? "private" : "open"}`,
    proposal.clauses !== undefined &&
      `governance keys, limits, caps and barred nodes; all others end:\n${proposal.clauses}`,
    force === true && "forced: the change begins before all new producers can vote",
    expiresAt !== undefined && `expires at ${timeText(expiresAt)}`,
    "",
  ]
    .filter((line) => line !== false)
    .join("\n");
}
