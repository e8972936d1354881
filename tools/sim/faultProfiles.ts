/**
 * Fault profiles: which faults occur in a simulation run, and how often. `drawFaultProfile` draws one of many kinds, so a
 * seed sweep has runs with a single kind of fault and runs with all kinds at once. Some bugs show only when no other
 * fault interferes.
 */
import type { EngineName } from "../../chain/genesis.ts";
import type { ConsensusSettings } from "../../consensus/constants.ts";
import { SYNC_LIMITS, type SyncLimits } from "../../consensus/sync/constants.ts";
import { SeededRandom } from "./world/seededRandom.ts";
import type { Damage } from "./world/diskDamage.ts";

/**
 * Rates of all injected faults. Times are in milliseconds and probabilities in [0, 1]. Mean intervals are for the whole
 * network, and Infinity means never.
 */
export interface FaultProfile {
  readonly name: string;
  readonly latency: {
    /** Range from which each pair of nodes draws its one-way latency. */
    readonly lowMs: number;
    readonly highMs: number;
    /** Largest additional delay of a message, as a share of the latency. */
    readonly jitter: number;
    /** Probability that a message takes up to `tailMs` longer. */
    readonly tailChance: number;
    readonly tailMs: number;
    /** Largest ratio between the latencies of the two directions of a link. */
    readonly asymmetry?: number;
  };
  /** Bandwidth of a link in one direction for blocks and transactions, bytes per millisecond. Infinity: no limit. */
  readonly bytesPerMs: number;
  /**
   * If true, a link's block and bulk data channels share `bytesPerMs` in order of sending. Otherwise each gets the full
   * bandwidth.
   */
  readonly lanesShareLine?: boolean;
  /** Share of messages that are corrupted in transit. The link detects the corruption and disconnects. */
  readonly corruption: number;
  /** Fractions of the consensus messages (the "urgent" channel) that are lost, duplicated and reordered. */
  readonly urgent: {
    readonly loss: number;
    readonly duplicate: number;
    readonly reorder: number;
    /** Typical delay of a message that arrives out of order. */
    readonly lateMs: number;
  };
  readonly disk: { readonly typicalMs: number; readonly capMs: number };
  /** Clock faults: offset, drift and jumps. `yearAhead` is the share of jumps that go one year ahead. */
  readonly clock: {
    readonly offsetMs: number;
    readonly driftPpm: number;
    readonly jumpEveryMs: number;
    readonly jumpMs: number;
    readonly yearAhead: number;
  };
  readonly crash: {
    readonly everyMs: number;
    readonly downMs: number;
    /** Share of crashes in the middle of a step, between two of its effects. */
    readonly midStep: number;
    /** Share of crashes in which the machine dies as well. Peers notice these only by their pings. */
    readonly silent: number;
    /** Share of crashes before which the node is cut off from all others, and runs on alone for a moment. */
    readonly afterIsolation: number;
  };
  /** Crashes of all nodes at once. */
  readonly blackout: { readonly everyMs: number; readonly downMs: number };
  readonly partition: { readonly everyMs: number; readonly durationMs: number };
  /**
   * Link failures that both ends detect immediately. `wholeNode` is the fraction of cases in which all links of a node
   * break.
   */
  readonly linkBreak: { readonly everyMs: number; readonly wholeNode: number };
  /**
   * Periods in which a node receives consensus messages but no blocks or transactions, so it sees references to blocks
   * that it lacks.
   */
  readonly clog: { readonly everyMs: number; readonly durationMs: number };
  readonly pause: { readonly everyMs: number; readonly durationMs: number };
  /** Migrations of a virtual machine to another host, during which its monotonic clock stands still. */
  readonly migration: { readonly everyMs: number; readonly durationMs: number };
  /**
   * Periods in which a second process runs with a fault-prone producer's key, under BFT only. The producer then counts
   * as Byzantine.
   */
  readonly secondProcess: { readonly everyMs: number; readonly durationMs: number };
  /** Operator actions, see `OPERATOR_ACTIONS`. `durationMs` is the time until the operator undoes an action. */
  readonly operators?: { readonly everyMs: number; readonly durationMs: number };
  /** Times in which a node is overloaded, and every step takes `stepMs`. */
  readonly slow: { readonly everyMs: number; readonly durationMs: number; readonly stepMs: number };
  readonly diskFull: { readonly everyMs: number; readonly durationMs: number };
  /** Times in which a node cannot read its irreversible blocks. */
  readonly readErrors: { readonly everyMs: number; readonly durationMs: number };
  /**
   * Shares of crashes after which the disk has lost something, see `Damage`. Only followers and a minority of the
   * producers lose anything.
   */
  readonly damage: {
    readonly block: number;
    readonly record: number;
    readonly disk: number;
    readonly journal?: number;
  };
  /**
   * Restarts of a follower or a fault-prone producer from a backup, after some seconds of downtime. The node could vote
   * twice unless its peers remember its votes, so by default no other node crashes, and elections end before the node
   * is back.
   * - `damages`: the kinds of disk damage with which the node restarts; default: a backup.
   * - `amidFaults`: other nodes may crash meanwhile. The producer then counts as Byzantine, so this needs BFT.
   */
  readonly restore: {
    readonly everyMs: number;
    readonly damages?: readonly Damage[];
    readonly amidFaults?: boolean;
  };
  /** Whether the last follower answers block range requests with forged blocks. */
  readonly lies: boolean;
  /** Share of the last follower's messages that are cut short, changed or random. */
  readonly garbled: number;
  /** Share of the acks of a failing producer that have a wrong signature (Raft and VSR). */
  readonly missigned: number;
  /**
   * Probability that two nodes dial each other at once, so that one or both briefly use a duplicate connection that
   * then closes.
   */
  readonly mutualConnects: number;
  /** Probability that some faulty nodes stay broken after the fault phase ends. */
  readonly brokenForGood: number;
  /** Shortest ping timeout, after which a blocked link is detected. Detection may take up to three times as long. */
  readonly pingTimeoutMs: number;
  readonly redialMs: number;
  /**
   * Largest batch of signatures that is verified synchronously, as in a real node. Larger batches take virtual time.
   */
  readonly checkedOnTheSpot: number;
}

export interface WorkloadProfile {
  readonly transactionsPerSecond: number;
  /** Number of transactions in an occasional burst. */
  readonly burst: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly shortestExpiryMs: number;
  readonly longestExpiryMs: number;
  /** Lifetime of a proposal. By default it is a few seconds. */
  readonly proposalExpiryMs?: number;
  /** Probability that the last transaction is submitted again to another node, as by a client that retries. */
  readonly retry: number;
  /** Time without new transactions before the faults end. */
  readonly quietMs: number;
  /** Time for which the workload continues after the faults have ended. */
  readonly afterHealMs: number;
  /** Sizes of the large transactions that are mixed into the workload, in order of submission, bytes. Default: none. */
  readonly largeBytes?: readonly number[];
}

export const NO_FAULTS: FaultProfile = {
  name: "none",
  latency: { lowMs: 0.1, highMs: 1, jitter: 0.2, tailChance: 0, tailMs: 0 },
  bytesPerMs: Infinity,
  corruption: 0,
  urgent: { loss: 0, duplicate: 0, reorder: 0, lateMs: 0 },
  disk: { typicalMs: 0.5, capMs: 5 },
  clock: { offsetMs: 0, driftPpm: 0, jumpEveryMs: Infinity, jumpMs: 0, yearAhead: 0 },
  crash: { everyMs: Infinity, downMs: 0, midStep: 0, silent: 0, afterIsolation: 0 },
  blackout: { everyMs: Infinity, downMs: 0 },
  partition: { everyMs: Infinity, durationMs: 0 },
  linkBreak: { everyMs: Infinity, wholeNode: 0 },
  clog: { everyMs: Infinity, durationMs: 0 },
  pause: { everyMs: Infinity, durationMs: 0 },
  migration: { everyMs: Infinity, durationMs: 0 },
  secondProcess: { everyMs: Infinity, durationMs: 0 },
  slow: { everyMs: Infinity, durationMs: 0, stepMs: 0 },
  diskFull: { everyMs: Infinity, durationMs: 0 },
  readErrors: { everyMs: Infinity, durationMs: 0 },
  damage: { block: 0, record: 0, disk: 0 },
  restore: { everyMs: Infinity },
  lies: false,
  garbled: 0,
  missigned: 0,
  mutualConnects: 0,
  brokenForGood: 0,
  pingTimeoutMs: 2_000,
  redialMs: 250,
  checkedOnTheSpot: 4,
};

export const DEFAULT_WORKLOAD: WorkloadProfile = {
  transactionsPerSecond: 10,
  burst: 0,
  keys: 40,
  valueBytes: 16,
  shortestExpiryMs: 5_000,
  longestExpiryMs: 60_000,
  retry: 0,
  quietMs: 0,
  afterHealMs: 0,
};

export const NO_WORKLOAD: WorkloadProfile = { ...DEFAULT_WORKLOAD, transactionsPerSecond: 0 };

type DrawProfile = (random: SeededRandom) => Partial<FaultProfile>;

/** The fault profiles from which `--faults default` draws. `wild` combines most kinds of faults. */
const KINDS: Record<string, DrawProfile> = {
  lossy: (random) => ({ urgent: drawUrgentLaneFaults(random, 0.5) }),
  crashing: (random) => ({ crash: drawCrashProfile(random), disk: drawDiskLatency(random) }),
  blackouts: (random) => ({
    blackout: { everyMs: random.between(2_000, 8_000), downMs: random.between(100, 2_000) },
    disk: drawDiskLatency(random),
  }),
  partitions: (random) => ({ partition: drawPartitionProfile(random), pingTimeoutMs: random.between(300, 4_000) }),
  flapping: (random) => ({
    linkBreak: { everyMs: random.between(100, 1_500), wholeNode: 0.3 },
    redialMs: random.between(20, 400),
  }),
  pausing: (random) => ({ pause: drawPauseProfile(random), clock: drawClockSkewProfile(random) }),
  /** Causes constant leader changes, diverging heads and late messages from old views, to expose election bugs. */
  churning: (random) => ({
    crash: { ...drawCrashProfile(random), everyMs: random.between(300, 1_200), downMs: random.between(20, 600) },
    partition: { everyMs: random.between(400, 1_500), durationMs: random.between(300, 1_500) },
    linkBreak: { everyMs: random.between(300, 1_500), wholeNode: 0.7 },
    clog: { everyMs: random.between(300, 1_000), durationMs: random.between(300, 1_500) },
    urgent: { ...drawUrgentLaneFaults(random, 0.2), lateMs: random.between(20, 500) },
    disk: drawDiskLatency(random),
    latency: { lowMs: 1, highMs: 40, jitter: 1, tailChance: 0.05, tailMs: 600, asymmetry: 1 },
    pingTimeoutMs: random.between(200, 1_000),
    redialMs: random.between(20, 200),
  }),
  wild: (random) => ({
    urgent: drawUrgentLaneFaults(random, 0.2),
    crash: drawCrashProfile(random),
    disk: drawDiskLatency(random),
    partition: drawPartitionProfile(random),
    linkBreak: { everyMs: random.between(500, 5_000), wholeNode: 0.3 },
    clog: { everyMs: random.between(2_000, 8_000), durationMs: random.between(200, 3_000) },
    pause: drawPauseProfile(random),
    clock: drawClockSkewProfile(random),
    damage: {
      block: random.chance(0.5) ? 0.3 : 0,
      record: random.chance(0.2) ? 0.1 : 0,
      disk: random.chance(0.2) ? 0.1 : 0,
    },
    slow: { everyMs: random.between(2_000, 10_000), durationMs: 1_000, stepMs: random.between(0.5, 10) },
    corruption: random.chance(0.5) ? random.between(0, 0.002) : 0,
    bytesPerMs: random.chance(0.3) ? random.between(20, 2_000) : Infinity,
    latency: {
      lowMs: 0.2,
      highMs: random.between(1, 60),
      jitter: 1,
      tailChance: 0.02,
      tailMs: random.between(50, 800),
      asymmetry: random.between(1, 10),
    },
    pingTimeoutMs: random.between(300, 4_000),
    redialMs: random.between(50, 1_000),
  }),
  rotting: (random) => ({
    crash: { ...drawCrashProfile(random), everyMs: random.between(300, 1_500), downMs: random.between(20, 1_500) },
    clog: { everyMs: random.between(300, 1_000), durationMs: random.between(300, 1_500) },
    latency: { lowMs: 1, highMs: 30, jitter: 1, tailChance: 0.02, tailMs: 200, asymmetry: 1 },
    disk: drawDiskLatency(random),
    damage: { block: 0.9, record: 0, disk: 0 },
    readErrors: drawReadErrors(random),
  }),
  /** Processes are overloaded, disks are slow and full, and links have low bandwidth and corrupt messages. */
  overloaded: (random) => ({
    slow: {
      everyMs: random.between(500, 4_000),
      durationMs: random.between(200, 3_000),
      stepMs: random.between(0.5, 20),
    },
    diskFull: { everyMs: random.between(2_000, 10_000), durationMs: random.between(100, 6_000) },
    disk: drawDiskLatency(random),
    bytesPerMs: random.between(20, 2_000),
    corruption: random.between(0, 0.005),
    redialMs: random.between(20, 400),
    readErrors: drawReadErrors(random),
  }),
  /** Disks of followers and of a minority of the producers lose data. */
  forgetful: (random) => ({
    crash: { ...drawCrashProfile(random), everyMs: random.between(500, 3_000) },
    damage: { block: random.between(0, 0.5), record: random.between(0, 0.5), disk: random.between(0, 0.7) },
    disk: drawDiskLatency(random),
  }),
  /** Clocks jump, and one of them is a year ahead. */
  jumping: (random) => ({
    clock: {
      ...drawClockSkewProfile(random),
      jumpEveryMs: random.between(500, 5_000),
      jumpMs: 3_000,
      yearAhead: random.between(0, 0.5),
    },
    pause: drawPauseProfile(random),
  }),
  /** Nodes often fall behind, and one of the peers that they sync from serves forged blocks. */
  lying: (random) => ({
    lies: true,
    crash: { ...drawCrashProfile(random), everyMs: random.between(800, 3_000), downMs: random.between(500, 4_000) },
    clog: { everyMs: random.between(1_000, 4_000), durationMs: random.between(300, 2_000) },
    linkBreak: { everyMs: random.between(1_000, 5_000), wholeNode: 0.5 },
    disk: drawDiskLatency(random),
    pingTimeoutMs: random.between(300, 2_000),
    redialMs: random.between(20, 400),
  }),
};

/** The properties of a run that determine the weight of each fault profile. */
interface Setup {
  readonly engine: EngineName;
  readonly isMesh: boolean;
  /** Whether the chain starts with the newest version of the block validity rules. */
  readonly isNewest: boolean;
}

/** Weight of each profile in `KINDS` when a seed sweep picks a fault profile at random. */
const DEFAULT_WEIGHT = 4;

/**
 * Fault profiles that only seed sweeps pick at random, because their weight depends on the run's engine, topology or
 * rules.
 */
const EXTRA_KINDS: Record<string, { readonly getWeight: (setup: Setup) => number; readonly draw: DrawProfile }> = {
  restored: {
    getWeight: () => 5,
    draw: (random) => ({
      restore: { everyMs: random.between(5_000, 10_000) },
      pingTimeoutMs: random.between(300, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  confirmed: {
    getWeight: ({ engine }) => (engine === "bft" ? 5 : 0),
    draw: (random) => ({
      restore: { everyMs: random.between(5_000, 10_000), damages: ["confirmed"] },
      pingTimeoutMs: random.between(300, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  /**
   * Producers lose their vote records and operators force them to rejoin ("confirmed"), amid crashes and partitions.
   * The peer that remembers a lost vote may then be unreachable.
   */
  confirming: {
    getWeight: ({ engine }) => (engine === "raft" ? 3 : 0),
    draw: (random) => ({
      restore: { everyMs: random.between(1_500, 5_000), damages: ["confirmed"] },
      crash: { ...drawCrashProfile(random), everyMs: random.between(500, 3_000), downMs: random.between(100, 2_000) },
      partition: { everyMs: random.between(400, 2_000), durationMs: random.between(500, 4_000) },
      urgent: drawUrgentLaneFaults(random, 0.6),
      pingTimeoutMs: random.between(200, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** Like `confirming`, but whole disks are lost too, and the new data directory contains only the genesis. */
  replacing: {
    getWeight: () => 6,
    draw: (random) => ({
      restore: { everyMs: random.between(1_500, 5_000), damages: ["replaced", "replaced", "confirmed"] },
      crash: { ...drawCrashProfile(random), everyMs: random.between(1_000, 4_000), downMs: random.between(100, 2_000) },
      partition: { everyMs: random.between(1_000, 4_000), durationMs: random.between(500, 4_000) },
      pingTimeoutMs: random.between(200, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** The disk of one producer or follower returns an old vote record. */
  outdated: {
    getWeight: () => 2,
    draw: (random) => ({
      restore: { everyMs: random.between(5_000, 10_000), damages: ["oldRecord"] },
      urgent: drawUrgentLaneFaults(random, 0.2),
      pingTimeoutMs: random.between(300, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** Nodes restart from backups and old vote records while others crash and are cut off. */
  restoring: {
    // Under BFT, require a full mesh: the restored producer counts as Byzantine and is stopped in the end, so no other
    // node may depend on its links.
    getWeight: ({ engine, isMesh }) => (engine !== "bft" || isMesh ? 2 : 0),
    draw: (random) => ({
      restore: { everyMs: random.between(1_500, 5_000), damages: ["backup", "oldRecord"], amidFaults: true },
      crash: { ...drawCrashProfile(random), everyMs: random.between(500, 3_000), downMs: random.between(100, 2_000) },
      partition: { everyMs: random.between(400, 2_000), durationMs: random.between(500, 4_000) },
      pingTimeoutMs: random.between(200, 1_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** Nodes restart with chain.db and without its journal. */
  separated: {
    getWeight: () => 2,
    draw: (random) => ({
      crash: { ...drawCrashProfile(random), everyMs: random.between(500, 3_000), downMs: random.between(20, 2_000) },
      damage: { block: 0, record: 0, disk: 0, journal: random.between(0.2, 0.8) },
      partition: drawPartitionProfile(random),
      disk: drawDiskLatency(random),
      pingTimeoutMs: random.between(300, 2_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** A second process is started from a copy of a producer's directory, again and again (BFT). */
  doubled: {
    getWeight: ({ engine, isMesh }) => (engine === "bft" && isMesh ? 2 : 0),
    draw: (random) => ({
      secondProcess: { everyMs: random.between(500, 5_000), durationMs: random.between(500, 5_000) },
      crash: { ...drawCrashProfile(random), everyMs: random.between(2_000, 10_000) },
      urgent: drawUrgentLaneFaults(random, 0.2),
      pingTimeoutMs: random.between(200, 1_000),
      redialMs: random.between(20, 200),
    }),
  },
  /** Virtual machines move to other hosts, leaders first, and the other nodes elect new leaders meanwhile. */
  migrating: {
    getWeight: ({ engine }) => (engine === "raft" ? 3 : 0),
    draw: (random) => ({
      migration: { everyMs: random.between(1_000, 4_000), durationMs: random.between(300, 3_000) },
      partition: drawPartitionProfile(random),
      pingTimeoutMs: random.between(300, 4_000),
    }),
  },
  /** Operators stop and upgrade nodes, transfer leadership and reject blocks, amid crashes and partitions. */
  operated: {
    // Prefer this profile for chains that start with an older rules version, because only those can be upgraded.
    getWeight: ({ isNewest }) => (isNewest ? 5 : 30),
    draw: (random) => ({
      operators: { everyMs: random.between(200, 2_000), durationMs: random.between(100, 3_000) },
      crash: drawCrashProfile(random),
      partition: drawPartitionProfile(random),
      disk: drawDiskLatency(random),
      pingTimeoutMs: random.between(200, 2_000),
      redialMs: random.between(20, 400),
    }),
  },
  /** Links break and reconnect often, and both sides dial at once. */
  dialing: {
    getWeight: () => 5,
    draw: (random) => ({
      mutualConnects: random.between(0.3, 1),
      linkBreak: { everyMs: random.between(100, 1_000), wholeNode: 0.5 },
      crash: { ...drawCrashProfile(random), everyMs: random.between(1_500, 6_000) },
      redialMs: random.between(20, 200),
    }),
  },
  /** Disk writes take longer than an election timeout, and leaders crash meanwhile. */
  sluggish: {
    getWeight: () => 0,
    draw: (random) => ({
      disk: { typicalMs: random.between(200, 2_000), capMs: 2_500 },
      crash: { ...drawCrashProfile(random), everyMs: random.between(5_000, 15_000) },
    }),
  },
  /** A follower sends a garbled frame now and then. */
  garbling: {
    getWeight: ({ engine }) => (engine === "bft" ? 0 : 5),
    draw: (random) => ({
      garbled: random.between(0.01, 0.2),
      linkBreak: { everyMs: random.between(1_000, 5_000), wholeNode: 0.5 },
      clog: { everyMs: random.between(1_000, 4_000), durationMs: random.between(300, 2_000) },
      redialMs: random.between(20, 200),
    }),
  },
  /** A producer signs some of its acks wrongly, while others crash and are cut off (Raft and VSR). */
  missigned: {
    getWeight: ({ engine }) => (engine === "bft" ? 0 : 5),
    draw: (random) => ({
      missigned: random.between(0.1, 1),
      crash: drawCrashProfile(random),
      partition: drawPartitionProfile(random),
      redialMs: random.between(20, 400),
    }),
  },
};

const DEFAULT_NAMES: readonly string[] = Object.keys(KINDS);
export const PROFILE_NAMES: readonly string[] = [...DEFAULT_NAMES, ...Object.keys(EXTRA_KINDS)];

/** Picks the name of the fault profile for one run of a seed sweep, at random by weight. */
export function drawProfileName(seed: number, setup: Setup): string {
  return SeededRandom.createNamedStream(seed, "faults").pickWeighted(
    PROFILE_NAMES,
    (name) => EXTRA_KINDS[name]?.getWeight(setup) ?? DEFAULT_WEIGHT,
  );
}

/**
 * Generates a fault profile with random rates.
 * @param kind one of {@link PROFILE_NAMES}; undefined picks one of `KINDS` at random
 */
export function drawFaultProfile(random: SeededRandom, kind?: string): FaultProfile {
  const name = kind ?? random.pick(DEFAULT_NAMES);
  const draw = KINDS[name] ?? EXTRA_KINDS[name]?.draw;
  if (draw === undefined) throw new RangeError(`no fault profile ${name}; there are ${PROFILE_NAMES.join(", ")}`);
  const highMs = random.between(0.5, 20);
  const latency = {
    lowMs: 0.1,
    highMs,
    jitter: random.between(0, 1),
    tailChance: 0.005,
    tailMs: random.between(10, 200),
    asymmetry: random.chance(0.3) ? random.between(1, 8) : 1,
  };
  const disk = { typicalMs: random.between(0.2, 3), capMs: 50 };
  return {
    ...NO_FAULTS,
    latency,
    disk,
    checkedOnTheSpot: random.chance(0.5) ? 4 : 0,
    brokenForGood: 0.4,
    ...draw(random),
    name,
  };
}

export function drawWorkload(random: SeededRandom): WorkloadProfile {
  return {
    transactionsPerSecond: random.chance(0.2) ? random.between(20, 60) : random.between(2, 20),
    burst: random.chance(0.1) ? 900 : 0,
    keys: random.integer(1, 60),
    valueBytes: random.integer(0, 40),
    shortestExpiryMs: random.chance(0.4) ? 1 : 5_000,
    // Some expiries exceed the limit in the genesis, so a node's clock decides whether it rejects the transaction.
    longestExpiryMs: random.chance(0.2) ? 61_500 : random.chance(0.1) ? 5_050 : random.between(6_000, 60_000),
    retry: random.chance(0.5) ? 0.2 : 0,
    quietMs: random.chance(0.5) ? random.between(0, 1_500) : 0,
    afterHealMs: random.chance(0.5) ? 2_000 : 0,
  };
}

/** Share of the runs with large transactions. Each large transaction slows a run by some tenths of a second. */
const LARGE_SHARE = 0.15;
/** Longest time that the transfer of a large transaction may occupy a link, ms. */
const LARGE_TRANSFER_MAX_MS = 200;

/** Draws the sizes of a run's large transactions, up to `mostBytes`. */
export function drawLargeTransactionSizes(
  random: SeededRandom,
  { bytesPerMs }: FaultProfile,
  mostBytes: number,
): number[] {
  const most = Math.min(mostBytes, Math.floor(LARGE_TRANSFER_MAX_MS * bytesPerMs));
  const count = random.chance(LARGE_SHARE) ? random.integer(1, 3) : 0;
  return Array.from({ length: count }, () => (random.chance(0.25) ? most : random.integer(0, most)));
}

/**
 * Draws the block sync limits. In half of the runs they are so small that even a slightly lagging node fetches block
 * ranges.
 * @param areSmall forces small limits, for runs with pruning: a pruning node retains at least twice `farBehindBlocks`
 * blocks
 */
export function drawSyncLimits(random: SeededRandom, areSmall: boolean): SyncLimits {
  if (random.chance(0.5) && !areSmall) return SYNC_LIMITS;
  return {
    farBehindBlocks: random.integer(2, 24),
    rangeBlocks: random.integer(1, 8),
    rangeBytes: random.integer(100, 4_000),
    pullRanges: random.integer(2, 6),
    proofSteps: random.integer(1, 3),
  };
}

/**
 * Draws consensus settings. More than half of the BFT runs get short leader tenures, in blocks or in time, so that
 * leadership rotates during the run. Half of all runs do not batch, so that their few transactions make long forks.
 */
export function drawConsensusSettings({
  seed,
  engine,
}: {
  seed: number;
  engine?: EngineName;
}): Partial<ConsensusSettings> {
  const random = SeededRandom.createNamedStream(seed, "settings");
  const batching = SeededRandom.createNamedStream(seed, "batching").chance(0.5) ? { batchDelayMs: 0 } : {};
  if (engine !== "bft") return batching;
  const blocks = random.chance(0.5) ? { tenureBlocks: random.integer(2, 40) } : {};
  return { ...batching, ...blocks, ...(random.chance(0.2) && { tenureMs: random.integer(200, 4_000) }) };
}

function drawUrgentLaneFaults(random: SeededRandom, most: number): FaultProfile["urgent"] {
  return {
    loss: random.between(0, most),
    duplicate: random.between(0, most),
    reorder: random.between(0, most),
    lateMs: random.between(5, 50),
  };
}

function drawDiskLatency(random: SeededRandom): FaultProfile["disk"] {
  return random.chance(0.3)
    ? { typicalMs: random.between(10, 80), capMs: 800 }
    : { typicalMs: random.between(0.2, 10), capMs: 200 };
}

function drawCrashProfile(random: SeededRandom): FaultProfile["crash"] {
  return {
    everyMs: random.between(800, 6_000),
    downMs: random.between(50, 4_000),
    midStep: 0.5,
    silent: random.between(0, 0.5),
    afterIsolation: random.between(0, 0.5),
  };
}

function drawReadErrors(random: SeededRandom): FaultProfile["readErrors"] {
  return { everyMs: random.between(500, 5_000), durationMs: random.between(50, 3_000) };
}

function drawPartitionProfile(random: SeededRandom): FaultProfile["partition"] {
  return { everyMs: random.between(1_000, 6_000), durationMs: random.between(300, 5_000) };
}

function drawPauseProfile(random: SeededRandom): FaultProfile["pause"] {
  return { everyMs: random.between(800, 4_000), durationMs: random.between(50, 2_500) };
}

function drawClockSkewProfile(random: SeededRandom): FaultProfile["clock"] {
  return { ...NO_FAULTS.clock, offsetMs: random.between(0, 400), driftPpm: random.between(0, 300) };
}

// Scarce storage: runs in which every node may prune blocks. Nodes differ in what they prune, how often they take
// snapshots, and how long a snapshot takes. Some limits are so low that runs reach them. These settings come from a
// separate random generator, so a seed gives the same faults with and without them.

/** How often a node makes snapshots, and how long that takes. */
export interface SnapshotTiming {
  /** Number of the chain's snapshot intervals between two snapshots of the node. Infinity: it takes none. */
  readonly everyPeriods: number;
  /** Time to write a snapshot, or to build databases from one, in snapshot intervals. 0 means a few ms. */
  readonly takesPeriods: number;
  /** Fractions of the snapshots whose worker thread crashes (`dies`), or hangs until the process ends (`hangs`). */
  readonly dies: number;
  readonly hangs: number;
}

export const PROMPT_SNAPSHOTS: SnapshotTiming = { everyPeriods: 1, takesPeriods: 0, dies: 0, hangs: 0 };

export interface ScarceStorage {
  readonly expiryAheadMs: number;
  readonly duplicateWindowCount: number;
  readonly snapshotsEveryMs: number;
  readonly keepBlocks: readonly (number | undefined)[];
  readonly storing: readonly SnapshotTiming[];
  /** Amount by which all clocks are ahead when the chain starts, ms. They are corrected two seconds later. */
  readonly clocksAheadMs: number;
  /**
   * Whether one faulty node is down from early on until the faults end, while the others prune blocks that it lacks.
   */
  readonly isOneAway: boolean;
}

/**
 * Transaction lifetime in runs with Byzantine producers, ms. It is longer because these producers may delay
 * transactions.
 */
const EXPIRY_WITH_BYZANTINE_MS = 24_000;
/** Largest number of transactions per second that a run submits besides its workload. */
const EXTRA_TRANSACTIONS_PER_S = 7;
const AHEAD_MS = 120_000;
/** Longest time to write a snapshot, ms. The write has to end within the run. */
const SNAPSHOT_WRITE_MAX_MS = 15_000;

export function drawScarceStorage(
  random: SeededRandom,
  nodes: number,
  hasByzantine: boolean,
  workload: WorkloadProfile,
): ScarceStorage {
  const expiryAheadMs = hasByzantine ? EXPIRY_WITH_BYZANTINE_MS : random.integer(2_000, 8_000);
  // Choose the snapshot interval relative to the transaction lifetime, up to a real node's default ratio of ten.
  const snapshotsEveryMs = Math.ceil(expiryAheadMs * random.pick([0.1, 0.3, 1, 10]));
  const perSecond = workload.transactionsPerSecond + EXTRA_TRANSACTIONS_PER_S;
  return {
    expiryAheadMs,
    // Size the duplicate detection window tightly: about twice the transactions submitted during one transaction
    // lifetime.
    duplicateWindowCount: 60 + Math.ceil((2 * perSecond * expiryAheadMs) / 1_000) + 2 * workload.burst,
    snapshotsEveryMs,
    keepBlocks: Array.from({ length: nodes }, () => (random.chance(0.9) ? random.integer(1, 40) : undefined)),
    storing: Array.from({ length: nodes }, () => drawSnapshotTiming(random, SNAPSHOT_WRITE_MAX_MS / snapshotsEveryMs)),
    clocksAheadMs: random.chance(0.2) ? AHEAD_MS : 0,
    isOneAway: random.chance(0.7),
  };
}

function drawSnapshotTiming(random: SeededRandom, takesMost: number): SnapshotTiming {
  return {
    everyPeriods: random.chance(0.7) ? 1 : random.pick([2, 3, Number.POSITIVE_INFINITY]),
    takesPeriods: random.chance(0.6) ? 0 : Math.min(takesMost, random.between(0.2, 2.5)),
    dies: random.chance(0.2) ? 0.3 : 0,
    hangs: random.chance(0.1) ? 0.2 : 0,
  };
}
