/**
 * The table of fault kinds. Each entry defines a fault's fields, its description, how it is injected, and how it is
 * drawn at random. Nodes are given by their index, and times in milliseconds.
 */
import { BEHAVIOUR_NAMES, ByzantineProducer } from "./byzantine/producer.ts";
import type { FaultProfile } from "./faultProfiles.ts";
import { type Codec, directions, exactMs, flag, node, nodeList, oneOf, type Value, wholeNumber } from "./urlCodecs.ts";
import { type Damage, DAMAGES } from "./world/diskDamage.ts";
import type { SeededRandom } from "./world/seededRandom.ts";
import type { EventQueue } from "./world/eventQueue.ts";
import type { Network } from "./world/network.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

export interface FaultHost {
  readonly queue: EventQueue;
  readonly network: Network;
  readonly nodes: readonly SimulatedNode[];
  /** The Byzantine producer, if any, that attacks in every view that it leads. */
  readonly relentless: SimulatedNode | undefined;
  getNode(index: number): SimulatedNode;
  crash(node: SimulatedNode, silent: boolean): void;
  start(node: SimulatedNode): void;
  /**
   * Returns whether a fault may make this node contradict its earlier votes, for example by erasing them while the only
   * nodes that know them are down.
   */
  mayContradictEarlierVotes(node: SimulatedNode): boolean;
  startDuplicateProcess(node: SimulatedNode, durationMs: number): void;
  /** Submits, at this node, a proposal to upgrade to the next version of the block validity rules. */
  proposeRulesUpgrade(node: SimulatedNode): void;
  /**
   * Called when a node's disk is lost or replaced by an older copy, so that the node has forgotten votes and responses.
   */
  onDiskDamage(node: SimulatedNode, damage: Damage): void;
  /** Called when fault injection ends. */
  onHeal(): void;
  logEvent(what: string): void;
}

/** Delay after which a node that is set to crash mid-step crashes even if no step has run, ms. */
const CRASH_DEADLINE_MS = 300;
/** Time that a node gets to hand over leadership before a planned stop, ms. */
const HANDOVER_MS = 200;
const YEAR_MS = 365 * 24 * 3_600_000;
export const CLOCK_JUMP_MAX_MS = 366 * 24 * 3_600_000;

/** The run into which faults are injected. */
export interface FaultTarget extends FaultHost {
  readonly profile: FaultProfile;
  /** For each node, the incarnation number (`life`) of the process that was last asked to shut down gracefully. */
  readonly stoppingLives: Map<SimulatedNode, number>;
  /** Calls `act` after `ms`, unless fault injection has ended by then. */
  schedule(ms: number, act: () => void): void;
}

/** A random generator of faults of one kind. */
export interface FaultSource<Fields> {
  /** Returns the mean interval between draws. Infinity means never. */
  readonly getMeanIntervalMs: (profile: FaultProfile) => number;
  /** Draws the faults to inject. Returns an empty list if no node is eligible. */
  readonly draw: (run: FaultTarget, random: SeededRandom) => readonly Fields[];
}

export interface FaultKind<Fields> {
  /** Codecs of the fault's fields, in the order in which they appear in a playground URL. */
  readonly fields: Readonly<Record<string, Codec>>;
  readonly describe: (fault: Fields) => string;
  readonly inject: (run: FaultTarget, fault: Fields) => void;
  /** The random generators of this fault, keyed by the name of the random stream that each one uses. */
  readonly sources: Readonly<Record<string, FaultSource<Fields>>>;
}

function defineFaultKind<Fields extends Record<string, Value>>(
  fields: { readonly [Name in keyof Fields]: Codec<Fields[Name]> },
  row: Omit<FaultKind<NoInfer<Fields>>, "fields">,
): FaultKind<Readonly<Fields>> {
  return { fields, ...row };
}

/** Defines a fault that affects one node for a limited time. `profile[rate]` sets its frequency and duration. */
function defineTimedFault(
  rate: "clog" | "pause" | "migration" | "diskFull" | "readErrors" | "secondProcess",
  describe: (node: number) => string,
  inject: (node: SimulatedNode, durationMs: number, run: FaultTarget) => void,
  pick = pickVictim,
) {
  return defineFaultKind(
    { node, durationMs: exactMs },
    {
      describe: ({ node, durationMs }) => `${describe(node)} for ${formatMs(durationMs)}`,
      inject: (run, { node, durationMs }) => inject(run.getNode(node), durationMs, run),
      sources: {
        [rate]: {
          getMeanIntervalMs: (profile) => profile[rate].everyMs,
          draw: (run, random) =>
            pick(run, random).map(({ index }) => ({
              node: index,
              durationMs: random.drawInterval(run.profile[rate].durationMs),
            })),
        },
      },
    },
  );
}

/**
 * An operator action.
 * - `passLead`: asks a leader to transfer its leadership.
 * - `stop`: stops a node after a leadership transfer, and starts it again later.
 * - `reject`: makes a node reject its head block, and later lifts the rejection with a restart.
 * - `upgrade`: proposes the next version of the block validity rules.
 */
type OperatorAction = keyof typeof OPERATOR_ACTIONS;

export const OPERATOR_ACTIONS = {
  passLead: "has to pass its lead on",
  stop: "is stopped as planned",
  reject: "rejects its head",
  upgrade: "gets a proposal of newer rules",
} as const;

const OPERATOR_ACTION_NAMES = Object.keys(OPERATOR_ACTIONS) as OperatorAction[];

export const FAULT_KINDS = {
  crash: defineFaultKind(
    {
      node,
      downMs: exactMs,
      /** True: the whole machine fails, so peers detect the crash only when their pings time out. */
      silent: flag,
      /** True: the node dies between two effects of its next step. False: between two steps. */
      midStep: flag,
      /** Time for which the node is cut off from all others before it dies. 0: it is not cut off. */
      aloneMs: exactMs,
      damage: oneOf(Object.keys(DAMAGES) as Damage[]),
    },
    {
      describe: ({ node, downMs, midStep, silent, aloneMs, damage }) =>
        [
          `node ${node} crashes for ${formatMs(downMs)}`,
          midStep ? "in the middle of a step" : "",
          silent ? "silently" : "",
          aloneMs > 0 ? `after ${formatMs(aloneMs)} alone` : "",
          DAMAGES[damage],
        ]
          .filter((each) => each !== "")
          .join(", "),
      inject(run, fault) {
        if (fault.aloneMs === 0) return crashNode(run, fault);
        cutLinks(run, listDirectedLinks(run, fault.node), fault.aloneMs + 500);
        run.schedule(fault.aloneMs, () => crashNode(run, fault));
      },
      sources: {
        crash: { getMeanIntervalMs: ({ crash }) => crash.everyMs, draw: drawCrash },
        blackout: { getMeanIntervalMs: ({ blackout }) => blackout.everyMs, draw: drawCrashOfAllNodes },
        restore: { getMeanIntervalMs: ({ restore }) => restore.everyMs, draw: drawRestoreFromBackup },
      },
    },
  ),
  /** Blocks links in one direction each, given as (sender, receiver) pairs. */
  partition: defineFaultKind(
    { pairs: directions, durationMs: exactMs },
    {
      describe: ({ pairs, durationMs }) =>
        `partition ${pairs.map((pair) => pair.join(">")).join(" ")} for ${formatMs(durationMs)}`,
      inject: (run, { pairs, durationMs }) => cutLinks(run, pairs, durationMs),
      sources: { partition: { getMeanIntervalMs: ({ partition }) => partition.everyMs, draw: drawPartition } },
    },
  ),
  /** Closes a node's links to `peers`. Both ends detect this immediately. */
  breakLinks: defineFaultKind(
    { node, peers: nodeList },
    {
      describe: ({ node, peers }) => `links of ${node} to ${peers.join(",")} break`,
      inject({ network }, { node, peers }) {
        for (const peer of peers) network.breakLink(node, peer);
      },
      sources: { linkBreak: { getMeanIntervalMs: ({ linkBreak }) => linkBreak.everyMs, draw: drawBrokenLinks } },
    },
  ),
  clog: defineTimedFault(
    "clog",
    (node) => `only urgent messages reach node ${node}`,
    ({ index }, ms, run) => {
      run.network.clog(index);
      run.schedule(ms, () => run.network.unclog(index));
    },
    ({ nodes }, random) => [random.pick(nodes)],
  ),
  /** Suspends the process while its links stay open, as in a long garbage collection. */
  pause: defineTimedFault(
    "pause",
    (node) => `node ${node} pauses`,
    (node, ms) => node.pause(ms),
  ),
  /** Simulates a virtual machine migration, during which the process and its monotonic clock are suspended. */
  migrate: defineTimedFault(
    "migration",
    (node) => `the machine of node ${node} moves`,
    (node, ms) => node.simulateVmMigration(ms),
  ),
  /**
   * A second process starts from a copy of a producer's data directory. A run always picks the same producer for this.
   */
  secondProcess: defineTimedFault(
    "secondProcess",
    (node) => `a second process with the key of node ${node} runs`,
    (node, ms, run) => run.startDuplicateProcess(node, ms),
    (run) =>
      run.nodes.filter((each) => each.isProducer && each.mayFail && run.mayContradictEarlierVotes(each)).slice(0, 1),
  ),
  slow: defineFaultKind(
    { node, durationMs: exactMs, stepMs: exactMs },
    {
      describe: ({ node, stepMs, durationMs }) =>
        `node ${node} takes ${formatMs(stepMs)} a step for ${formatMs(durationMs)}`,
      inject: (run, { node, stepMs, durationMs }) => run.getNode(node).slowDown(stepMs, durationMs),
      sources: {
        slow: {
          getMeanIntervalMs: ({ slow }) => slow.everyMs,
          draw: (run, random) =>
            pickVictim(run, random).map(({ index }) => ({
              node: index,
              durationMs: random.drawInterval(run.profile.slow.durationMs),
              stepMs: random.drawInterval(run.profile.slow.stepMs),
            })),
        },
      },
    },
  ),
  diskFull: defineTimedFault(
    "diskFull",
    (node) => `the disk of node ${node} is full`,
    (node, ms) => node.fillDisk(ms),
  ),
  /** Makes a node's disk reads fail, so that the node treats its irreversible blocks as missing. */
  readErrors: defineTimedFault(
    "readErrors",
    (node) => `the disk of node ${node} does not read`,
    (node, ms) => node.failReads(ms),
  ),
  clockJump: defineFaultKind(
    { node, jumpMs: wholeNumber(-CLOCK_JUMP_MAX_MS, CLOCK_JUMP_MAX_MS) },
    {
      describe: ({ node, jumpMs }) => `the clock of node ${node} jumps by ${formatMs(jumpMs)}`,
      inject: (run, { node, jumpMs }) => run.getNode(node).jumpClock(jumpMs),
      sources: { clock: { getMeanIntervalMs: ({ clock }) => clock.jumpEveryMs, draw: drawClockJump } },
    },
  ),
  /** Applies the operator action `how` to a running node. `durationMs` is the time until the action is undone. */
  operate: defineFaultKind(
    { node, how: oneOf(OPERATOR_ACTION_NAMES), durationMs: exactMs },
    {
      describe: ({ node, how, durationMs }) => `node ${node} ${OPERATOR_ACTIONS[how]} for ${formatMs(durationMs)}`,
      inject: (run, { node, how, durationMs }) => applyOperatorAction(run, run.getNode(node), how, durationMs),
      sources: {
        operators: {
          getMeanIntervalMs: ({ operators }) => operators?.everyMs ?? Infinity,
          draw: (run, random) =>
            pickVictim(run, random).map(({ index }) => ({
              node: index,
              how: random.pick(OPERATOR_ACTION_NAMES),
              durationMs: random.drawInterval(run.profile.operators?.durationMs ?? 0),
            })),
        },
      },
    },
  ),
  /**
   * Starts a Byzantine behaviour on a producer. These faults are drawn independently of the profile, and continue after
   * the network heals.
   */
  lie: defineFaultKind(
    { node, how: oneOf(BEHAVIOUR_NAMES), durationMs: exactMs },
    {
      describe: ({ node, how, durationMs }) =>
        `node ${node} is Byzantine: ${how} for ${durationMs === Infinity ? "good" : formatMs(durationMs)}`,
      inject(run, { node, how, durationMs }) {
        const { hostile } = run.getNode(node);
        if (hostile instanceof ByzantineProducer) hostile.begin(how, durationMs);
      },
      sources: {},
    },
  ),
};

function formatMs(ms: number): string {
  return `${Math.round(ms)} ms`;
}

/** Picks one running node, if there is any. Half of the time it is a leader, whose faults have the most consequences. */
function pickVictim({ nodes }: FaultTarget, random: SeededRandom): SimulatedNode[] {
  const up = nodes.filter(({ isUp }) => isUp);
  const leaders = up.filter(({ replica }) => replica.engineStatus.status === "leader");
  return up.length === 0 ? [] : [random.pick(leaders.length > 0 && random.chance(0.5) ? leaders : up)];
}

// Faults of processes

const PLAIN_CRASH = { midStep: false, aloneMs: 0, damage: "none" } as const;

function drawCrash(run: FaultTarget, random: SeededRandom) {
  const { crash } = run.profile;
  return pickVictim(run, random).map((node) => ({
    node: node.index,
    downMs: random.drawInterval(crash.downMs),
    silent: random.chance(crash.silent),
    midStep: random.chance(crash.midStep),
    aloneMs: random.chance(crash.afterIsolation) ? random.between(1, 1_500) : 0,
    // Never damage the disk of the producer that attacks in every view it leads: without its vote record it could not
    // lead.
    damage: node === run.relentless ? "none" : drawDiskDamage(node, run.profile, random),
  }));
}

/**
 * Draws the disk damage of a crash. Only a minority of the producers may lose their votes, because no engine tolerates
 * more. Followers may lose everything.
 */
function drawDiskDamage(node: SimulatedNode, profile: FaultProfile, random: SeededRandom): Damage {
  if (!node.mayFail) return "none";
  const { block, record, disk, journal = 0 } = profile.damage;
  if (random.chance(block)) return "block";
  const isProducer = node.isProducer || node.replica.ledger.isVoter(node.key);
  if (isProducer && random.chance(record)) return "record";
  if (random.chance(disk)) return "disk";
  return random.chance(journal) ? "journal" : "none";
}

function drawCrashOfAllNodes({ nodes, profile }: FaultTarget, random: SeededRandom) {
  return nodes
    .filter(({ isUp }) => isUp)
    .map(({ index }) => ({
      ...PLAIN_CRASH,
      node: index,
      downMs: random.drawInterval(profile.blackout.downMs),
      silent: true,
    }));
}

/**
 * Draws a crash after which a node restarts from a backup or another old state. Picks any follower, but only ever one
 * particular honest producer, because a restored producer stops voting.
 */
function drawRestoreFromBackup(run: FaultTarget, random: SeededRandom) {
  const { amidFaults = false, damages = ["backup"] } = run.profile.restore;
  const failing = run.nodes.filter((node) => node.mayFail && (!amidFaults || run.mayContradictEarlierVotes(node)));
  const producer = failing.find((node) => node.isProducer && node.hostile === undefined);
  const candidates = failing.filter((node) => node === producer || !node.isProducer);
  if (candidates.length === 0) return [];
  const { index } = random.pick(candidates);
  const downMs = random.between(3_000, 5_000);
  return [{ ...PLAIN_CRASH, node: index, downMs, silent: random.chance(0.3), damage: random.pick<Damage>(damages) }];
}

function crashNode(run: FaultTarget, fault: ReturnType<typeof drawCrash>[number]): void {
  const { silent, midStep, downMs, damage } = fault;
  const node = run.getNode(fault.node);
  if (!node.isUp) return;
  const { life } = node;
  const die = (): void => {
    if (node.life === life) run.crash(node, silent);
    // Damage the disk only if the node is down. After an unrelated crash, the node may already have been restarted.
    if (damage !== "none" && !node.isUp) {
      node.damageDisk(damage);
      run.onDiskDamage(node, damage);
    }
    scheduleRestart(run, node, downMs);
  };
  if (!midStep) return die();
  node.dying = silent ? "silently" : "heard";
  run.schedule(CRASH_DEADLINE_MS, die);
}

function scheduleRestart(run: FaultTarget, node: SimulatedNode, ms: number): void {
  run.schedule(ms, () => {
    if (!node.isUp) run.start(node);
  });
}

function applyOperatorAction(run: FaultTarget, node: SimulatedNode, how: OperatorAction, durationMs: number): void {
  if (!node.isUp) return;
  if (how === "passLead") return node.step({ kind: "passLead" });
  if (how === "upgrade") return run.proposeRulesUpgrade(node);
  if (how === "reject") {
    node.rejectHeadBlock();
    return run.schedule(durationMs, () => clearBlockRejections(run, node));
  }
  node.step({ kind: "handOver" });
  const { life } = node;
  run.stoppingLives.set(node, life);
  run.schedule(HANDOVER_MS, () => {
    if (node.life !== life) return;
    run.crash(node, false);
    scheduleRestart(run, node, durationMs);
  });
}

/** Clears the operator's block rejections on a node, and restarts the node so that this takes effect. */
export function clearBlockRejections(run: FaultHost, node: SimulatedNode): void {
  if (!node.clearBlockRejections() || !node.isUp) return;
  run.crash(node, false);
  run.start(node);
}

/** Draws a clock jump: by seconds on any node, or by a year on one producer that is allowed to fail. */
function drawClockJump({ nodes, profile }: FaultTarget, random: SeededRandom) {
  const { jumpMs, yearAhead } = profile.clock;
  const failing = nodes.find((node) => node.mayFail && node.isProducer);
  if (failing !== undefined && random.chance(yearAhead)) return [{ node: failing.index, jumpMs: YEAR_MS }];
  return [{ node: random.pick(nodes).index, jumpMs: Math.floor(random.between(-jumpMs, jumpMs)) }];
}

// Faults of links

type Pair = readonly [number, number];

function drawPartition(run: FaultTarget, random: SeededRandom) {
  if (run.nodes.length < 2) return [];
  const order = random.shuffled(run.nodes.map(({ index }) => index)) as [number, ...number[]];
  const half = random.integer(1, order.length - 1);
  const victim = pickVictim(run, random)[0]?.index ?? 0;
  const end = random.below(2);
  const shapes = [
    listLinksBetweenGroups(order.slice(0, half), order.slice(half)),
    listDirectedLinks(run, victim),
    // One-way partition: the node can either only receive or only send.
    listDirectedLinks(run, victim).filter((pair) => pair[end] === victim),
    // Cuts the link between two neighbours only, so that both can still reach the other nodes.
    listLinksBetweenGroups([order[0]], random.shuffled(listNeighbours(run, order[0])).slice(0, 1)),
  ];
  const pairs = random.pick(shapes).filter(([from, to]) => run.network.isLinkAllowed(from, to));
  return [{ pairs, durationMs: random.drawInterval(run.profile.partition.durationMs) }];
}

function drawBrokenLinks(run: FaultTarget, random: SeededRandom) {
  const node = pickVictim(run, random)[0]?.index ?? 0;
  const neighbours = listNeighbours(run, node);
  if (neighbours.length === 0) return [];
  return [{ node, peers: random.chance(run.profile.linkBreak.wholeNode) ? neighbours : [random.pick(neighbours)] }];
}

function cutLinks(run: FaultTarget, pairs: readonly Pair[], durationMs: number): void {
  for (const [from, to] of pairs) run.network.block(from, to);
  run.schedule(durationMs, () => {
    for (const [from, to] of pairs) run.network.unblock(from, to);
  });
}

/** Returns both directions of all links of a node. */
function listDirectedLinks(run: FaultTarget, one: number): Pair[] {
  return listLinksBetweenGroups([one], listNeighbours(run, one));
}

function listNeighbours({ nodes, network }: FaultTarget, one: number): number[] {
  return nodes.map(({ index }) => index).filter((index) => index !== one && network.isLinkAllowed(one, index));
}

function listLinksBetweenGroups(left: readonly number[], right: readonly number[]): Pair[] {
  return left.flatMap((a) =>
    right.flatMap((b): Pair[] => [
      [a, b],
      [b, a],
    ]),
  );
}
