/** The subcommands of `cairn inspect`. Each validates its arguments before it opens the node's URL or directory. */
import { parseGenesis, readGenesisFile } from "../../directory/genesisFile.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { normalizeHex } from "../../system/displayText.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { StaleResponseTracker } from "../staleNodes.ts";
import { inspectBlock, inspectBlocks } from "./inspectBlocks.ts";
import { inspectExport } from "./inspectExport.ts";
import { checkFlags, type InspectFlags, type KeyFlags, type RangeFlags } from "./inspectFlags.ts";
import { inspectForks } from "./inspectForks.ts";
import { inspectLostBlocks } from "./inspectLostBlocks.ts";
import { inspectProof, type ProofKind } from "./inspectProof.ts";
import { inspectCertificates, inspectEvidence, inspectVotes } from "./inspectConsensusRecords.ts";
import { inspectHistory } from "./inspectState.ts";
import { inspectSummary } from "./inspectSummary.ts";
import { parseHexPrefix, inspectTransactions, inspectTx } from "./inspectTransactions.ts";
import { inspectVerify } from "./inspectVerify.ts";
import { openChainSource, explainDatabaseDamage } from "./openChainSource.ts";
import type { Flags } from "./commands.ts";

export function summaryCommand(where: string, flags: InspectFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectSummary(source, flags));
}

export function blocksCommand(where: string, flags: RangeFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectBlocks(source, flags));
}

export function blockCommand(where: string, given: string, flags: InspectFlags): Promise<ExitStatus> {
  const ref = ARGUMENT_PARSERS.block(given);
  return withChainSource(where, { ...flags, mode: "salvage" }, (source) => inspectBlock(source, ref, flags));
}

export function txCommand(where: string, given: string, flags: InspectFlags): Promise<ExitStatus> {
  const digits = ARGUMENT_PARSERS.tx(given);
  return withChainSource(where, flags, (source) => inspectTx(source, digits, flags));
}

export function transactionsCommand(where: string, flags: Flags["transactions"]): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectTransactions(source, flags));
}

export function historyCommand(where: string, key: string, flags: RangeFlags & KeyFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectHistory(source, key, flags), flags.collection !== undefined);
}

export function proofCommand(where: string, kind: ProofKind, given: string, flags: KeyFlags): Promise<ExitStatus> {
  const ref = ARGUMENT_PARSERS[kind](given);
  return withChainSource(where, flags, (source) => inspectProof(source, kind, ref, flags));
}

export function forksCommand(where: string, flags: InspectFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectForks(source, flags));
}

export function lostCommand(where: string, given: string | undefined, flags: InspectFlags): Promise<ExitStatus> {
  const digits = given === undefined ? undefined : parseHexPrefix(given, "a block's id");
  return withChainSource(where, flags, (source) => inspectLostBlocks(source, digits, flags));
}

export function certificatesCommand(where: string, flags: RangeFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectCertificates(source, flags));
}

export function votesCommand(where: string, flags: InspectFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectVotes(source, flags));
}

export function evidenceCommand(where: string, flags: InspectFlags): Promise<ExitStatus> {
  return withChainSource(where, flags, (source) => inspectEvidence(source, flags));
}

export function exportCommand(where: string, flags: Flags["exportBlocks"]): Promise<ExitStatus> {
  if (flags.json && flags.format === "protobuf")
    throw new CliError(EXIT.usage, "--json and --format protobuf: give one of them");
  const mode = /^\d+$/.test(flags.to ?? "") ? "salvage" : undefined;
  // Check whether the node lags behind only if the export has no fixed end height; otherwise lagging is harmless.
  const stale = mode === undefined ? new StaleResponseTracker() : undefined;
  const show = async (source: ChainSource): Promise<ExitStatus> => {
    const status = await inspectExport(source, flags);
    stale?.requireNoCutOffResponses("the export");
    return status;
  };
  return withChainSource(where, { ...flags, mode }, show, false, stale?.onStale);
}

export function verifyCommand(where: string, flags: Flags["verify"]): Promise<ExitStatus> {
  checkFlags(where, flags, true);
  return inspectVerify(where, flags).catch((error: unknown) => Promise.reject(explainDatabaseDamage(error, where)));
}

/** Parsers for an argument that identifies a block, a transaction or a key. They throw a usage error. */
const ARGUMENT_PARSERS: Readonly<Record<ProofKind, (given: string) => string>> = {
  block(given) {
    const ref = normalizeHex(given);
    if (/^(?:head|irreversible|\d{1,15}|[0-9a-f]{8,64})$/.test(ref)) return ref;
    throw new CliError(
      EXIT.usage,
      `${ref} is not a REF: a height, an id or at least 8 digits of one, head or irreversible`,
    );
  },
  tx: (given) => parseHexPrefix(given, "a transaction's id"),
  key: (given) => given,
};

/**
 * Opens a node or its directory, runs `show` on it, and closes it.
 * @param executes whether `show` re-executes the chain
 */
async function withChainSource(
  where: string,
  flags: InspectFlags & { readonly mode?: "salvage" | undefined },
  show: (source: ChainSource) => Promise<ExitStatus>,
  executes = false,
  onStale?: StaleResponseTracker["onStale"],
): Promise<ExitStatus> {
  checkFlags(where, flags, executes);
  let source: ChainSource | undefined;
  try {
    source = await openChainSource(where, flags, onStale);
    if (flags.genesis !== undefined) await requireChainMatchesGenesis(source, flags.genesis);
    return await show(source);
  } catch (error) {
    throw explainDatabaseDamage(error, where);
  } finally {
    source?.close();
  }
}

/** Throws a CliError if the node's chain id differs from that of the genesis file. */
async function requireChainMatchesGenesis(source: ChainSource, file: string): Promise<void> {
  const { chainId } = orThrow(readGenesisFile(file));
  const own = parseGenesis(await source.getGenesisJson());
  if (!own.ok) throw new CliError(EXIT.no, `the node's genesis is wrong: ${own.error.message}`);
  if (own.value.chainId !== chainId)
    throw new CliError(
      EXIT.no,
      `the node belongs to chain ${own.value.chainId}, but ${file} is the genesis of ${chainId}`,
    );
}
