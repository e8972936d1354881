/**
 * Diagnoses problems that would stop a node from starting or working, and suggests remedies. Connects only to addresses
 * from the node's settings and to the chain's producers.
 */
import { statSync } from "node:fs";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import type { Config, ConfigSources } from "../directory/config.ts";
import { awaitsGenesisCode, type NodeDirectory, readConfigAndGenesis } from "../directory/nodeDirectory.ts";
import { readUserPassphrase, type PassphraseSource } from "../directory/signing/passphrase.ts";
import { getSupportedVersions } from "../../chain/versions.ts";
import { openInstalledCode } from "../directory/findApplication.ts";
import { findLastingHalt } from "../directory/lastingHalt.ts";
import { checkPeerAddresses, checkListenAndAnnounced } from "./addressChecks.ts";
import { type Finding, toFinding } from "./finding.ts";
import { fetchLocalNodeStatus, tryPeerHandshakes, NO_TLS_REASON } from "./handshakes.ts";
import { readNodeKeyForDiagnosis } from "./nodeKeyCheck.ts";
import { listGaps } from "../../chain/history/heightRanges.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { computePortExposure } from "../node/health/portExposure.ts";
import { listAccessProblems, describeHistoryGap, toHaltProblem } from "../node/health/health.ts";
import { acquireLock, findLockHolder } from "../storage/lock.ts";
import { StorageError } from "../storage/types.ts";
import { checkClock, checkDisk, checkOpenFilesLimit } from "./machineChecks.ts";
import { resolveApplication } from "../../chain/execution/codeSelection.ts";
import { type ProducerSets, makeSingleSet } from "../../chain/producers/producerSets.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { checkTlsCertificate, checkTokensFile, findSettingConflicts } from "./settingsChecks.ts";

/** Yields the findings, check by check. @param sources settings that override config.toml */
export async function* diagnoseNode(
  dir: string,
  sources: ConfigSources = {},
  passphraseOf: PassphraseSource = readUserPassphrase,
): AsyncGenerator<Finding> {
  yield { check: "node", severity: "ok", message: `Node.js ${process.versions.node}` };
  const read = readConfigAndGenesis(dir, sources);
  if (!read.ok) return yield* checkUnreadableDirectory(dir, read.error.messages);
  const readKey = readNodeKeyForDiagnosis(dir, passphraseOf);
  if (!readKey.ok) return yield* checkUnreadableDirectory(dir, readKey.error.messages);
  const { config, loaded } = read.value;
  const { key, publicKey, finding } = readKey.value;
  if (finding !== undefined) yield finding;
  for (const message of loaded.warnings) yield { check: "settings", severity: "warning", message };
  const holder = checkDirectoryLock(dir);
  if (holder !== undefined) yield holder;
  const isRunning = holder?.severity === "notice";
  if (isRunning) yield* checkRunningNode(dir, config, publicKey);
  const chain = readStoredChainInfo(read.value, publicKey);
  if (chain.finding !== undefined) yield chain.finding;
  const { producers, time, hasRecord } = chain;
  const own = producers.find((each) => each.key === publicKey);
  if (!isRunning && chain.halt !== undefined) yield chain.halt;
  if (own !== undefined && !hasRecord) yield LOST_RECORD_FINDING;
  const contradictions = [...findSettingConflicts(config, producers.length), ...checkTokensFile(config)];
  if (contradictions.length > 0) yield* contradictions;
  else yield { check: "settings", severity: "ok", message: `${loaded.file} is consistent` };
  const isPrivate = getTermsInForce(chain.sets?.current ?? {}, read.value.genesis.terms).private;
  // Skip the access and block-gap checks for a running node, whose status already reports these problems.
  if (!isRunning)
    for (const each of listAccessProblems(computePortExposure(config, isPrivate))) yield toFinding("access", each);
  if (!isRunning) yield* chain.gaps ?? [];
  yield checkOpenFilesLimit(config);
  yield* checkTlsCertificate(config);
  yield* checkClock(time);
  yield* checkDisk(dir, config.snapshotEveryMs !== undefined);
  yield* checkListenAndAnnounced(config, own, isRunning);
  const first = toGenesis(read.value.genesis);
  const installed = openInstalledCode(read.value.genesis.application.name, config.applicationModule, dir);
  const application = resolveApplication(
    installed.application,
    chain.sets ?? makeSingleSet(first.configuration),
    first,
  );
  if (!application.ok && !awaitsGenesisCode(dir))
    yield { check: "application", severity: "critical", message: application.error };
  // Skip the peer checks without the public key, because the node's own address cannot be excluded.
  if (publicKey === undefined) return;
  const others = producers.filter((each) => each !== own).map(({ address }) => address);
  yield* checkPeerAddresses(config, others, async (addresses) =>
    key !== undefined && holder === undefined && (application.ok || awaitsGenesisCode(dir))
      ? tryPeerHandshakes(
          { ...read.value, key },
          getSupportedVersions(application.ok ? application.value : read.value.genesis.application),
          producers,
          addresses,
        )
      : undefined,
  );
}

async function* checkUnreadableDirectory(dir: string, messages: readonly string[]): AsyncGenerator<Finding> {
  for (const message of messages) yield { check: "directory", severity: "critical", message };
  if (statSync(dir, { throwIfNoEntry: false })?.isDirectory()) yield* checkDisk(dir);
}

/**
 * Yields every problem that the running node reports, so that the diagnosis is never more optimistic than its status.
 */
async function* checkRunningNode(dir: string, config: Config, publicKey: string | undefined): AsyncGenerator<Finding> {
  const http = { ...config.http, ...findLockHolder(dir)?.http };
  const status = await fetchLocalNodeStatus({ ...config, http }, publicKey);
  const { host, port } = http;
  if (status === NO_TLS_REASON) {
    const message = `the settings turn TLS on, but the running node serves plain HTTP at ${host}:${port}`;
    yield {
      check: "status",
      severity: "critical",
      message,
      action: "Restart the node. SIGHUP only renews a certificate.",
    };
    return;
  }
  if (typeof status === "string") {
    const message = `the node is running, but does not report its status at ${host}:${port}: ${status}`;
    const action = "Read its log. If it was started with flags such as --http, give this command the same flags.";
    yield { check: "status", severity: "critical", message, action };
    return;
  }
  const { problems, health } = status;
  for (const problem of problems) yield toFinding("status", problem);
  if (health.state === "healthy") yield { check: "status", severity: "ok", message: health.text };
}

const LOST_RECORD_FINDING: Finding = {
  check: "vote record",
  severity: "warning",
  message: "the vote record is lost or damaged, so this producer will follow without voting",
  action: 'See "A lost vote record" in recovery.md: cairn producers confirm-lost-record --help.',
};

/** Checks the directory's lock. Returns undefined if no process holds it, and it can be written. */
function checkDirectoryLock(dir: string): Finding | undefined {
  try {
    acquireLock(dir).release();
    return undefined;
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.code !== "LOCKED") return { check: "directory", severity: "critical", message: error.message };
    return { check: "directory", severity: "notice", message: "the node is running, so its port is not tested" };
  }
}

interface ChainFacts {
  /** The current producers; the genesis producers if the databases cannot be read. */
  readonly producers: readonly ProducerEntry[];
  /** Time of the newest irreversible block, ms. */
  readonly time: number;
  /** Whether the node's vote record is intact. */
  readonly hasRecord: boolean;
  /** Producer sets that vote on the next block; absent if the databases cannot be read. */
  readonly sets?: ProducerSets;
  readonly gaps?: readonly Finding[];
  /** Why the node halts as soon as it starts. */
  readonly halt?: Finding | undefined;
}

function readStoredChainInfo(
  { dir, genesis }: Pick<NodeDirectory, "dir" | "genesis">,
  publicKey: string | undefined,
): ChainFacts & { readonly finding?: Finding } {
  if (awaitsGenesisCode(dir)) {
    const message = "the node makes them at its first start, once a peer has sent the application's code";
    return {
      producers: genesis.producers,
      time: 0,
      hasRecord: true,
      finding: { check: "databases", severity: "notice", message },
    };
  }
  try {
    using chain = ChainDirectory.open(dir);
    const newest = chain.block("irreversible");
    const time = typeof newest === "object" ? newest.block.header.time : 0;
    // Report missing blocks only if an archive file holds older blocks. Pruning deletes the oldest files first, so it
    // cannot cause such a gap.
    const archived = chain.archived();
    const gap = listGaps(chain.firstHeight(), archived).findLast(({ from }) => from > 1);
    const producers = chain.listProducers();
    const halt = findLastingHalt(dir, {
      chainId: genesis.chainId,
      irreversibleHeight: typeof newest === "object" ? newest.block.header.height : 0,
      isProducer: producers.some(({ key }) => key === publicKey),
    });
    return {
      halt: halt && toFinding("databases", toHaltProblem(halt)),
      gaps: gap
        ? [
            toFinding(
              "databases",
              describeHistoryGap({ height: gap.to, firstHeight: gap.to + 1, archived }, "it has not copied them yet"),
            ),
          ]
        : [],
      producers,
      sets: chain.getNextProducerSets(),
      time,
      hasRecord: chain.readVoteRecord().verdict === "ok",
    };
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const finding = { check: "databases", severity: "critical", message: error.message } as const;
    return { producers: genesis.producers, time: 0, hasRecord: true, finding };
  }
}
