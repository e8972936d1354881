/** Draws the faults, workload, settings and storage of a run from its options, before any node starts. */
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import { CONSENSUS_DEFAULTS } from "../../../consensus/constants.ts";
import { SYNC_LIMITS } from "../../../consensus/sync/constants.ts";
import {
  DEFAULT_WORKLOAD,
  drawLargeTransactionSizes,
  drawScarceStorage,
  drawSyncLimits,
  drawWorkload,
  PROMPT_SNAPSHOTS,
} from "../faultProfiles.ts";
import {
  withShortExpiry,
  withScaledExpiry,
  withoutDataLoss,
  resolveFaultProfile,
  type SimulationOptions,
  TRANSACTION_BYTES,
} from "../simulationOptions.ts";
import { drawExecutionTimeModel } from "./application.ts";
import { SeededRandom } from "./seededRandom.ts";
import type { DrawnWorld } from "./runConfig.ts";

/** Range of the time between two snapshots, ms. */
const SNAPSHOTS_EVERY_MS = [500, 4_000] as const;

/** Range of the number of missing blocks at which a node syncs from a snapshot instead of fetching blocks. */
const JOIN_BLOCKS = [2, 40] as const;
/** Size of one snapshot chunk, bytes. It is small, so that even the snapshots of short runs have many chunks. */
const PART_BYTES = 500;

/** Draws the faults, workload, settings and storage of a run, with the run's main generator. */
export function drawRunConfig(options: SimulationOptions, random: SeededRandom): DrawnWorld {
  const { seed, producers, followers = 0, byzantine = 0, tested } = options;
  const { disputes = false, heavy = false, prunes = false, scarce = false } = options;
  const { workload: given = DEFAULT_WORKLOAD, syncLimits = SYNC_LIMITS } = options;

  const anyProfile = resolveFaultProfile(options.faults, random.split());
  const profile = disputes ? withoutDataLoss(anyProfile) : anyProfile;
  const workloadRandom = random.split();
  // An application under test generates all its transactions itself, so no large ones are added.
  const largeBytes =
    tested === undefined
      ? drawLargeTransactionSizes(
          SeededRandom.createNamedStream(seed, "large transactions"),
          profile,
          TRANSACTION_BYTES,
        )
      : [];
  const anyWorkload = given === "default" ? { ...drawWorkload(workloadRandom), largeBytes } : given;
  const workload = disputes ? withShortExpiry(anyWorkload) : anyWorkload;

  const snapshotRandom = SeededRandom.createNamedStream(seed, "snapshot periods");
  const everyMs = scarce || options.snapshots === true ? snapshotRandom.integer(...SNAPSHOTS_EVERY_MS) : undefined;
  const joinBlocks = snapshotRandom.integer(...JOIN_BLOCKS);
  const pruningRandom = SeededRandom.createNamedStream(seed, "kept blocks");
  // Pruning runs get short transaction lifetimes, unless Byzantine nodes could delay a transaction past its expiry.
  const expiresSoon = prunes !== false && byzantine === 0;
  const expiryMs = expiresSoon ? pruningRandom.integer(2_000, 8_000) : GENESIS_DEFAULTS.expiryAheadMs;
  const nodeCount = producers + followers;
  const scarcity = scarce
    ? drawScarceStorage(SeededRandom.createNamedStream(seed, "scarce storage"), nodeCount, byzantine > 0, workload)
    : undefined;
  const { expiryAheadMs = expiryMs, snapshotsEveryMs = options.snapshotsEveryMs ?? everyMs } = scarcity ?? {};

  const settings = { ...CONSENSUS_DEFAULTS, ...options.settings };
  return {
    profile,
    workload: withScaledExpiry(workload, expiryAheadMs),
    tested,
    past: tested === undefined ? options.past : undefined,
    executionUs:
      heavy === true
        ? drawExecutionTimeModel(SeededRandom.createNamedStream(seed, "execution time"))
        : heavy || undefined,
    hasCosts: options.costs === true,
    expiryAheadMs,
    settings,
    syncLimits:
      syncLimits === "default"
        ? drawSyncLimits(SeededRandom.createNamedStream(seed, "sync limits"), scarce || prunes !== false)
        : syncLimits,
    hasGossip: options.gossip === true,
    hasDocuments: options.documents === true && (tested ?? options.application) === undefined,
    floods: options.floods === true,
    maxPeers: options.maxPeers,
    scarcity,
    snapshotsEveryMs: everyMs && snapshotsEveryMs,
    joinBlocks: options.joinBlocks ?? joinBlocks,
    partBytes: options.partBytes ?? PART_BYTES,
    backsUp: options.backsUp ?? profile.restore.everyMs !== Infinity,
    getNodeConfig: (index) => ({
      settings: { ...settings, ...options.getNodeSettings?.(index) },
      storing: scarcity?.storing[index] ?? { ...PROMPT_SNAPSHOTS, ...options.getSnapshotTiming?.(index) },
      trusted: options.getTrustedBlock?.(index),
    }),
    snapshotRandom,
    workloadRandom,
    pruningRandom,
  };
}
