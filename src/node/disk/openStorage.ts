/** The first phase of node startup: opens the files in the node's directory, and restores the chain from them. */
import type { Application } from "../../../chain/execution/application.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import { type ProducerSets, getSetsAt, getProducerSetVersions } from "../../../chain/producers/producerSets.ts";
import { ISOLATION_RULES } from "../../../chain/versions.ts";
import { findCode } from "../../directory/codeFiles.ts";
import { openInstalledCode } from "../../directory/findApplication.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { KnownPeers } from "../../directory/knownPeers.ts";
import { BANNED_PEERS, OperatorBlocklist, REJECTED_BLOCKS } from "../../directory/operatorBlocklist.ts";
import { removeRestoredKeyMarker, wasKeyReplacedAfterRestore } from "../../directory/restoredNode.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import { StartError, type StartOptions } from "../startTypes.ts";
import { type DiskEvents, NodeDatabases } from "./nodeDatabases.ts";
import { describeRebuild, rebuildState } from "./rebuildState.ts";
import { type RestoredState, restoreFromDisk, findVoteRecordWarning } from "./restoreFromDisk.ts";
import { ok } from "../../../base/result.ts";
import { resolveApplication, getCodeHash } from "../../../chain/execution/codeSelection.ts";
import { applicationByName } from "../../runtime/loading/applicationByName.ts";
import { openNodeCodeSource } from "../../directory/codeSources.ts";
import { InstalledCode } from "../../directory/installedCode.ts";

export interface NodeStorage {
  readonly genesis: Genesis;
  readonly application: Application;
  /** The installed code; undefined for a built-in application. */
  readonly installed: InstalledCode | undefined;
  /** Blocks that the operator rejected. */
  readonly rejected: OperatorBlocklist;
  /** Peers that the operator has banned. */
  readonly off: OperatorBlocklist;
  readonly knownPeers: KnownPeers;
  /** The open databases. The caller closes them. */
  readonly databases: NodeDatabases;
  readonly restored: RestoredState;
}

/**
 * Opens the databases and restores the chain. Rejects with a StorageError, RestoreError or StartError, and leaves
 * nothing open then.
 */
export async function openStorage(options: StartOptions, events: DiskEvents, wasRunning = false): Promise<NodeStorage> {
  const { dir, config, log, onProgress = () => undefined } = options;
  onProgress("loads its application");
  const genesis = toGenesis(options.genesis);
  const { chainId } = genesis;
  const { application, installed } = resolveNodeApplication(options, genesis);
  const rejected = OperatorBlocklist.open(REJECTED_BLOCKS, dir);
  const off = OperatorBlocklist.open(BANNED_PEERS, dir);
  const knownPeers = await KnownPeers.open(dir, chainId, log);
  onProgress("makes state.db from a snapshot or the first state, if it is missing");
  await rebuildState(dir, genesis, application, log, (bytes) => onProgress(describeRebuild(bytes)));
  // Packed code without collections can get some by an upgrade.
  const collections = application.describe?.().collections ?? (installed && []);
  onProgress("opens its databases: replays the journal, converts older formats and checks them");
  const databases = await NodeDatabases.open({ dir, chainId, index: config.index.enabled, collections }, events, log);
  try {
    installed?.onLoad((each) => databases.derived.addCollections(each.describe?.().collections ?? []));
    await dropVoteRecordIfKeyChanged(databases, options);
    const restored = await restoreFromDisk(genesis, application, databases, log, {
      onProgress: (doing) => onProgress(doing, true),
      canStartWithoutCode: (next) => wasRunning || canFetchCode(dir, genesis, next, installed),
    });
    const { reader } = databases.chain;
    assertTrustedBlock(reader, options);
    const { record, oldest } = restored;
    const { engine = genesis.engine } = getSetsAt(oldest.producerSets, oldest.block.header.height + 1).current;
    const warning = findVoteRecordWarning(engine, reader.file, record ?? reader.readMeta().record.verdict);
    if (warning !== undefined) log.write(warning.level, "consensus", warning.message);
    return { genesis, application, installed, rejected, off, knownPeers, databases, restored };
  } catch (error) {
    await databases.close();
    throw error;
  }
}

/**
 * Whether the next block's code is missing and the rules version allows sandboxed code, which can be fetched from
 * peers.
 */
function canFetchCode(
  dir: string,
  genesis: Genesis,
  next: ProducerSets,
  installed: InstalledCode | undefined,
): boolean {
  const code = getCodeHash(next, genesis);
  if (code === undefined || installed?.has(code) === true) return false;
  return getProducerSetVersions(next, genesis.versions).rules >= ISOLATION_RULES && !findCode(dir, code);
}

/** Drops the vote record created when the directory was restored, if the node's key has changed since then [S12]. */
async function dropVoteRecordIfKeyChanged(databases: NodeDatabases, { dir, key, log }: StartOptions): Promise<void> {
  if (!wasKeyReplacedAfterRestore(dir, key.publicKey)) return;
  await databases.chain.dropVoteRecord();
  removeRestoredKeyMarker(dir);
  const what = `${dir} was restored with a new key, and has another key now`;
  log.write("error", "storage", `${what}. The node does not know the votes of this key, so it follows without voting`);
}

/**
 * Throws if the stored block at the trusted height is not the trusted block. The replica checks blocks that arrive
 * later.
 */
function assertTrustedBlock(chain: ChainReader, { config: { trustedBlock } }: StartOptions): void {
  const id = trustedBlock && chain.readIdAt(trustedBlock.height);
  if (id === undefined || id === trustedBlock?.id) return;
  const message = `block ${trustedBlock?.height} is ${id} here, and node.trustedBlock says ${trustedBlock?.id}`;
  throw new StartError("OTHER_CHAIN", `${message}: this node is not on the chain that you trust`);
}

function resolveNodeApplication(options: StartOptions, first: Genesis): Pick<NodeStorage, "application" | "installed"> {
  const { dir, config, application: given } = options;
  const { name } = options.genesis.application;
  const builtIn = applicationByName(name);
  if (builtIn !== undefined) return { application: given ?? builtIn, installed: undefined };
  if (given !== undefined && options.genesis.terms.code === undefined && options.withoutSandbox !== true) {
    const remedy =
      "leave it out, so that the node loads the setting application.module, or consent with withoutSandbox";
    throw new StartError("UNKNOWN_APPLICATION", `the option application would run without the sandbox; ${remedy}`);
  }
  const installed =
    given === undefined
      ? openInstalledCode(name, config.applicationModule, dir)
      : new InstalledCode(name, openNodeCodeSource(dir, undefined), () => ok(given));
  const { application } = installed;
  const ofGenesis = resolveApplication(application, { current: first.configuration }, first);
  if (!ofGenesis.ok) throw new StartError("UNKNOWN_APPLICATION", ofGenesis.error);
  installed.current = () => ofGenesis;
  return { application, installed };
}
